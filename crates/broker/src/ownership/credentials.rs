//! Who a broker is to others, besides one that knows the cluster's secret.

use plerion_auth::{Credentials, SetupError};
use plerion_config::{ClientAuthentication, Settings};
use plerion_peer::connection::{self, Connection, ConnectionError};

use super::streams::Stream;
use crate::core::Core;
use crate::security::{login, may_be_broker};

/// Why a broker that knows the secret is not let in.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unwelcome {
    #[error("the peer failed to authenticate, which brokerClientAuthenticationPlugin requires: {0}")]
    Silent(ConnectionError),
    #[error(transparent)]
    Refused(#[from] plerion_auth::Refused),
    #[error("the peer's role {0} is not in superUserRoles")]
    Role(String),
}

/// What is presented to a broker that was dialled.
pub(super) fn presented(settings: &Settings) -> Result<Option<connection::Credentials>, SetupError> {
    let Some(login) = login(settings)? else { return Ok(None) };
    Ok(Some(connection::Credentials { method: login.method().to_owned(), data: login.data()?.into() }))
}

/// Asks a broker that has dialled, and shown a certificate of this name, who it is, if clients are asked and brokers have an answer.
pub(super) async fn examine(
    core: &Core,
    connection: &mut Connection<Box<dyn Stream>>,
    certificate: Option<&str>,
) -> Result<(), Unwelcome> {
    let settings = core.settings.current();
    let Some(authenticator) = &core.security.authenticator else { return Ok(()) };
    if settings.links.authentication == ClientAuthentication::Disabled {
        return Ok(());
    }
    let said = connection.credentials().await.map_err(Unwelcome::Silent)?;
    let credentials = Credentials { method: &said.method, data: &said.data, certificate };
    let role = authenticator.check(&credentials, core.clock.wall_ms() / 1_000)?.role;
    if may_be_broker(&settings, &role) { Ok(()) } else { Err(Unwelcome::Role(role.to_string())) }
}
