use std::io::{Read, Write};
use std::net::TcpListener;
use std::thread::JoinHandle;

use serde_json::json;

use super::*;

/// Starts a server that reads one request up to `end`, sends `response`, and returns the request.
fn serve_once(end: &'static str, response: String) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut request = Vec::new();
        while !request.ends_with(end.as_bytes()) {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap();
            request.extend(byte);
        }
        stream.write_all(response.as_bytes()).unwrap();
        String::from_utf8(request).unwrap()
    });
    (url, server)
}

fn client(url: &str) -> Client {
    Client::new(url, &Settings::default()).unwrap()
}

#[test]
fn redirect_keeps_method_body_and_credentials() {
    let (owner_url, owner) = serve_once("[7]", "HTTP/1.0 200 OK\r\n\r\n42".to_owned());
    let redirect = format!("HTTP/1.1 307 Moved\r\ncontent-length: 0\r\nlocation: {owner_url}/there?a=b\r\n\r\n");
    let (url, first) = serve_once("[7]", redirect);
    let client = Client { login: Some(Login::token("secret")), ..client(&url) };

    assert_eq!(client.put(&ApiPath::admin("here"), &json!([7])).unwrap(), 42);

    assert!(first.join().unwrap().starts_with("PUT /admin/v2/here "));
    let request = owner.join().unwrap();
    assert!(request.starts_with("PUT /there?a=b ") && request.contains("Bearer secret"), "{request}");
}

#[test]
fn error_carries_status_and_reason() {
    for body in [r#"{"reason":"no such topic"}"#, "no such topic"] {
        let (url, _server) = serve_once("\r\n\r\n", format!("HTTP/1.0 404 Not Found\r\n\r\n{body}"));
        let error = client(&url).get::<Value>(&ApiPath::admin("x")).unwrap_err();
        assert_eq!(error.to_string(), format!("{url}/admin/v2/x: 404: no such topic"));
    }
}

#[test]
fn other_schemes_are_rejected() {
    assert!(Client::new("pulsar://127.0.0.1", &Settings::default()).is_err());
}

#[test]
fn user_input_cannot_change_the_shape_of_a_path() {
    let path = ApiPath::admin("x").query("q", "a&b=c").join("a/b c+?").query_opt("absent", None::<u8>).query("n", 1);
    assert_eq!(path.to_string(), "/admin/v2/x/a%2Fb%20c%2B%3F?q=a%26b%3Dc&n=1");
}
