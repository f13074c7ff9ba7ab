//! The permission that each REST route requires.
//!
//! Rows are keyed by the route that the router matched, never by the request's path, so that no spelling of a path can
//! reach one route with the permission of another. A route without a row requires a superuser.

use axum::http::Method;

/// Who may call a route. A tenant's administrators hold every permission within it, and superusers hold all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    /// Any authenticated role.
    Authenticated,
    /// `produce` or `consume` on the namespace.
    UseNamespace,
    /// `consume` on the namespace.
    ConsumeNamespace,
    /// `produce` or `consume` on the topic.
    UseTopic,
    /// `produce` or `consume` on the topic whose schemas are read.
    ReadSchema,
    /// `produce` on the topic.
    Produce,
    /// `consume` on the topic, and access to the subscription if the route names one.
    Consume,
    /// An administrator of the topic's tenant.
    TopicAdmin,
    /// An administrator of the namespace's tenant.
    NamespaceAdmin,
    /// An administrator of the tenant.
    TenantAdmin,
    /// A superuser, acting on one tenant.
    ChangeTenant,
    /// A superuser.
    Superuser,
}

use Permission::*;

/// Methods, the route after its group's prefix, and the permission. The first matching row applies.
type Row = (&'static str, &'static str, Permission);

const ANY: &str = "GET PUT POST DELETE";

const GROUPS: &[(&str, &[Row])] = &[
    ("/admin/v2/namespaces/{tenant}/{namespace}", NAMESPACE),
    ("/admin/v2/persistent/{tenant}/{namespace}/{topic}", TOPIC),
    ("/admin/v2/non-persistent/{tenant}/{namespace}/{topic}", TOPIC),
    ("/admin/v2/persistent/{tenant}/{namespace}", TOPIC_LIST),
    ("/admin/v2/non-persistent/{tenant}/{namespace}", TOPIC_LIST),
    ("/admin/v2/schemas/{tenant}/{namespace}/{topic}", SCHEMA),
    ("/admin/v2", CLUSTER),
    ("/lookup/v2/topic/{domain}/{tenant}/{namespace}/{topic}", LOOKUP),
];

const CLUSTER: &[Row] = &[
    ("GET", "/clusters", Authenticated),
    ("GET", "/brokers/version", Authenticated),
    ("GET", "/namespaces/{tenant}", TenantAdmin),
    ("GET", "/tenants/{tenant}", TenantAdmin),
    // Stricter than Pulsar 4.0.7, where a tenant's administrators may change its clusters and delete it.
    (ANY, "/tenants/{tenant}", ChangeTenant),
];

const NAMESPACE: &[Row] = &[
    ("GET", "/topics", UseNamespace),
    ("GET", "/destinations", UseNamespace),
    ("GET", "/bundles", UseNamespace),
    ("POST", "/clearBacklog", ConsumeNamespace),
    ("POST", "/clearBacklog/{subscription}", ConsumeNamespace),
    ("POST", "/unsubscribe/{subscription}", ConsumeNamespace),
    ("POST", "/{policy}/clearBacklog", ConsumeNamespace),
    ("POST", "/{policy}/clearBacklog/{subscription}", ConsumeNamespace),
    ("POST", "/{policy}/unsubscribe/{subscription}", ConsumeNamespace),
    (ANY, "", NamespaceAdmin),
    (ANY, "/permissions", NamespaceAdmin),
    (ANY, "/permissions/{role}", NamespaceAdmin),
    (ANY, "/permissions/subscription", NamespaceAdmin),
    (ANY, "/permissions/subscription/{subscription}", NamespaceAdmin),
    (ANY, "/permissions/{subscription}/{role}", NamespaceAdmin),
    (ANY, "/antiAffinity", NamespaceAdmin),
    (ANY, "/replication", NamespaceAdmin),
    (ANY, "/backlogQuota", NamespaceAdmin),
    (ANY, "/backlogQuotaMap", NamespaceAdmin),
    (ANY, "/properties", NamespaceAdmin),
    (ANY, "/property/{key}", NamespaceAdmin),
    (ANY, "/property/{key}/{value}", NamespaceAdmin),
    ("PUT POST DELETE", "/{policy}=delayedDelivery", Superuser),
    (ANY, "/{policy}", NamespaceAdmin),
    (ANY, "/persistence/bookieAffinity", Superuser),
    (ANY, "/unload", Superuser),
    (ANY, "/{policy}/unload", Superuser),
    (ANY, "/{policy}/split", Superuser),
];

const TOPIC_LIST: &[Row] = &[("GET", "", UseNamespace), ("GET", "/partitioned", UseNamespace)];

const TOPIC: &[Row] = &[
    ("GET", "/partitions", UseTopic),
    ("GET", "/properties", UseTopic),
    ("GET", "/stats", UseTopic),
    ("GET", "/partitioned-stats", UseTopic),
    ("GET", "/internalStats", UseTopic),
    ("GET", "/partitioned-internalStats", UseTopic),
    ("GET", "/internal-info", UseTopic),
    ("GET", "/lastMessageId", Consume),
    ("GET", "/messageid/{time}", Consume),
    ("GET", "/ledger/{ledger}/entry/{entry}", Consume),
    ("GET", "/subscriptions", Consume),
    ("POST", "/all_subscription/expireMessages/{seconds}", Consume),
    (ANY, "/subscription/{subscription}", Consume),
    (ANY, "/subscription/{subscription}/properties", Consume),
    (ANY, "/subscription/{subscription}/resetcursor", Consume),
    (ANY, "/subscription/{subscription}/resetcursor/{time}", Consume),
    (ANY, "/subscription/{subscription}/skip/{count}", Consume),
    (ANY, "/subscription/{subscription}/skip_all", Consume),
    (ANY, "/subscription/{subscription}/expireMessages/{seconds}", Consume),
    (ANY, "/subscription/{subscription}/position/{nth}", Consume),
    (ANY, "", TopicAdmin),
    (ANY, "/partitions", TopicAdmin),
    (ANY, "/properties", TopicAdmin),
    (ANY, "/unload", TopicAdmin),
    (ANY, "/terminate", TopicAdmin),
    (ANY, "/terminate/partitions", TopicAdmin),
    (ANY, "/permissions", TopicAdmin),
    (ANY, "/permissions/{role}", TopicAdmin),
    (ANY, "/compaction", TopicAdmin),
    (ANY, "/offload", TopicAdmin),
    (ANY, "/backlogQuota", TopicAdmin),
    (ANY, "/backlogQuotaMap", TopicAdmin),
    (ANY, "/{policy}", TopicAdmin),
    (ANY, "/{policy}/{rest}", TopicAdmin),
];

const SCHEMA: &[Row] = &[
    ("GET", "/schema", ReadSchema),
    ("GET", "/schema/{version}", ReadSchema),
    ("GET", "/schemas", ReadSchema),
    ("POST", "/version", ReadSchema),
    ("POST", "/schema", Produce),
    ("DELETE", "/schema", TopicAdmin),
    ("POST", "/compatibility", TopicAdmin),
];

const LOOKUP: &[Row] = &[("GET", "", UseTopic), ("GET", "/bundle", UseTopic)];

/// Returns the permission for a request to `route`. `policy` is the decoded `{policy}` parameter, which a row can
/// require with `=NAME`.
pub(super) fn required(method: &Method, route: &str, policy: &str) -> Permission {
    let method = if method == Method::HEAD { "GET" } else { method.as_str() };
    let row = GROUPS.iter().find_map(|(prefix, rows)| {
        let rest = route.strip_prefix(prefix)?;
        rows.iter().find(|(methods, pattern, _)| {
            let is_route = *pattern == rest || pattern.split_once('=') == Some((rest, policy));
            is_route && methods.split(' ').any(|listed| listed == method)
        })
    });
    row.map_or(Superuser, |(_, _, permission)| *permission)
}
