//! Who may connect, and what they may do.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::key::declare;
use crate::kind::choice::AuthenticationProvider;
use crate::kind::number::Seconds;
use crate::kind::{OrEmpty, SetOf, Switch, Text};

declare! {
    /// Who may connect, and what they may do.
    pub struct Security, "Security";

    /// Whether clients have to say who they are.
    "authenticationEnabled" => authenticates: bool as Switch = "false";

    /// In which ways they may: Pulsar's classes for tokens, passwords and certificates.
    "authenticationProviders" => providers: Option<BTreeSet<AuthenticationProvider>> as OrEmpty<SetOf<AuthenticationProvider>> = "";

    /// How often it is looked whether a client's token has expired; it is asked for a new one then.
    "authenticationRefreshCheckSeconds" => refresh_check: Duration as Seconds[1..=86_400] = "60";

    /// The role of clients that do not say who they are. When empty, they are refused.
    "anonymousUserRole" => anonymous: Option<String> as OrEmpty<Text> = "";

    /// The key of tokens signed with HS256, HS384 or HS512: a file, `data:;base64,…`, or the key in base64.
    "tokenSecretKey" => token_secret: Option<String> as OrEmpty<Text> = "";

    /// The public key of tokens signed in another way, in the same forms.
    "tokenPublicKey" => token_public_key: Option<String> as OrEmpty<Text> = "";

    /// How those are signed: RS256, RS384, RS512, PS256, PS384, PS512, ES256 or ES384.
    "tokenPublicAlg" => token_algorithm: Option<String> as OrEmpty<Text> = "";

    /// The claim of a token that has the role. When empty: sub.
    "tokenAuthClaim" => token_role_claim: Option<String> as OrEmpty<Text> = "";

    /// The claim that says whom a token is for. When empty: aud.
    "tokenAudienceClaim" => token_audience_claim: Option<String> as OrEmpty<Text> = "";

    /// Whom tokens have to be for. When empty, it does not matter.
    "tokenAudience" => token_audience: Option<String> as OrEmpty<Text> = "";

    /// Clock difference tolerated when checking the exp and nbf claims of a token. Empty means 0.
    "tokenAllowedClockSkewSeconds" => token_clock_skew: Option<Duration> as OrEmpty<Seconds> = "";

    /// Users and passwords as htpasswd writes them: a file, or `data:;base64,…`.
    "basicAuthConf" => passwords: Option<String> as OrEmpty<Text> = "";

    /// Whether clients may do only what tenants and namespaces permit.
    "authorizationEnabled" => authorizes: bool as Switch = "false";

    /// Roles that may do everything. Brokers and tools of the cluster need one.
    "superUserRoles" => super_users: Option<BTreeSet<String>> as OrEmpty<SetOf<Text>> = "", dynamic;

    /// Roles of proxies, which say for whom they come; both then need the permission.
    "proxyRoles" => proxies: Option<BTreeSet<String>> as OrEmpty<SetOf<Text>> = "";

    /// Whether a * at the beginning or the end of a role in a permission stands for anything.
    "authorizationAllowWildcardsMatching" => wildcards: bool as Switch = "false";

    /// Whether /metrics needs a role too.
    "authenticateMetricsEndpoint" => protects_metrics: bool as Switch = "false";

    /// The certificate of the ports with TLS, as PEM, followed by those that lead to a trusted one.
    "tlsCertificateFilePath" => certificate: Option<String> as OrEmpty<Text> = "";

    /// Its private key, as PEM.
    "tlsKeyFilePath" => key: Option<String> as OrEmpty<Text> = "";

    /// Certificates of those who vouch for clients that show one, as PEM.
    "tlsTrustCertsFilePath" => trust: Option<String> as OrEmpty<Text> = "";

    /// Whether clients have to show a certificate.
    "tlsRequireTrustedClientCertOnConnect" => requires_client_certificate: bool as Switch = "false";

    /// How often the files of certificates are read again; never if it is 0.
    "tlsCertRefreshCheckDurationSec" => certificate_refresh: Duration as Seconds = "300";

    /// TLS versions accepted on brokerServicePortTls: TLSv1.2, TLSv1.3. Empty means both.
    "tlsProtocols" => tls_protocols: Option<BTreeSet<String>> as OrEmpty<SetOf<Text>> = "";

    /// Cipher suites accepted on brokerServicePortTls, by IANA name. Empty means all supported suites.
    "tlsCiphers" => tls_ciphers: Option<BTreeSet<String>> as OrEmpty<SetOf<Text>> = "";

    /// TLS versions accepted on webServicePortTls: TLSv1.2, TLSv1.3. Empty means both.
    "webServiceTlsProtocols" => web_tls_protocols: Option<BTreeSet<String>> as OrEmpty<SetOf<Text>> = "";

    /// Cipher suites accepted on webServicePortTls, by IANA name. Empty means all supported suites.
    "webServiceTlsCiphers" => web_tls_ciphers: Option<BTreeSet<String>> as OrEmpty<SetOf<Text>> = "";
}

impl Security {
    /// The roles of proxies, where it matters who has permissions.
    pub fn proxies(&self) -> Option<&BTreeSet<String>> {
        static NOBODY: BTreeSet<String> = BTreeSet::new();
        self.authorizes.then(|| self.proxies.as_ref().unwrap_or(&NOBODY))
    }

    /// What contradicts what.
    pub(crate) fn conflicts(&self, conflicts: &mut Vec<String>) {
        if self.authenticates && self.providers.is_none() && self.anonymous.is_none() {
            conflicts.push("authenticationEnabled: nobody could connect without authenticationProviders".into());
        }
        if self.authorizes && !self.authenticates {
            conflicts.push("authorizationEnabled: nobody has a role without authenticationEnabled".into());
        }
        if self.requires_client_certificate && self.trust.is_none() {
            conflicts
                .push("tlsRequireTrustedClientCertOnConnect: nobody is trusted without tlsTrustCertsFilePath".into());
        }
        if self.certificate.is_some() != self.key.is_some() {
            conflicts.push("tlsCertificateFilePath and tlsKeyFilePath need each other".into());
        }
    }
}
