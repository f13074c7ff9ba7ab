//! Restrictions on the TLS versions and cipher suites of a listener.

use std::collections::BTreeSet;

use rustls::SupportedCipherSuite;
use rustls::crypto::{CryptoProvider, aws_lc_rs};

use crate::SetupError;

/// The cipher suites that a listener accepts, and through them the TLS versions. The default is TLS 1.2 and 1.3.
#[derive(Clone, Debug)]
pub struct TlsPolicy {
    suites: Vec<SupportedCipherSuite>,
}

impl Default for TlsPolicy {
    fn default() -> Self {
        Self { suites: aws_lc_rs::DEFAULT_CIPHER_SUITES.to_vec() }
    }
}

impl TlsPolicy {
    /// Keeps only the versions, such as `TLSv1.3`, that the setting `key` lists. `None` keeps all.
    ///
    /// # Errors
    /// [`SetupError::Invalid`] if none of them is available.
    pub fn with_versions(self, key: &'static str, allowed: Option<&BTreeSet<String>>) -> Result<Self, SetupError> {
        self.restrict(key, allowed, |suite| if suite.tls13().is_some() { "TLSv1.3" } else { "TLSv1.2" }.to_owned())
    }

    /// Keeps only the cipher suites that the setting `key` lists by IANA name. `None` keeps all.
    ///
    /// # Errors
    /// [`SetupError::Invalid`] if none of them is available.
    pub fn with_ciphers(self, key: &'static str, allowed: Option<&BTreeSet<String>>) -> Result<Self, SetupError> {
        self.restrict(key, allowed, |suite| suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_"))
    }

    /// Returns whether a TLS 1.3 handshake can succeed.
    pub fn allows_tls13(&self) -> bool {
        self.suites.iter().any(|suite| suite.tls13().is_some())
    }

    fn restrict(
        mut self,
        key: &'static str,
        allowed: Option<&BTreeSet<String>>,
        name_of: fn(&SupportedCipherSuite) -> String,
    ) -> Result<Self, SetupError> {
        let Some(allowed) = allowed else { return Ok(self) };
        let available: BTreeSet<String> = self.suites.iter().map(name_of).collect();
        self.suites.retain(|suite| allowed.contains(&name_of(suite)));
        if self.suites.is_empty() {
            let available = Vec::from_iter(available).join(", ");
            return Err(SetupError::invalid(key, format!("no listed value is available; choose from {available}")));
        }
        for name in allowed.difference(&available) {
            tracing::warn!(key, name, "TLS version or cipher suite is not available; skipping it");
        }
        Ok(self)
    }

    pub(super) fn provider(&self) -> CryptoProvider {
        CryptoProvider { cipher_suites: self.suites.clone(), ..aws_lc_rs::default_provider() }
    }
}
