//! The permission table, compared with Pulsar's responses.

use std::sync::Arc;

use plerion_broker::ByGrants;
use plerion_config::{LiveSettings, Sources};

use crate::world::World;

/// Every request arrives as the anonymous role, a proxy, and names its own role in a header.
const SETTINGS: [(&str, &str); 5] = [
    ("authenticationEnabled", "true"),
    ("authorizationEnabled", "true"),
    ("anonymousUserRole", "proxy"),
    ("proxyRoles", "proxy"),
    ("superUserRoles", "root,proxy"),
];

const ROLES: [&str; 4] = ["stranger", "producer", "consumer", "admin"];

/// The differences that docs/security.md lists, with whether each role is denied.
const DIFFERENCES: [(&str, &str, [bool; 4]); 5] = [
    ("PUT", "tenants/t", [true; 4]),
    ("POST", "tenants/t", [true; 4]),
    ("DELETE", "tenants/t", [true; 4]),
    ("GET", "tenants/absent", [false; 4]),
    ("GET", "/lookup/v2/topic/persistent/t/absent/a", [true, true, true, false]),
];

async fn status(world: &World, role: &str, method: &str, path: &str, body: &str) -> u16 {
    let prefix = if path.starts_with('/') { "" } else { "/admin/v2/" };
    let headers =
        format!("Host: it\r\nConnection: close\r\nX-Original-Principal: {role}\r\nContent-Length: {}", body.len());
    world.raw(format!("{method} {prefix}{path} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes()).await[0].status
}

async fn secured() -> World {
    let (settings, _) =
        SETTINGS.iter().fold(Sources::new(), |all, (key, value)| all.set(key, value)).resolve().unwrap();
    let world = World::with(&SETTINGS, Arc::new(ByGrants(Arc::new(LiveSettings::new(settings))))).await;
    for (method, path, body) in [
        ("PUT", "tenants/t", r#"{"adminRoles":["admin"],"allowedClusters":["standalone"]}"#),
        ("PUT", "namespaces/t/n", ""),
        ("POST", "namespaces/t/n/permissions/producer", r#"["produce"]"#),
        ("POST", "namespaces/t/n/permissions/consumer", r#"["consume"]"#),
        ("PUT", "persistent/t/n/a/subscription/s", ""),
        ("PUT", "persistent/t/n/p/partitions", "1"),
    ] {
        assert_eq!(status(&world, "root", method, path, body).await, 204, "{path}");
    }
    world
}

#[tokio::test]
async fn routes_deny_the_same_roles_as_pulsar() {
    let world = secured().await;
    for line in include_str!("../fixtures/pulsar-4.0.7-permissions.txt").lines().filter(|line| !line.starts_with('#')) {
        let [method, path, recorded @ ..] = <[&str; 6]>::try_from(Vec::from_iter(line.split(' '))).unwrap();
        let difference = DIFFERENCES.iter().find(|one| (one.0, one.1) == (method, path));
        let denied = difference.map_or_else(|| recorded.map(|status| matches!(status, "401" | "403")), |one| one.2);
        for (role, is_denied) in ROLES.into_iter().zip(denied) {
            let status = status(&world, role, method, path, "").await;
            assert_eq!(status == 401, is_denied, "{role} got {status}: {line}");
            assert!(is_denied || !path.contains("absent") || status == 404, "{role} got {status}: {line}");
        }
    }
}

#[tokio::test]
async fn path_spelling_does_not_weaken_a_permission() {
    let world = secured().await;
    for (role, method, path) in [
        ("admin", "PUT", "namespaces/t/n/delayedDelivery"),
        ("admin", "PUT", "namespaces//t/n//unload"),
        ("admin", "DELETE", "namespaces/t/n/0x00000000_0x40000000/unload"),
        ("admin", "GET", "brokers/moves"),
        ("consumer", "POST", "namespaces/t/n/permissions/clearBacklog"),
        ("stranger", "GET", "brokers/versio%6E"),
    ] {
        assert_eq!(status(&world, role, method, path, "").await, 401, "{method} {path}");
    }
    assert_eq!(status(&world, "admin", "POST", "namespaces/t/n/delayedDeliver%79", "{}").await, 404);
}

#[tokio::test]
async fn namespace_operations_respect_reserved_subscriptions() {
    let world = secured().await;
    assert_eq!(status(&world, "admin", "POST", "namespaces/t/n/permissions/subscription/s", r#"["other"]"#).await, 204);
    for operation in ["clearBacklog", "clearBacklog/s", "unsubscribe/s"] {
        assert_eq!(status(&world, "consumer", "POST", &format!("namespaces/t/n/{operation}"), "").await, 401);
    }
}

#[tokio::test]
async fn bulk_grants_need_an_administrator_of_the_topics() {
    let world = secured().await;
    let body = |namespace| format!(r#"[{{"topic":"{namespace}/a","role":"r","actions":["produce"]}}]"#);
    for path in ["namespaces/grantPermissionsOnTopics", "namespaces/revokePermissionsOnTopics"] {
        for (role, expected) in ROLES.into_iter().zip([401, 401, 401, 204]) {
            assert_eq!(status(&world, role, "POST", path, &body("t/n")).await, expected, "{role} {path}");
        }
        assert_eq!(status(&world, "admin", "POST", path, &body("public/default")).await, 401, "{path}");
    }
}

#[tokio::test]
async fn topic_grant_and_revocation_apply_to_the_next_request() {
    let world = secured().await;
    for (method, body, expected) in [("POST", r#"["consume"]"#, 200), ("DELETE", "", 401)] {
        assert_eq!(status(&world, "admin", method, "persistent/t/n/a/permissions/stranger", body).await, 204);
        assert_eq!(status(&world, "stranger", "GET", "persistent/t/n/a/subscriptions", "").await, expected);
    }
}
