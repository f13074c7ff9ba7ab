//! Users and passwords in a file of Apache's `htpasswd`.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};
use subtle::ConstantTimeEq;

use crate::SetupError;
use crate::key;

const KEY: &str = "basicAuthConf";
/// Hashing takes longer the longer a password is, and clients send what they like.
const LONGEST: usize = 256;
const ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// Who may come with which password.
#[derive(Clone, Debug, Default)]
pub struct Passwords {
    hashes: BTreeMap<String, String>,
}

impl Passwords {
    /// Reads lines of `user:hash` from what `basicAuthConf` names.
    ///
    /// # Errors
    /// [`SetupError`] when it cannot be read, or has a hash that is none of `$apr1$`, `$5$` and `$6$`.
    pub fn read(source: &str) -> Result<Self, SetupError> {
        let content = key::read(KEY, source)?;
        // Comments may be in any encoding.
        let text = String::from_utf8_lossy(&content).replace("\r\n", "\n");
        let lines = (1..).zip(text.trim_start_matches('\u{feff}').split(['\n', '\r']).map(str::trim));
        let mut hashes = BTreeMap::new();
        for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
            let (user, hash) =
                parse_entry(line).map_err(|why| SetupError::invalid(KEY, format!("line {number}: {why}")))?;
            hashes.insert(user.to_owned(), hash.to_owned());
        }
        if hashes.is_empty() {
            tracing::warn!("basicAuthConf lists no users; every password will be rejected");
        }
        Ok(Self { hashes })
    }

    /// The user of `user:password`, if that is right.
    #[must_use]
    pub fn check<'a>(&self, credentials: &'a str) -> Option<&'a str> {
        let (user, password) = credentials.split_once(':').filter(|(_, password)| password.len() <= LONGEST)?;
        let hash = self.hashes.get(user)?;
        let is_right = match hash.strip_prefix("$apr1$") {
            Some(rest) => {
                let (salt, expected) = rest.split_once('$')?;
                apr1(password.as_bytes(), salt.as_bytes()).as_bytes().ct_eq(expected.as_bytes()).into()
            }
            None if hash.starts_with("$5$") => sha_crypt::sha256_check(password, hash).is_ok(),
            None => sha_crypt::sha512_check(password, hash).is_ok(),
        };
        is_right.then_some(user)
    }

    /// As [`check`](Self::check), for the credentials of HTTP's `Basic`, which are in base64.
    #[must_use]
    pub fn check_encoded(&self, credentials: &str) -> Option<String> {
        let decoded = String::from_utf8(STANDARD.decode(credentials.trim()).ok()?).ok()?;
        self.check(&decoded).map(str::to_owned)
    }
}

/// Parses `user:hash`, optionally followed by `:comment`. Errors quote only the user, as the rest may be a password.
fn parse_entry(line: &str) -> Result<(&str, &str), String> {
    if line.contains([char::REPLACEMENT_CHARACTER, '\0']) {
        return Err("the file must be encoded in UTF-8".to_owned());
    }
    let mut fields = line.split(':').map(str::trim);
    let (user, hash) = fields.next().zip(fields.next()).ok_or("expected USER:HASH")?;
    if !["$apr1$", "$5$", "$6$"].iter().any(|kind| hash.starts_with(kind)) {
        return Err(format!("the password of {user} has an unsupported hash; create it with htpasswd -m, -2 or -5"));
    }
    Ok((user, hash))
}

/// Apache's variant of the MD5 crypt of FreeBSD, `apr_md5_encode`.
fn apr1(password: &[u8], salt: &[u8]) -> String {
    let inner = Md5::new().chain_update(password).chain_update(salt).chain_update(password).finalize();
    let mut context = Md5::new().chain_update(password).chain_update(b"$apr1$").chain_update(salt);
    for start in (0..password.len()).step_by(16) {
        context.update(&inner[..(password.len() - start).min(16)]);
    }
    let mut bits = password.len();
    while bits > 0 {
        context.update(if bits & 1 == 1 { &[0][..] } else { &password[..1] });
        bits >>= 1;
    }
    let mut sum = context.finalize();
    for round in 0..1_000 {
        let mut context = Md5::new();
        context.update(if round % 2 == 1 { password } else { &sum });
        if round % 3 > 0 {
            context.update(salt);
        }
        if round % 7 > 0 {
            context.update(password);
        }
        context.update(if round % 2 == 1 { &sum[..] } else { password });
        sum = context.finalize();
    }
    let mut text = String::with_capacity(22);
    let mut put = |value: u32, count: usize| {
        for place in 0..count {
            text.push(char::from(ALPHABET[(value >> (6 * place)) as usize & 63]));
        }
    };
    for (a, b, c) in [(0, 6, 12), (1, 7, 13), (2, 8, 14), (3, 9, 15), (4, 10, 5)] {
        put(u32::from(sum[a]) << 16 | u32::from(sum[b]) << 8 | u32::from(sum[c]), 4);
    }
    put(u32::from(sum[11]), 2);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Made by `openssl passwd`, with -apr1, -5 and -6.
    const FILE: &str = "data:,admin:$apr1$lZL6V/ci$eIMz/iKDkbtys/uU7LEK00\n\
        long:$apr1$abcdefgh$Eqv4oIyMsS.tjfvQCJYY1/\n\
        five:$5$saltsalt$0IyaXrmV7.sGNS6tirgqHLqX/G.FBvgkYA.lpPdS5sA\n\
        six:$6$saltsalt$TVLlQcbpFVof5W3Yz4DTP6gRstiNuHwwTt6GLc1E5n0U0aDehy0S5knV8wiOQSpT0Y77vwPZN.Pq.H91p5hVO1\n";

    #[test]
    fn passwords_are_those_of_htpasswd() {
        let passwords = Passwords::read(FILE).unwrap();
        assert_eq!(passwords.check("admin:password"), Some("admin"));
        assert_eq!(passwords.check("long:a much longer password than sixteen bytes"), Some("long"));
        assert_eq!((passwords.check("five:secret"), passwords.check("six:secret")), (Some("five"), Some("six")));
        assert_eq!(passwords.check("admin:Password"), None);
        assert_eq!(passwords.check(&format!("six:{}", "x".repeat(1 << 20))), None);
        assert_eq!((passwords.check("nobody:password"), passwords.check("admin")), (None, None));
        assert_eq!(passwords.check_encoded("YWRtaW46cGFzc3dvcmQ=").as_deref(), Some("admin"));
    }

    #[test]
    fn byte_order_mark_line_endings_and_comments_are_accepted() {
        for ending in ["\r\n", "\r", ":operator\n"] {
            let file = FILE.replace("data:,", "data:,\u{feff}").replace('\n', ending);
            assert_eq!(Passwords::read(&file).unwrap().check("admin:password"), Some("admin"), "{ending:?}");
        }
    }

    #[test]
    fn malformed_line_is_reported_by_number_only() {
        let error = Passwords::read("data:,# users\r\nadmin hunter2").unwrap_err();
        assert_eq!(error.to_string(), "basicAuthConf: line 2: expected USER:HASH");
    }

    #[test]
    fn a_hash_of_another_kind_is_named() {
        let error = Passwords::read("data:,me:$2y$05$abc").unwrap_err();
        assert!(error.to_string().contains("password of me"), "{error}");
    }
}
