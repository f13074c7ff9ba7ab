//! Generates secret keys and signs tokens that [`Tokens`](crate::Tokens) accepts.

use jsonwebtoken::{Algorithm, EncodingKey, Header};
use rustls::crypto::aws_lc_rs;
use serde_json::{Value, json};

use crate::{SetupError, key};

const SUBJECT: &str = "secret key";
/// The minimum for HS256, by RFC 7518.
const KEY_BYTES: usize = 32;

/// The contents of a token.
#[derive(Clone, Copy, Debug)]
pub struct Claims<'a> {
    /// The role.
    pub subject: &'a str,
    /// The intended recipient.
    pub audience: Option<&'a str>,
    /// The end of its validity, in seconds since the Unix epoch.
    pub expires_at: Option<u64>,
}

/// Generates a random key for HS256.
///
/// # Errors
/// When the system's random number generator fails.
pub fn secret_key() -> Result<Vec<u8>, SetupError> {
    let mut key = vec![0; KEY_BYTES];
    let filled = aws_lc_rs::default_provider().secure_random.fill(&mut key);
    filled.map(|()| key).map_err(|_| SetupError::invalid(SUBJECT, "the random number generator failed"))
}

/// Signs `claims` with HS256. `secret_key` takes the same forms as the setting `tokenSecretKey`.
///
/// # Errors
/// When the key is unreadable or shorter than 256 bits.
pub fn token(secret_key: &str, claims: &Claims<'_>) -> Result<String, SetupError> {
    let secret = key::read(SUBJECT, secret_key)?;
    if secret.len() < KEY_BYTES {
        return Err(SetupError::invalid(SUBJECT, format!("expected at least {KEY_BYTES} bytes")));
    }
    let fields = [("sub", json!(claims.subject)), ("aud", json!(claims.audience)), ("exp", json!(claims.expires_at))];
    let claims: Value = fields.into_iter().filter(|(_, value)| !value.is_null()).collect();
    EncodingKey::from_secret(&secret)
        .and_then(|key| jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &key))
        .map_err(|error| SetupError::invalid(SUBJECT, error))
}
