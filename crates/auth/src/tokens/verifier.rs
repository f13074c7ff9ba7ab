//! Verification of token signatures.

use std::sync::Arc;

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, ParsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode, decode_header};
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Map, Value};

use crate::{Refused, SetupError, key};

/// The shortest HMAC key that RFC 7518, section 3.2, allows.
const MIN_SECRET_BYTES: usize = 32;

const HMAC: &[Algorithm] = &[Algorithm::HS256, Algorithm::HS384, Algorithm::HS512];
const ECDSA: &[Algorithm] = &[Algorithm::ES256, Algorithm::ES384];
const RSA: &[Algorithm] =
    &[Algorithm::RS256, Algorithm::RS384, Algorithm::RS512, Algorithm::PS256, Algorithm::PS384, Algorithm::PS512];

type Claims = Map<String, Value>;

/// A key and the algorithms that it verifies.
#[derive(Clone)]
pub(super) enum Verifier {
    Family(DecodingKey, &'static [Algorithm]),
    /// `jsonwebtoken` does not support the curve P-521.
    Es512(Arc<ParsedPublicKey>),
}

impl Verifier {
    pub(super) fn from_secret_key(source: &str) -> Result<Self, SetupError> {
        let secret = key::read("tokenSecretKey", source)?;
        if secret.trim_ascii().is_empty() {
            return Err(SetupError::invalid("tokenSecretKey", "the key is empty"));
        }
        if secret.len() < MIN_SECRET_BYTES {
            tracing::warn!(
                event = "weak_token_key",
                "tokenSecretKey is shorter than {MIN_SECRET_BYTES} bytes; tokens can be forged by guessing the key"
            );
        }
        let key = DecodingKey::from_secret(&secret).map_err(|error| SetupError::invalid("tokenSecretKey", error))?;
        Ok(Self::Family(key, HMAC))
    }

    /// As in Pulsar, `algorithm` selects only the key's family: its tools choose the hash by the size of the key.
    pub(super) fn from_public_key(source: &str, algorithm: &str) -> Result<Self, SetupError> {
        let pem = to_pem(key::read("tokenPublicKey", source)?);
        let (key, family) = match algorithm.to_ascii_uppercase().as_str() {
            "RS256" | "RS384" | "RS512" | "PS256" | "PS384" | "PS512" => (DecodingKey::from_rsa_pem(&pem), RSA),
            "ES256" | "ES384" | "ES512" => match parse_p521(&pem) {
                Some(key) => return Ok(Self::Es512(Arc::new(key))),
                None => (DecodingKey::from_ec_pem(&pem), ECDSA),
            },
            _ => {
                let why =
                    format!("unsupported algorithm {algorithm}; expected RS, PS or ES followed by 256, 384 or 512");
                return Err(SetupError::invalid("tokenPublicAlg", why));
            }
        };
        Ok(Self::Family(key.map_err(|error| SetupError::invalid("tokenPublicKey", error))?, family))
    }

    /// Returns the claims of a correctly signed token, without validating them.
    pub(super) fn verify(&self, token: &[u8]) -> Result<Claims, Refused> {
        match self {
            Self::Family(key, algorithms) => verify_family(key, algorithms, token),
            Self::Es512(key) => {
                verify_es512(key, token).ok_or_else(|| Refused::new("the token is not valid: no valid ES512 signature"))
            }
        }
    }
}

fn verify_family(key: &DecodingKey, algorithms: &[Algorithm], token: &[u8]) -> Result<Claims, Refused> {
    // Parse errors quote their input, which comes from an unauthenticated client.
    let invalid = |error: jsonwebtoken::errors::Error| {
        Refused::new(format!("the token is not valid: {:.200}", error.to_string()))
    };
    let algorithm = decode_header(token).map_err(invalid)?.alg;
    if !algorithms.contains(&algorithm) {
        return Err(Refused::new(format!("the token's algorithm {algorithm:?} does not match the configured key")));
    }
    let mut validation = Validation::new(algorithm);
    validation.required_spec_claims.clear();
    // Times are compared with the caller's clock, and audiences may be under another name.
    (validation.validate_exp, validation.validate_nbf, validation.validate_aud) = (false, false, false);
    Ok(decode(token, key, &validation).map_err(invalid)?.claims)
}

fn verify_es512(key: &ParsedPublicKey, token: &[u8]) -> Option<Claims> {
    let (signed, signature) = std::str::from_utf8(token).ok()?.rsplit_once('.')?;
    key.verify_sig(signed.as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?).ok()?;
    let parse = |part| serde_json::from_slice::<Claims>(&URL_SAFE_NO_PAD.decode(part).ok()?).ok();
    let (header, claims) = signed.split_once('.')?;
    if parse(header)?.get("alg")? == "ES512" { parse(claims) } else { None }
}

fn parse_p521(pem: &[u8]) -> Option<ParsedPublicKey> {
    ParsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, SubjectPublicKeyInfoDer::from_pem_slice(pem).ok()?).ok()
}

/// Wraps the bare DER that Pulsar's tools write.
fn to_pem(key: Vec<u8>) -> Vec<u8> {
    if key.trim_ascii_start().starts_with(b"-----BEGIN") {
        return key;
    }
    format!("-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----\n", STANDARD.encode(key)).into_bytes()
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::encoding::AsDer;
    use aws_lc_rs::rand::SystemRandom;
    use aws_lc_rs::signature::{self, EcdsaKeyPair, KeyPair};
    use aws_lc_rs::{hmac, rsa};

    use super::*;

    fn token(algorithm: &str, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> Vec<u8> {
        let header = URL_SAFE_NO_PAD.encode(format!(r#"{{"alg":"{algorithm}"}}"#));
        let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(r#"{"sub":"me"}"#));
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(sign(signed.as_bytes()))).into_bytes()
    }

    fn hmac_token(secret: &[u8]) -> Vec<u8> {
        token("HS256", |signed| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), signed).as_ref().to_vec())
    }

    fn inline(key: &[u8]) -> String {
        format!("data:;base64,{}", STANDARD.encode(key))
    }

    #[test]
    fn short_secret_works_and_blank_secret_is_rejected() {
        assert!(Verifier::from_secret_key("data:,short").unwrap().verify(&hmac_token(b"short")).is_ok());
        assert!(Verifier::from_secret_key("data:,\n").is_err());
    }

    #[test]
    fn rsa_key_verifies_its_whole_family_but_not_hmac() {
        let pair = rsa::KeyPair::generate(rsa::KeySize::Rsa2048).unwrap();
        let public = pair.public_key().as_der().unwrap();
        let verifier = Verifier::from_public_key(&inline(public.as_ref()), "RS256").unwrap();
        let rs512 = token("RS512", |signed| {
            let mut bytes = vec![0; pair.public_modulus_len()];
            pair.sign(&signature::RSA_PKCS1_SHA512, &SystemRandom::new(), signed, &mut bytes).unwrap();
            bytes
        });
        assert_eq!(verifier.verify(&rs512).unwrap()["sub"], "me");
        assert!(verifier.verify(&hmac_token(public.as_ref())).is_err());
        assert!(Verifier::from_public_key(&inline(public.as_ref()), "HS256").is_err());
    }

    #[test]
    fn every_curve_verifies_only_its_own_key() {
        for (name, curve) in [
            ("ES256", &signature::ECDSA_P256_SHA256_FIXED_SIGNING),
            ("ES384", &signature::ECDSA_P384_SHA384_FIXED_SIGNING),
            ("ES512", &signature::ECDSA_P521_SHA512_FIXED_SIGNING),
        ] {
            let [own, other] = [(); 2].map(|()| EcdsaKeyPair::generate(curve).unwrap());
            let signed_by = |pair: &EcdsaKeyPair| {
                token(name, |signed| pair.sign(&SystemRandom::new(), signed).unwrap().as_ref().to_vec())
            };
            let verifier =
                Verifier::from_public_key(&inline(own.public_key().as_der().unwrap().as_ref()), name).unwrap();
            assert_eq!(verifier.verify(&signed_by(&own)).unwrap()["sub"], "me", "{name}");
            assert!(verifier.verify(&signed_by(&other)).is_err(), "{name}");
        }
    }
}
