//! How connections to bookies are protected.

use std::fmt;
use std::sync::Arc;

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

/// What is asked of every bookie, and told to it, before anything else.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// Talk over TLS, and to nobody who does not.
    pub tls: Option<Tls>,
    /// Who this client is.
    pub login: Option<Login>,
}

/// A name and its password, for bookies that ask for SASL with DIGEST-MD5.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The name.
    pub user: String,
    /// The password.
    pub password: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

/// TLS as a client: whom to trust, and what to show to those who want a certificate.
#[derive(Clone, Debug)]
pub struct Tls(pub(super) Arc<ClientConfig>);

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The file is not PEM.
    #[error("{what}: {cause}")]
    Pem {
        /// What it should hold.
        what: &'static str,
        /// What is wrong with it.
        cause: pem::Error,
    },
    /// The file holds no certificate.
    #[error("the trust store contains no certificate")]
    NobodyTrusted,
    /// Certificate or key are of no use.
    #[error(transparent)]
    Refused(#[from] rustls::Error),
}

impl Tls {
    /// Trusts the certificates in `trusted`, and shows `identity`, a chain of certificates and its private key, to
    /// bookies that ask for one. All are PEM.
    ///
    /// # Errors
    /// [`TlsError`] when any of them cannot be used.
    pub fn new(trusted: &[u8], identity: Option<(&[u8], &[u8])>) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(trusted, "trusted certificates")? {
            roots.add(certificate)?;
        }
        if roots.is_empty() {
            return Err(TlsError::NobodyTrusted);
        }
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
        let builder = builder.with_root_certificates(roots);
        let config = match identity {
            Some((chain, key)) => {
                let key = PrivateKeyDer::from_pem_slice(key);
                let key = key.map_err(|cause| TlsError::Pem { what: "private key", cause })?;
                builder.with_client_auth_cert(certificates(chain, "client certificate")?, key)?
            }
            None => builder.with_no_client_auth(),
        };
        Ok(Self(Arc::new(config)))
    }
}

fn certificates(text: &[u8], what: &'static str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    CertificateDer::pem_slice_iter(text).collect::<Result<_, _>>().map_err(|cause| TlsError::Pem { what, cause })
}
