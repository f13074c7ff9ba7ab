//! What a broker says to others about itself.

use serde_json::Value;

use crate::SetupError;

const PARAMETERS: &str = "brokerClientAuthenticationParameters";

/// What a client says of itself, in the forms that Pulsar's clients take.
#[derive(Clone, PartialEq, Eq)]
pub enum Login {
    /// A token, as it is.
    Token(String),
    /// The file that has the token: it may be written anew.
    TokenFile(String),
    /// A user and a password, apart by a colon.
    Password(String),
    /// The certificate that TLS shows, and its key, if there is one for this purpose.
    Certificate(Option<(String, String)>),
}

impl Login {
    /// Reads `token:…`, `file:///…`, `{"token":"…"}`, or the bare token.
    #[must_use]
    pub fn token(parameters: &str) -> Self {
        let named = || serde_json::from_str::<Value>(parameters).ok()?.get("token")?.as_str().map(str::to_owned);
        match (parameters.strip_prefix("file://").or_else(|| parameters.strip_prefix("file:")), named()) {
            (Some(path), _) => Self::TokenFile(path.to_owned()),
            (None, Some(token)) => Self::Token(token),
            (None, None) => Self::Token(parameters.strip_prefix("token:").unwrap_or(parameters).to_owned()),
        }
    }

    /// Reads `{"userId":"…","password":"…"}`.
    ///
    /// # Errors
    /// [`SetupError::Invalid`].
    pub fn password(parameters: &str) -> Result<Self, SetupError> {
        let read: Option<Value> = serde_json::from_str(parameters).ok();
        let text = |name: &str| read.as_ref()?.get(name)?.as_str();
        match (text("userId"), text("password")) {
            (Some(user), Some(password)) => Ok(Self::Password(format!("{user}:{password}"))),
            _ => Err(SetupError::invalid(PARAMETERS, r#"expected {"userId":"…","password":"…"}"#)),
        }
    }

    /// Reads `tlsCertFile:PATH,tlsKeyFile:PATH`, as it is or as JSON. Without any, the certificate that TLS shows anyway counts.
    ///
    /// # Errors
    /// [`SetupError::Invalid`].
    pub fn certificate(parameters: Option<&str>) -> Result<Self, SetupError> {
        let Some(parameters) = parameters else { return Ok(Self::Certificate(None)) };
        let read: Option<Value> = serde_json::from_str(parameters).ok();
        let path = |name: &str| {
            let listed = || parameters.split(',').find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix(':'));
            read.as_ref().and_then(|read| read.get(name)?.as_str()).or_else(listed).map(str::to_owned)
        };
        match (path("tlsCertFile"), path("tlsKeyFile")) {
            (Some(certificate), Some(key)) => Ok(Self::Certificate(Some((certificate, key)))),
            _ => Err(SetupError::invalid(PARAMETERS, "expected tlsCertFile:PATH,tlsKeyFile:PATH")),
        }
    }

    /// `auth_method_name`.
    #[must_use]
    pub fn method(&self) -> &'static str {
        match self {
            Self::Token(_) | Self::TokenFile(_) => "token",
            Self::Password(_) => "basic",
            Self::Certificate(_) => "tls",
        }
    }

    /// `auth_data`, as it is now.
    ///
    /// # Errors
    /// [`SetupError::File`].
    pub fn data(&self) -> Result<Vec<u8>, SetupError> {
        match self {
            Self::Token(data) | Self::Password(data) => Ok(data.clone().into_bytes()),
            Self::TokenFile(path) => match std::fs::read(path) {
                Ok(token) => Ok(token.trim_ascii().to_vec()),
                Err(cause) => Err(SetupError::File { key: PARAMETERS, path: path.clone(), cause }),
            },
            Self::Certificate(_) => Ok(Vec::new()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_given_or_in_a_file() {
        for parameters in ["token:abc", "abc", r#"{"token":"abc"}"#] {
            assert_eq!(Login::token(parameters).data().unwrap(), b"abc", "{parameters}");
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        for (token, prefix) in [("one", "file://"), ("two", "file:")] {
            std::fs::write(file.path(), format!("{token}\n")).unwrap();
            let login = Login::token(&format!("{prefix}{}", file.path().display()));
            assert_eq!((login.method(), login.data().unwrap()), ("token", token.into()));
        }
        assert!(Login::token("file:///nowhere").data().is_err());
    }

    #[test]
    fn passwords_and_certificates_are_read_as_pulsars_clients_do() {
        let login = Login::password(r#"{"userId":"me","password":"a:b"}"#).unwrap();
        assert_eq!((login.method(), login.data().unwrap()), ("basic", b"me:a:b".to_vec()));
        assert!(Login::password("me:a").is_err());
        let files = || Login::Certificate(Some(("/a.pem".to_owned(), "/a.key".to_owned())));
        for parameters in ["tlsCertFile:/a.pem,tlsKeyFile:/a.key", r#"{"tlsCertFile":"/a.pem","tlsKeyFile":"/a.key"}"#]
        {
            assert!(Login::certificate(Some(parameters)).unwrap() == files(), "{parameters}");
        }
        assert!(Login::certificate(Some("tlsCertFile:/a.pem")).is_err());
        assert!(Login::certificate(None).unwrap() == Login::Certificate(None));
    }
}
