//! How brokers of a cluster reach each other, and what they say of themselves.

use crate::key::declare;
use crate::kind::choice::ClientAuthentication;
use crate::kind::{OrEmpty, Switch, Text};
use crate::section::Security;

declare! {
    /// How brokers of a cluster reach each other, and what they say of themselves.
    pub struct Links, "Connections between brokers";

    /// Whether brokers connect to each other with TLS, on brokerServicePortTls. Requires brokerClientTrustCertsFilePath
    /// or tlsTrustCertsFilePath.
    "brokerClientTlsEnabled" => tls: bool as Switch = "false", dynamic;

    /// PEM file with the CA certificates that verify other brokers. Empty means tlsTrustCertsFilePath.
    "brokerClientTrustCertsFilePath" => trust: Option<String> as OrEmpty<Text> = "";

    /// Whether another broker's certificate must match its host name. Brokers also authenticate each other with the
    /// cluster secret in the metadata store.
    "tlsHostnameVerificationEnabled" => verifies_names: bool as Switch = "false";

    /// PEM file with the client certificate presented to other brokers.
    "brokerClientCertificateFilePath" => certificate: Option<String> as OrEmpty<Text> = "";

    /// PEM file with the private key of brokerClientCertificateFilePath.
    "brokerClientKeyFilePath" => key: Option<String> as OrEmpty<Text> = "";

    /// Plugin for authenticating to other brokers. With authenticationEnabled, they must then authenticate too, with a
    /// role in superUserRoles. Without a plugin, brokers rely on the cluster secret alone.
    "brokerClientAuthenticationPlugin" => authentication: ClientAuthentication as ClientAuthentication
        = "org.apache.pulsar.client.impl.auth.AuthenticationDisabled", dynamic;

    /// Credentials for brokerClientAuthenticationPlugin: `token:…`, `file:///…`, `{"userId":"…","password":"…"}` or
    /// `tlsCertFile:…,tlsKeyFile:…`. Files are reread for each connection.
    "brokerClientAuthenticationParameters" => parameters: Option<String> as OrEmpty<Text> = "", dynamic;
}

impl Links {
    /// What contradicts what.
    pub(crate) fn conflicts(&self, security: &Security, conflicts: &mut Vec<String>) {
        if self.tls && self.trust.is_none() && security.trust.is_none() {
            conflicts
                .push("brokerClientTlsEnabled requires brokerClientTrustCertsFilePath or tlsTrustCertsFilePath".into());
        }
        if self.certificate.is_some() != self.key.is_some() {
            conflicts.push("brokerClientCertificateFilePath and brokerClientKeyFilePath must be set together".into());
        }
        let is_told = match self.authentication {
            ClientAuthentication::Disabled => true,
            ClientAuthentication::Tls => self.parameters.is_some() || self.certificate.is_some(),
            ClientAuthentication::Token | ClientAuthentication::Basic => self.parameters.is_some(),
        };
        if !is_told {
            conflicts.push("brokerClientAuthenticationPlugin requires brokerClientAuthenticationParameters".into());
        }
    }
}
