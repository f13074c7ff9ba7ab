//! Keys and files that a configuration names.

use std::io::ErrorKind;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Why authentication or TLS cannot be set up. The configuration, or the file it names, has to be corrected.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// A file cannot be read.
    #[error("{key}: failed to read {path}: {cause}")]
    File {
        /// The setting.
        key: &'static str,
        /// The file.
        path: String,
        /// What the system says.
        cause: std::io::Error,
    },
    /// A value or the content of a file is not what is needed.
    #[error("{key}: {why}")]
    Invalid {
        /// The setting.
        key: &'static str,
        /// What is wrong, and what would be right.
        why: String,
    },
}

impl SetupError {
    pub(crate) fn invalid(key: &'static str, why: impl ToString) -> Self {
        Self::Invalid { key, why: why.to_string() }
    }
}

/// The bytes that `value` stands for, as Pulsar's `readKeyFromUrl` has it: `data:;base64,…`, a file (`file:///…` or its path), or
/// the bytes themselves in base64.
pub(crate) fn read(key: &'static str, value: &str) -> Result<Vec<u8>, SetupError> {
    if let Some(data) = value.strip_prefix("data:") {
        let (kind, content) = data.split_once(',').unwrap_or(("", data));
        if !kind.ends_with(";base64") {
            return Ok(content.into());
        }
        return STANDARD
            .decode(content.trim())
            .map_err(|_| SetupError::invalid(key, "the data URL is not valid base64"));
    }
    let url_path = value.strip_prefix("file://").or_else(|| value.strip_prefix("file:"));
    let path = url_path.unwrap_or(value);
    let cause = match std::fs::read(path) {
        Ok(content) => return Ok(content),
        Err(cause) => cause,
    };
    if url_path.is_some() || is_clearly_path(value) {
        return Err(SetupError::File { key, path: path.to_owned(), cause });
    }
    let is_absent = matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename);
    let may_be_path = value.starts_with('/') && !value.ends_with('=');
    match STANDARD.decode(value.trim()) {
        Ok(content) if is_absent && !may_be_path => Ok(content),
        // The value may be a secret, so it is not quoted.
        _ => Err(SetupError::invalid(
            key,
            format!("failed to read the file: {cause}; write an inline value as data:;base64,VALUE"),
        )),
    }
}

/// Tells a path from an inline value. A path such as `/run/secrets/jwt` is valid base64, and must never become the key
/// when the file is missing. Random base64 may contain slashes too, but is padded, or long with about 40% capitals.
fn is_clearly_path(value: &str) -> bool {
    let capitals = value.bytes().filter(u8::is_ascii_uppercase).count();
    let looks_random = value.ends_with('=') || value.len() >= 32 && capitals * 5 >= value.len();
    let is_password_entry = value.contains(":$");
    value.contains('/') && !looks_random && !is_password_entry
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_file_never_becomes_the_key() {
        for path in [
            "/absent/keys/jwt",
            "absent/token",
            "/absent/secrets/plerion/tokens/signingsecret",
            "absent/secrets/plerion/tokens/signingsecrets",
            "/ABSENT/SECRETS/PLERION/JWTTOKEN",
        ] {
            assert!(STANDARD.decode(path).is_ok(), "{path}");
            let error = read("tokenSecretKey", path).unwrap_err().to_string();
            assert!(error.contains("No such file"), "{error}");
        }
    }

    #[test]
    fn inline_base64_keys_are_decoded() {
        let long = "QUJD".repeat(100);
        for key in ["c2hvcnQh", "/3Zq8Kx0Lw9Rb/TfYh2VnA==", "u7Zq8Kx0Lw9Rb/TfYh2VnAc4Pm1GsEj6", &long] {
            assert_eq!(read("tokenSecretKey", key).unwrap(), STANDARD.decode(key).unwrap());
        }
    }

    #[test]
    fn errors_do_not_quote_possible_secrets() {
        for secret in ["my-pass.phrase", "/7Zq8Kx0Lw9Rb/TfYh2VnAc4Pm1GsEj6", "me:$apr1$a/b$c"] {
            assert!(!read("tokenSecretKey", secret).unwrap_err().to_string().contains(secret));
        }
    }
}
