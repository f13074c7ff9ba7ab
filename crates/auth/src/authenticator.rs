//! Who a client is.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::{Passwords, Role, Tokens};

/// What a client presents.
#[derive(Clone, Copy, Debug, Default)]
pub struct Credentials<'a> {
    /// `auth_method_name`: `token`, `basic`, `tls`, or nothing.
    pub method: &'a str,
    /// `auth_data`.
    pub data: &'a [u8],
    /// Whom its certificate names, if it has shown one that is trusted.
    pub certificate: Option<&'a str>,
}

/// Who a client is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The role that permissions name.
    pub role: Arc<str>,
    /// When that ends, in seconds since 1970.
    pub expires: Option<u64>,
}

impl Identity {
    fn lasting(role: impl Into<Arc<str>>) -> Self {
        Self { role: role.into(), expires: None }
    }
}

/// A client is not who it says, or says nothing. It has to come with other credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Failed to authenticate: {0}")]
pub struct Refused(Reason);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Reason {
    #[error("the token has expired")]
    TokenExpired,
    #[error("{0}")]
    Other(String),
}

impl Refused {
    pub(crate) const TOKEN_EXPIRED: Self = Self(Reason::TokenExpired);

    pub(crate) fn new(why: impl Into<String>) -> Self {
        Self(Reason::Other(why.into()))
    }

    /// Returns whether a correctly signed token was rejected because it has expired.
    #[must_use]
    pub fn is_expired_token(&self) -> bool {
        self.0 == Reason::TokenExpired
    }
}

/// Whose permissions count, and the proxy whose permissions count as well: a proxy says for whom it comes, and nobody else does.
/// `proxies` are the roles of proxies; without authorization there are none, and it does not matter.
///
/// # Errors
/// [`Refused`] when a proxy does not say so, or somebody else does.
pub fn principal(
    role: Arc<str>,
    original: Option<&str>,
    proxies: Option<&BTreeSet<String>>,
) -> Result<(Role, Option<Role>), Refused> {
    let Some(proxies) = proxies else { return Ok((Role(Some(role)), None)) };
    match (original.filter(|original| !original.is_empty()), proxies.contains(&*role)) {
        (None, false) => Ok((Role(Some(role)), None)),
        (Some(original), true) if !proxies.contains(original) => {
            Ok((Role(Some(original.into())), Some(Role(Some(role)))))
        }
        _ => Err(Refused::new("a proxy role must send a non-proxy original principal, and other roles must send none")),
    }
}

/// The ways in which clients may say who they are.
#[derive(Clone, Default)]
pub struct Authenticator {
    /// With tokens.
    pub tokens: Option<Tokens>,
    /// With passwords.
    pub passwords: Option<Passwords>,
    /// With certificates.
    pub certificates: bool,
    /// The role of those who say nothing, or in a way that is not known.
    pub anonymous: Option<Arc<str>>,
}

impl Authenticator {
    /// Who a client of the binary protocol is, at `now` in seconds since 1970.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn check(&self, credentials: &Credentials<'_>, now: u64) -> Result<Identity, Refused> {
        match credentials.method {
            "token" => {
                if let Some(tokens) = &self.tokens {
                    return tokens.check(credentials.data, now);
                }
            }
            "basic" => {
                if let Some(passwords) = &self.passwords {
                    let user = std::str::from_utf8(credentials.data).ok().and_then(|data| passwords.check(data));
                    return user.map(Identity::lasting).ok_or_else(|| Refused::new("unknown user or wrong password"));
                }
            }
            "tls" if self.certificates => {
                return match credentials.certificate {
                    Some(name) => Ok(Identity::lasting(name)),
                    None => Err(Refused::new("no trusted client certificate was presented")),
                };
            }
            _ => {}
        }
        let why = || match credentials.method {
            "" | "none" => "credentials are required".to_owned(),
            other => format!("Unsupported authentication method {other:.64}"),
        };
        self.anonymous.clone().map(Identity::lasting).ok_or_else(|| Refused::new(why()))
    }

    /// Who sends a request of HTTP with this `Authorization`, at `now` in seconds since 1970.
    ///
    /// # Errors
    /// [`Refused`].
    pub fn check_http(
        &self,
        authorization: Option<&str>,
        certificate: Option<&str>,
        now: u64,
    ) -> Result<Identity, Refused> {
        let (kind, value) = authorization.and_then(|text| text.trim().split_once(' ')).unwrap_or_default();
        if kind.eq_ignore_ascii_case("bearer") {
            return self.check(&Credentials { method: "token", data: value.trim().as_bytes(), certificate }, now);
        }
        if kind.eq_ignore_ascii_case("basic")
            && let Some(user) = self.passwords.as_ref().and_then(|passwords| passwords.check_encoded(value))
        {
            return Ok(Identity::lasting(user));
        }
        let method = if certificate.is_some() && self.certificates { "tls" } else { "none" };
        self.check(&Credentials { method, data: &[], certificate }, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(found: Result<Identity, Refused>) -> Result<String, String> {
        found.map(|identity| identity.role.to_string()).map_err(|refused| refused.to_string())
    }

    #[test]
    fn proxies_say_for_whom_they_come() {
        let proxies = BTreeSet::from(["proxy".to_owned(), "edge".to_owned()]);
        let ask = |role: &str, original| principal(role.into(), original, Some(&proxies));
        let role = |name: &str| Role(Some(name.into()));
        assert_eq!(ask("me", None), Ok((role("me"), None)));
        assert_eq!(ask("proxy", Some("me")), Ok((role("me"), Some(role("proxy")))));
        assert!(
            ask("me", Some("root")).is_err() && ask("proxy", None).is_err() && ask("proxy", Some("proxy")).is_err()
        );
        assert!(ask("proxy", Some("edge")).is_err());
        assert_eq!(principal("proxy".into(), Some("me"), None), Ok((role("proxy"), None)));
    }

    #[test]
    fn clients_say_who_they_are_in_the_ways_there_are() {
        let passwords = Passwords::read("data:,me:$apr1$lZL6V/ci$eIMz/iKDkbtys/uU7LEK00").unwrap();
        let strict = Authenticator { passwords: Some(passwords), certificates: true, ..Authenticator::default() };
        let lenient = Authenticator { anonymous: Some("anybody".into()), ..strict.clone() };
        let check = |by: &Authenticator, method, data: &str, certificate| {
            role(by.check(&Credentials { method, data: data.as_bytes(), certificate }, 0))
        };
        assert_eq!(check(&strict, "basic", "me:password", None).as_deref(), Ok("me"));
        assert!(check(&lenient, "basic", "me:wrong", None).is_err());
        assert_eq!(check(&strict, "tls", "", Some("host")).as_deref(), Ok("host"));
        assert!(check(&lenient, "tls", "", None).is_err());
        // The certificate counts only where the client says so.
        assert_eq!(check(&strict, "basic", "me:password", Some("host")).as_deref(), Ok("me"));
        assert!(check(&strict, "token", "x", None).unwrap_err().contains("Unsupported authentication method"));
        assert!(check(&strict, "", "", None).is_err());
        assert_eq!(check(&lenient, "", "", None).as_deref(), Ok("anybody"));
        assert_eq!(check(&lenient, "oauth", "x", None).as_deref(), Ok("anybody"));

        let http = |by: &Authenticator, header, certificate| role(by.check_http(header, certificate, 0));
        assert_eq!(http(&strict, Some("Basic bWU6cGFzc3dvcmQ="), None).as_deref(), Ok("me"));
        assert!(http(&strict, Some("Basic bWU6d3Jvbmc="), None).is_err());
        assert_eq!(http(&lenient, Some("Basic bWU6d3Jvbmc="), None).as_deref(), Ok("anybody"));
        assert_eq!(http(&strict, None, Some("host")).as_deref(), Ok("host"));
        assert!(http(&strict, None, None).is_err());
    }
}
