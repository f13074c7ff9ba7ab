use super::*;
use crate::Sources;

/// Resolves space-separated assignments, in which `~` stands for the prefix of the bus keys.
fn host(assignments: &str) -> Result<Option<String>, String> {
    let assignments = assignments.replace('~', "evento.server.bus.");
    let sources = assignments.split_whitespace().try_fold(Sources::new(), Sources::argument).unwrap();
    let (settings, _) = sources.resolve().map_err(|problems| problems.to_string())?;
    Ok(Bus::host(&settings).map(String::from))
}

#[test]
fn unconfigured_bus_opens_no_port_to_other_machines_or_beside_authentication() {
    let authenticated = "authenticationEnabled=true tokenSecretKey=data:;base64,AAAA \
                         authenticationProviders=org.apache.pulsar.broker.authentication.AuthenticationProviderToken";
    for (assignments, expected) in [
        ("", Some("127.0.0.1")),
        ("bindAddress=0.0.0.0 listenOffLoopback=true", Some("127.0.0.1")),
        ("bindAddress=0.0.0.0 listenOffLoopback=true ~enabled=true", Some("0.0.0.0")),
        ("~bind-address=0.0.0.0 ~auth-token=secret", Some("0.0.0.0")),
        ("~bind-address=0.0.0.0 ~enabled=false", None),
        (authenticated, None),
        (&format!("{authenticated} ~enabled=true"), Some("127.0.0.1")),
    ] {
        assert_eq!(host(assignments).unwrap().as_deref(), expected, "{assignments}");
    }
}

#[test]
fn unsafe_and_contradictory_settings_are_rejected() {
    for (assignments, expected) in [
        ("~bind-address=0.0.0.0", "unauthenticated"),
        ("~bind-address=0.0.0.0 ~tls=on tlsCertificateFilePath=c tlsKeyFilePath=k", "unauthenticated"),
        ("~tls=on", "tlsCertificateFilePath"),
        ("~tls=mutual tlsCertificateFilePath=c tlsKeyFilePath=k", "tlsTrustCertsFilePath"),
        ("~write-buffer-low-water-mark=1048576", "must be less"),
        ("~max-frame-length=22", "64 bytes"),
        ("~bundle-credentials=a=1,a=2", "BUNDLE=TOKEN"),
        ("~bundle-credentials=a=", "BUNDLE=TOKEN"),
    ] {
        let problems = host(assignments).unwrap_err();
        assert!(problems.contains(expected), "{assignments}: {problems}");
    }
}

#[test]
fn token_is_read_from_the_evento_variable_and_tokens_are_redacted() {
    let sources = Sources::new().environment([("EVENTO_SERVER_BUS_AUTH_TOKEN".into(), "secret".into())]);
    assert_eq!(sources.resolve().unwrap().0.bus.auth_token.as_deref(), Some("secret"));
    for key in ["evento.server.bus.auth-token", "evento.server.bus.bundle-credentials"] {
        assert_eq!(crate::redact(key, "a=secret"), crate::REDACTED);
    }
}

#[test]
fn durations_accept_spring_syntax() {
    for (text, ms) in
        [("15s", 15_000), ("7ms", 7), ("250", 250), ("2M", 120_000), ("PT1M0.5S", 60_500), ("P1DT1H", 90_000_000)]
    {
        assert_eq!(Period::parse(text, None), Some(Duration::from_millis(ms)), "{text}");
    }
    for text in ["0", "-1s", "s", "1e3", "inf", "PT", "P1M", "PT1S1M", "366d", "1 fortnight"] {
        assert_eq!(Period::parse(text, None), None, "{text}");
    }
}
