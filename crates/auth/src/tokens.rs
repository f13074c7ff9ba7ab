//! JSON Web Tokens.

use std::time::Duration;

use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::SetupError;
use crate::authenticator::{Identity, Refused};
use verifier::Verifier;

mod verifier;

/// What `broker.conf` says of tokens.
#[derive(Clone, Debug, Default)]
pub struct TokenSetup {
    /// `tokenSecretKey`: the key of HS256, HS384 and HS512.
    pub secret_key: Option<String>,
    /// `tokenPublicKey`: of the algorithm below, as PEM or DER.
    pub public_key: Option<String>,
    /// `tokenPublicAlg`.
    pub public_algorithm: Option<String>,
    /// `tokenAuthClaim`: where the role is; `sub` if nothing is set.
    pub role_claim: Option<String>,
    /// `tokenAudienceClaim`, where that is not `aud`.
    pub audience_claim: Option<String>,
    /// `tokenAudience`: whom tokens have to be for.
    pub audience: Option<String>,
}

/// Checks tokens.
#[derive(Clone)]
pub struct Tokens {
    verifier: Verifier,
    clock_skew_seconds: u64,
    role_claim: String,
    audience: Option<(String, String)>,
}

impl Tokens {
    /// Reads the key.
    ///
    /// # Errors
    /// [`SetupError`].
    pub fn new(setup: &TokenSetup) -> Result<Self, SetupError> {
        let verifier = match (&setup.secret_key, &setup.public_key) {
            (Some(secret), _) => Verifier::from_secret_key(secret)?,
            (None, Some(public)) => {
                Verifier::from_public_key(public, setup.public_algorithm.as_deref().unwrap_or("RS256"))?
            }
            (None, None) => {
                return Err(SetupError::invalid(
                    "tokenSecretKey",
                    "token authentication requires this key or tokenPublicKey",
                ));
            }
        };
        if setup.audience_claim.is_some() && setup.audience.is_none() {
            return Err(SetupError::invalid("tokenAudience", "required when tokenAudienceClaim is set"));
        }
        let audience_claim = setup.audience_claim.clone().unwrap_or_else(|| "aud".to_owned());
        Ok(Self {
            verifier,
            clock_skew_seconds: 0,
            role_claim: setup.role_claim.clone().unwrap_or_else(|| "sub".to_owned()),
            audience: setup.audience.clone().map(|audience| (audience_claim, audience)),
        })
    }

    /// Tolerates a difference of `skew` between the issuer's clock and the caller's.
    #[must_use]
    pub fn with_clock_skew(self, skew: Duration) -> Self {
        Self { clock_skew_seconds: skew.as_secs(), ..self }
    }

    /// Who presents `token` at `now`, in seconds since 1970.
    ///
    /// # Errors
    /// [`Refused`] with what is wrong with it.
    pub fn check(&self, token: &[u8], now: u64) -> Result<Identity, Refused> {
        // The Go client sends a token file as it is, including the final newline.
        let claims = self.verifier.verify(token.trim_ascii())?;
        let expires = seconds(&claims, "exp")?.map(|expires| expires.saturating_add(self.clock_skew_seconds));
        if expires.is_some_and(|expires| expires <= now) {
            return Err(Refused::TOKEN_EXPIRED);
        }
        if seconds(&claims, "nbf")?.is_some_and(|begins| begins > now.saturating_add(self.clock_skew_seconds)) {
            return Err(Refused::new("the token is not valid yet"));
        }
        if let Some((claim, audience)) = &self.audience
            && !texts(claims.get(claim)).any(|found| found == audience)
        {
            return Err(Refused::new("the token's audience does not match tokenAudience"));
        }
        let role = texts(claims.get(&self.role_claim)).next();
        let role = role.ok_or_else(|| Refused::new(format!("the token has no claim {}", self.role_claim)))?;
        Ok(Identity { role: role.into(), expires })
    }
}

/// The time that a claim says, in seconds since 1970: as a number, or as one of the texts that Pulsar takes, which are a number and a
/// date. Anything else must not count as none: the token would hold for ever.
fn seconds(claims: &Map<String, Value>, name: &str) -> Result<Option<u64>, Refused> {
    let date = |text| Some(OffsetDateTime::parse(text, &Rfc3339).ok()?.unix_timestamp());
    let seconds = match claims.get(name) {
        None | Some(Value::Null) => return Ok(None),
        Some(Value::String(text)) => text.parse().ok().or_else(|| date(text)),
        Some(claim) => claim.as_f64().map(|seconds| seconds as i64),
    };
    let seconds = seconds.ok_or_else(|| Refused::new(format!("the token's claim {name} is not a time")))?;
    Ok(Some(seconds.max(0) as u64))
}

/// A text, or those of a list.
fn texts(value: Option<&Value>) -> impl Iterator<Item = &str> {
    let list = value.and_then(Value::as_array).into_iter().flatten();
    value.into_iter().chain(list).filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use jsonwebtoken::{EncodingKey, Header, encode};
    use serde_json::json;

    use super::*;

    const SECRET: &[u8] = b"0123456789abcdef0123456789abcdef";

    fn token(claims: &Value) -> String {
        encode(&Header::default(), claims, &EncodingKey::from_secret(SECRET).unwrap()).unwrap()
    }

    fn tokens(change: impl FnOnce(&mut TokenSetup)) -> Tokens {
        let mut setup = TokenSetup {
            secret_key: Some(format!("data:;base64,{}", STANDARD.encode(SECRET))),
            ..TokenSetup::default()
        };
        change(&mut setup);
        Tokens::new(&setup).unwrap()
    }

    #[test]
    fn a_token_tells_who_comes_and_for_how_long() {
        let tokens = tokens(|_| {});
        let valid = token(&json!({ "sub": "me", "exp": 1_000 }));
        assert_eq!(tokens.check(valid.as_bytes(), 999).unwrap(), Identity { role: "me".into(), expires: Some(1_000) });
        assert!(tokens.check(valid.as_bytes(), 1_000).unwrap_err().to_string().contains("expired"));
        assert!(tokens.check(token(&json!({ "sub": "me", "nbf": 7 })).as_bytes(), 6).is_err());
        assert!(tokens.check(token(&json!({ "name": "me" })).as_bytes(), 0).is_err());
        assert!(tokens.check(b"junk", 0).is_err());
        let mut forged = valid.into_bytes();
        *forged.last_mut().unwrap() ^= 4;
        assert!(tokens.check(&forged, 0).is_err());
    }

    #[test]
    fn trailing_newline_is_ignored() {
        let line = token(&json!({ "sub": "me" })) + "\r\n";
        assert_eq!(&*tokens(|_| {}).check(line.as_bytes(), 0).unwrap().role, "me");
    }

    #[test]
    fn clock_skew_extends_validity_at_both_ends() {
        let tokens = tokens(|_| {}).with_clock_skew(Duration::from_secs(5));
        let token = token(&json!({ "sub": "me", "nbf": 100, "exp": 200 }));
        assert_eq!(
            [94, 95, 204, 205].map(|now| tokens.check(token.as_bytes(), now).is_ok()),
            [false, true, true, false]
        );
    }

    #[test]
    fn audience_claim_requires_an_audience() {
        let (secret_key, audience_claim) = (Some("data:,key".into()), Some("aud".into()));
        let error = Tokens::new(&TokenSetup { secret_key, audience_claim, ..TokenSetup::default() }).err().unwrap();
        assert!(error.to_string().starts_with("tokenAudience:"), "{error}");
    }

    #[test]
    fn times_are_numbers_or_texts() {
        let check = |claims: Value, now| tokens(|_| {}).check(token(&claims).as_bytes(), now);
        for (time, seconds) in [
            (json!(1_000.9), 1_000),
            (json!("1000"), 1_000),
            (json!("1970-01-01T00:16:40Z"), 1_000),
            (json!("1970-01-01T02:16:40.123+02:00"), 1_000),
            (json!("1969-12-31T00:00:00Z"), 0),
        ] {
            let expired = check(json!({ "sub": "me", "exp": time }), seconds).unwrap_err();
            assert!(expired.is_expired_token(), "{time}: {expired}");
            assert_eq!(check(json!({ "sub": "me", "nbf": time }), seconds).unwrap().expires, None, "{time}");
            if let Some(before) = seconds.checked_sub(1) {
                assert_eq!(check(json!({ "sub": "me", "exp": time }), before).unwrap().expires, Some(seconds));
                assert!(check(json!({ "sub": "me", "nbf": time }), before).is_err(), "{time}");
            }
        }
        assert_eq!(check(json!({ "sub": "me", "exp": null, "nbf": null }), 7).unwrap().expires, None);
        for time in [json!(""), json!("soon"), json!("1970-01-01"), json!(true)] {
            for claim in ["exp", "nbf"] {
                let refused = check(json!({ "sub": "me", claim: time }), 7).unwrap_err();
                assert!(refused.to_string().contains("not a time"), "{claim} {time}");
            }
        }
    }

    #[test]
    fn claims_can_have_other_names() {
        let tokens = tokens(|setup| {
            setup.role_claim = Some("roles".into());
            setup.audience_claim = Some("for".into());
            setup.audience = Some("here".into());
        });
        let check =
            |claims: Value| tokens.check(token(&claims).as_bytes(), 0).map(|identity| identity.role.to_string());
        assert_eq!(check(json!({ "roles": ["one", "two"], "for": ["there", "here"] })).as_deref(), Ok("one"));
        assert!(check(json!({ "roles": "one", "for": "there" })).is_err());
    }

    #[test]
    fn a_token_signed_in_another_way_is_refused() {
        let unsigned = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJtZSJ9.";
        assert!(tokens(|_| {}).check(unsigned.as_bytes(), 0).is_err());
    }
}
