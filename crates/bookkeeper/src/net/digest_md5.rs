//! The SASL mechanism DIGEST-MD5 (RFC 2831), as bookies speak it.

use md5::{Digest, Md5};

use super::Login;

/// The service and host that bookies take themselves for.
const URI: &str = "bookkeeper/bookkeeper";

/// Why a server is not to be answered, or not to be believed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ChallengeError {
    #[error("the bookie sent an invalid DIGEST-MD5 challenge")]
    Malformed,
    #[error("the bookie failed mutual authentication")]
    NotTheServer,
}

/// The answer to a challenge, and what the server has to say to it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Response {
    pub(super) text: String,
    proof: String,
}

impl Response {
    /// Answers `challenge`; `nonce` is a number that was never used before.
    pub(super) fn to(challenge: &[u8], login: &Login, nonce: u64) -> Result<Self, ChallengeError> {
        let challenge = std::str::from_utf8(challenge).map_err(|_| ChallengeError::Malformed)?;
        let theirs = directive(challenge, "nonce").ok_or(ChallengeError::Malformed)?;
        let realm = directive(challenge, "realm").unwrap_or_default();
        let ours = format!("{nonce:016x}");
        let secret = Md5::digest(format!("{}:{realm}:{}", login.user, login.password));
        let session = Md5::new().chain_update(secret).chain_update(format!(":{theirs}:{ours}"));
        let session = hex(&session.finalize());
        let prove = |what: &str| {
            let request = hex(&Md5::digest(format!("{what}:{URI}")));
            hex(&Md5::digest(format!("{session}:{theirs}:00000001:{ours}:auth:{request}")))
        };
        let text = format!(
            "charset=utf-8,username=\"{}\",realm=\"{}\",nonce=\"{}\",nc=00000001,cnonce=\"{ours}\",\
             digest-uri=\"{URI}\",maxbuf=65536,response={},qop=auth",
            quoted(&login.user),
            quoted(&realm),
            quoted(&theirs),
            prove("AUTHENTICATE"),
        );
        Ok(Self { text, proof: prove("") })
    }

    /// Checks that the server knows the password too.
    pub(super) fn check(&self, last: &[u8]) -> Result<(), ChallengeError> {
        let last = std::str::from_utf8(last).map_err(|_| ChallengeError::Malformed)?;
        let proven = directive(last, "rspauth").is_some_and(|proof| proof == self.proof);
        if proven { Ok(()) } else { Err(ChallengeError::NotTheServer) }
    }
}

/// The value of `name` in a list of `name=value`, whose values may be quoted.
fn directive(list: &str, name: &str) -> Option<String> {
    let mut rest = list;
    loop {
        let (found, after) = rest.split_once('=')?;
        let (value, after) = match after.strip_prefix('"') {
            Some(quoted) => unquote(quoted)?,
            None => {
                let end = after.find(',').unwrap_or(after.len());
                (after[..end].trim_end().to_owned(), &after[end..])
            }
        };
        if found.trim().eq_ignore_ascii_case(name) {
            return Some(value);
        }
        rest = after.trim_start_matches([',', ' ']);
    }
}

/// The text up to the closing quote, and what comes after it.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '"' => return Some((value, &text[at + 1..])),
            '\\' => value.push(characters.next()?.1),
            other => value.push(other),
        }
    }
    None
}

fn quoted(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"")
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directives_are_found_quoted_or_not() {
        let list = r#"realm="a, \"b\"=c", nonce="x=y",qop=auth , charset=utf-8"#;
        let found = |name| directive(list, name);
        assert_eq!(found("realm").as_deref(), Some("a, \"b\"=c"));
        assert_eq!(found("nonce").as_deref(), Some("x=y"));
        assert_eq!(found("QOP").as_deref(), Some("auth"));
        assert_eq!(found("charset").as_deref(), Some("utf-8"));
        assert_eq!(found("rspauth"), None);
        assert_eq!(directive("nonce=\"open", "nonce"), None);
    }

    #[test]
    fn a_server_that_does_not_know_the_password_is_not_believed() {
        let login = Login { user: "u".into(), password: "p".into() };
        let response = Response::to(b"realm=\"bookie\",nonce=\"n\",qop=\"auth\"", &login, 1).expect("a challenge");
        let other = Login { password: "q".into(), ..login };
        let impostor = Response::to(b"realm=\"bookie\",nonce=\"n\",qop=\"auth\"", &other, 1).expect("a challenge");
        assert_eq!(response.check(format!("rspauth={}", response.proof).as_bytes()), Ok(()));
        assert_eq!(response.check(format!("rspauth={}", impostor.proof).as_bytes()), Err(ChallengeError::NotTheServer));
        assert_eq!(Response::to(b"hello", &other, 1), Err(ChallengeError::Malformed));
    }
}
