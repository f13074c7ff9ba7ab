//! Authentication and TLS as the settings have them.

use std::sync::Arc;
use std::time::Duration;

use plerion_auth::{
    Authenticator, ClientFiles, Login, Passwords, ServerTls, SetupError, TlsFiles, TlsPolicy, TokenSetup, Tokens,
};
use plerion_config::{AuthenticationProvider as Provider, ClientAuthentication, Settings};

/// What broker and REST interface speak over TLS, as clients may ask for it.
const PROTOCOLS: [&str; 1] = ["http/1.1"];

/// How clients say who they are, and what listeners with TLS show them.
pub(crate) struct Security {
    /// `None` where nobody is asked.
    pub(crate) authenticator: Option<Authenticator>,
    /// For the binary protocol.
    pub(crate) tls: Option<ServerTls>,
    /// For HTTPS.
    pub(crate) web_tls: Option<ServerTls>,
}

impl Security {
    /// Reads the keys and certificates that the settings name, at `now` by the monotonic clock.
    pub(crate) fn read(settings: &Settings, now: Duration) -> Result<Self, SetupError> {
        let security = &settings.security;
        let has = |provider| security.providers.as_ref().is_some_and(|providers| providers.contains(&provider));
        let authenticator = || -> Result<Authenticator, SetupError> {
            let tokens = || {
                Tokens::new(&TokenSetup {
                    secret_key: security.token_secret.clone(),
                    public_key: security.token_public_key.clone(),
                    public_algorithm: security.token_algorithm.clone(),
                    role_claim: security.token_role_claim.clone(),
                    audience_claim: security.token_audience_claim.clone(),
                    audience: security.token_audience.clone(),
                })
                .map(|tokens| tokens.with_clock_skew(security.token_clock_skew.unwrap_or_default()))
            };
            let passwords = || Passwords::read(security.passwords.as_deref().unwrap_or_default());
            Ok(Authenticator {
                tokens: has(Provider::Token).then(tokens).transpose()?,
                passwords: has(Provider::Basic).then(passwords).transpose()?,
                certificates: has(Provider::Tls),
                anonymous: security.anonymous.as_deref().map(Into::into),
            })
        };
        let (tls, web_tls) = read_tls(settings, now)?.unzip();
        Ok(Self { authenticator: security.authenticates.then(authenticator).transpose()?, tls, web_tls })
    }
}

/// Reads the TLS configurations of the binary protocol and of HTTPS, if a certificate is configured.
fn read_tls(settings: &Settings, now: Duration) -> Result<Option<(ServerTls, ServerTls)>, SetupError> {
    let security = &settings.security;
    let Some((certificate, key)) = security.certificate.clone().zip(security.key.clone()) else { return Ok(None) };
    let files = TlsFiles {
        certificate,
        key,
        trust: security.trust.clone(),
        requires_client: security.requires_client_certificate,
        refresh: security.certificate_refresh,
    };
    let binary = TlsPolicy::default()
        .with_versions("tlsProtocols", security.tls_protocols.as_ref())?
        .with_ciphers("tlsCiphers", security.tls_ciphers.as_ref())?;
    let web = TlsPolicy::default()
        .with_versions("webServiceTlsProtocols", security.web_tls_protocols.as_ref())?
        .with_ciphers("webServiceTlsCiphers", security.web_tls_ciphers.as_ref())?;
    if settings.links.tls && !binary.allows_tls13() {
        let why = "connections between brokers require TLS 1.3, which tlsProtocols or tlsCiphers excludes".to_owned();
        return Err(SetupError::Invalid { key: "brokerClientTlsEnabled", why });
    }
    let read = |policy| ServerTls::with_policy(files.clone(), policy, &PROTOCOLS, now);
    Ok(Some((read(binary)?, read(web)?)))
}

impl crate::Handle {
    /// Returns the TLS configuration for the next HTTPS connection, or `None` if the broker has no certificate.
    pub fn web_tls(&self) -> Option<Arc<rustls::ServerConfig>> {
        let core = self.core();
        Some(core.security.web_tls.as_ref()?.current(core.clock.monotonic()))
    }
}

/// Whether somebody with this role may be taken for another broker.
pub(crate) fn may_be_broker(settings: &Settings, role: &str) -> bool {
    let security = &settings.security;
    !security.authorizes || security.super_users.as_ref().is_some_and(|roles| roles.contains(role))
}

/// What a broker with these settings says of itself to others; `None` if it says nothing.
///
/// # Errors
/// [`SetupError`] when it does not find that in `brokerClientAuthenticationParameters`.
pub fn login(settings: &Settings) -> Result<Option<Login>, SetupError> {
    let parameters = settings.links.parameters.as_deref();
    let given = parameters.unwrap_or_default();
    match settings.links.authentication {
        ClientAuthentication::Disabled => Ok(None),
        ClientAuthentication::Token => Ok(Some(Login::token(given))),
        ClientAuthentication::Basic => Login::password(given).map(Some),
        ClientAuthentication::Tls => Login::certificate(parameters).map(Some),
    }
}

/// The certificates by which it reaches them.
///
/// # Errors
/// As [`login`].
pub fn client_files(settings: &Settings) -> Result<ClientFiles, SetupError> {
    let (links, security) = (&settings.links, &settings.security);
    let own = match login(settings)? {
        Some(Login::Certificate(files)) => files,
        _ => None,
    };
    Ok(ClientFiles {
        trust: links.trust.clone().or_else(|| security.trust.clone()).unwrap_or_default(),
        identity: own.or_else(|| links.certificate.clone().zip(links.key.clone())),
        verifies_names: links.verifies_names,
    })
}
