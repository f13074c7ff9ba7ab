//! Who may do what.

use std::collections::{BTreeMap, BTreeSet};

use plerion_resources::names::TopicName;
use plerion_resources::policies::Policies;

use crate::{Operation, Role};

/// What holds in the whole cluster.
#[derive(Clone, Copy, Debug)]
pub struct Rules<'a> {
    /// Roles that may do everything (`superUserRoles`).
    pub super_users: &'a BTreeSet<String>,
    /// Whether a `*` at the beginning or the end of a role in a namespace's permissions stands for anything
    /// (`authorizationAllowWildcardsMatching`).
    pub wildcards: bool,
}

/// What is granted where an operation is done.
#[derive(Clone, Copy, Debug)]
pub struct Grants<'a> {
    /// The roles that administer the tenant, which may do everything in its namespaces.
    pub tenant_admins: &'a [String],
    /// The policies of the namespace.
    pub policies: &'a Policies,
}

/// Whether `role` may do `operation`. Somebody without a role may do nothing.
#[must_use]
pub fn allows(rules: &Rules<'_>, role: &Role, operation: &Operation<'_>, grants: &Grants<'_>) -> bool {
    let Some(role) = role.0.as_deref() else { return false };
    if rules.super_users.contains(role) {
        return true;
    }
    let is_admin = grants.tenant_admins.iter().any(|admin| admin == role);
    let may = |topic: Option<&TopicName>, action: &str| is_admin || is_granted(rules, role, topic, action, grants);
    match operation {
        Operation::ManageCluster | Operation::ManageTenant(_) => false,
        Operation::ManageTopic(_) | Operation::ManageNamespace(_) | Operation::ListNamespaces(_) => is_admin,
        Operation::Produce(topic) => may(Some(topic), "produce"),
        Operation::Consume(topic, "") => may(Some(topic), "consume"),
        Operation::Consume(topic, subscription) => {
            is_admin || is_subscriber(role, subscription, grants.policies) && may(Some(topic), "consume")
        }
        Operation::Lookup(topic) | Operation::Partitions(topic) | Operation::Schema(topic) => {
            may(Some(topic), "produce") || may(Some(topic), "consume")
        }
        Operation::ListTopics(_) => may(None, "produce") || may(None, "consume"),
    }
}

fn is_granted(rules: &Rules<'_>, role: &str, topic: Option<&TopicName>, action: &str, grants: &Grants<'_>) -> bool {
    let has = |roles: &BTreeMap<String, Vec<String>>| {
        let exact = roles.get(role).into_iter();
        let alike = roles.iter().filter(|(pattern, _)| rules.wildcards && matches(pattern, role));
        exact.chain(alike.map(|(_, actions)| actions)).flatten().any(|granted| granted == action)
    };
    let auth = &grants.policies.auth_policies;
    let of_topic = |name: &TopicName| auth.topic_auth.get(name.as_str()).is_some_and(has);
    has(&auth.namespace_auth) || topic.is_some_and(|topic| of_topic(topic) || of_topic(&topic.base()))
}

/// Whether a subscription is open to the role: it may be reserved for some, or its name have to begin with the role's.
fn is_subscriber(role: &str, subscription: &str, policies: &Policies) -> bool {
    let reserved = policies.auth_policies.subscription_auth.get(subscription).filter(|roles| !roles.is_empty());
    let is_prefixed =
        policies.subscription_auth_mode.as_deref().is_some_and(|mode| mode.eq_ignore_ascii_case("prefix"));
    reserved.is_none_or(|roles| roles.iter().any(|one| one == role)) && (!is_prefixed || subscription.starts_with(role))
}

fn matches(pattern: &str, role: &str) -> bool {
    match (pattern.strip_prefix('*'), pattern.strip_suffix('*')) {
        (Some(end), None) => role.ends_with(end),
        (None, Some(start)) => role.starts_with(start),
        _ => pattern == "*",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_may_do_what_they_were_granted() {
        let policies: Policies = serde_json::from_value(serde_json::json!({
            "auth_policies": {
                "namespace_auth": { "writer": ["produce"], "reader": ["consume"], "team-*": ["consume"] },
                "destination_auth": { "persistent://t/n/one": { "guest": ["produce"] } },
                "subscription_auth_roles": { "private": ["reader"] },
            },
        }))
        .unwrap();
        let (one, two): (TopicName, TopicName) =
            ("persistent://t/n/one-partition-3".parse().unwrap(), "persistent://t/n/two".parse().unwrap());
        let (super_users, admins) = (BTreeSet::from(["root".to_owned()]), ["boss".to_owned()]);
        let grants = Grants { tenant_admins: &admins, policies: &policies };
        let may = |role: &str, operation: Operation<'_>| {
            let rules = Rules { super_users: &super_users, wildcards: true };
            allows(&rules, &Role(Some(role.into())), &operation, &grants)
        };
        assert!(may("writer", Operation::Produce(&two)) && !may("writer", Operation::Consume(&two, "s")));
        assert!(
            may("reader", Operation::Consume(&two, "private")) && !may("team-a", Operation::Consume(&two, "private"))
        );
        assert!(may("team-a", Operation::Consume(&two, "s")) && !may("tea", Operation::Lookup(&two)));
        assert!(may("guest", Operation::Produce(&one)) && !may("guest", Operation::Produce(&two)));
        assert!(may("guest", Operation::Partitions(&one)) && !may("guest", Operation::ListTopics(two.namespace())));
        assert!(may("boss", Operation::Consume(&two, "private")));
        assert!(may("boss", Operation::Produce(&two)) && may("boss", Operation::ManageNamespace(two.namespace())));
        assert!(!may("boss", Operation::ManageTenant("t")) && may("root", Operation::ManageTenant("t")));
        assert!(!may("writer", Operation::ManageTopic(&two)) && may("root", Operation::ManageCluster));
        let rules = Rules { super_users: &super_users, wildcards: false };
        assert!(!allows(&rules, &Role(Some("team-a".into())), &Operation::Lookup(&two), &grants));
        assert!(!allows(&rules, &Role(None), &Operation::Lookup(&two), &grants));
    }

    #[test]
    fn subscriptions_may_have_to_begin_with_the_role() {
        let policies = Policies { subscription_auth_mode: Some("Prefix".to_owned()), ..Policies::default() };
        assert!(is_subscriber("app", "app-1", &policies) && !is_subscriber("app", "other", &policies));
    }
}
