//! Who may do what here.

use std::iter;
use std::sync::{Arc, LazyLock};

use plerion_auth::{Grants, Operation, Role, Rules};
use plerion_config::LiveSettings;
use plerion_resources::policies::Policies;
use plerion_wire::ServerError;

use crate::core::Core;
use crate::failure::Failure;

/// Decides who may do what.
pub trait Authorizer: Send + Sync + 'static {
    /// Whether it matters what tenants and namespaces grant; nothing is granted if not.
    fn needs_grants(&self) -> bool {
        false
    }

    /// Whether `role` may do `operation`.
    fn allows(&self, role: &Role, operation: &Operation<'_>, grants: &Grants<'_>) -> bool;
}

/// Allows everything: what a broker without authorization does.
#[derive(Clone, Copy, Debug, Default)]
pub struct AllowAll;

impl Authorizer for AllowAll {
    fn allows(&self, _role: &Role, _operation: &Operation<'_>, _grants: &Grants<'_>) -> bool {
        true
    }
}

/// Allows what tenants and namespaces grant, and super users everything.
#[derive(Clone, Debug)]
pub struct ByGrants(pub Arc<LiveSettings>);

impl Authorizer for ByGrants {
    fn needs_grants(&self) -> bool {
        true
    }

    fn allows(&self, role: &Role, operation: &Operation<'_>, grants: &Grants<'_>) -> bool {
        let settings = self.0.current();
        let nobody = Default::default();
        let super_users = settings.security.super_users.as_ref().unwrap_or(&nobody);
        let rules = Rules { super_users, wildcards: settings.security.wildcards };
        plerion_auth::allows(&rules, role, operation, grants)
    }
}

/// What is granted in a namespace that is not there.
static NOTHING: LazyLock<Policies> = LazyLock::new(Policies::default);

impl Core {
    /// Whether `role` may do `operation`, and the proxy it comes through, if there is one.
    ///
    /// # Errors
    /// [`Failure`] when the metadata store does not answer.
    pub(crate) async fn allows(
        &self,
        role: &Role,
        proxy: Option<&Role>,
        operation: &Operation<'_>,
    ) -> Result<bool, Failure> {
        let may = |grants: &Grants<'_>| {
            iter::once(role).chain(proxy).all(|role| self.authorizer.allows(role, operation, grants))
        };
        let mut grants = Grants { tenant_admins: &[], policies: &NOTHING };
        if !self.authorizer.needs_grants() {
            return Ok(may(&grants));
        }
        let admins = match operation.tenant() {
            Some(tenant) => self.namespaces.admins_of(tenant).await?,
            None => Arc::default(),
        };
        grants.tenant_admins = &admins;
        let policies = match operation.namespace() {
            Some(namespace) => match self.namespaces.policies(namespace).await {
                Err(failure) if failure.is_absence() => None,
                policies => Some(policies?),
            },
            None => None,
        };
        if let Some(policies) = &policies {
            grants.policies = policies;
        }
        Ok(may(&grants))
    }
}

impl crate::Handle {
    /// Returns the error for an operation that was denied. As in Pulsar, that is "not found" if the tenant does not exist.
    pub async fn denial(&self, operation: &Operation<'_>) -> Failure {
        if let Some(tenant) = operation.tenant()
            && !matches!(operation, Operation::ManageTenant(_))
            && self.resources().tenants().exists(tenant).await == Ok(false)
        {
            return Failure::no_topic("Tenant does not exist");
        }
        Failure::new(ServerError::AuthorizationError, operation.refusal())
    }
}
