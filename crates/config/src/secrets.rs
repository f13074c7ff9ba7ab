//! Masking of secret settings in responses, errors and logs.

use std::borrow::Cow;

use crate::nearest::normalize;

/// The text shown in place of a secret.
pub const REDACTED: &str = "********";

/// Secrets are recognized by name, so that new keys and keys of Pulsar's plugins are covered too.
const SECRET_SUFFIXES: [&str; 8] =
    ["password", "secret", "secretkey", "token", "credentials", "parameters", "params", "basicauthconf"];

pub(crate) fn is_secret(name: &str) -> bool {
    let name = normalize(name);
    SECRET_SUFFIXES.iter().any(|suffix| name.ends_with(suffix))
}

/// Returns the value of the setting `name` in a form that is safe to show.
///
/// A secret setting is masked entirely. In other values, the credentials of a URL and everything after `password=` are
/// masked. An empty value stays empty.
pub fn redact<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    if is_secret(name) && !value.is_empty() {
        return REDACTED.into();
    }
    let mut value = Cow::Borrowed(value);
    if let Some(start) = password_offset(&value) {
        value = format!("{}{REDACTED}", &value[..start]).into();
    }
    if let Some((scheme, rest)) = value.split_once("://")
        && let Some((_, host)) = rest.rsplit_once('@')
    {
        value = format!("{scheme}://{REDACTED}@{host}").into();
    }
    value
}

/// Finds the value of a `password=` option in a connection string.
fn password_offset(value: &str) -> Option<usize> {
    value.to_ascii_lowercase().match_indices("password").find_map(|(start, option)| {
        let rest = value[start + option.len()..].trim_start().strip_prefix('=')?;
        Some(value.len() - rest.len())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_by_name_and_inside_urls() {
        for (name, value, shown) in [
            ("tokenSecretKey", "data:;base64,AAAA", "********"),
            ("managedLedgerPassword", "", ""),
            ("brokerClientAuthenticationParameters", "token:abc", "********"),
            ("evento.server.bus.auth-token", "abc", "********"),
            ("url", "postgres://app:p@ss@db/events", "postgres://********@db/events"),
            ("url", "host=db Password = 'a b'", "host=db Password =********"),
            ("superUserRoles", "admin@example.org", "admin@example.org"),
            ("tlsKeyFilePath", "/etc/broker.key", "/etc/broker.key"),
        ] {
            assert_eq!(redact(name, value), shown);
        }
    }
}
