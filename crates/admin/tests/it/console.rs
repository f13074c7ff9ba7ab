//! The parts of the REST API that exist for the console. A browser tests the pages in `interop/console`.

use std::sync::Arc;

use serde_json::json;

use crate::extensions::NoSuperuser;
use crate::world::World;

#[tokio::test]
async fn assets_are_public_but_load_data_requires_a_superuser() {
    let world = World::with(&[], Arc::new(NoSuperuser)).await;
    let page = world.get("/console/").await;
    assert_eq!(page.status, 200);
    assert!(page.header("content-security-policy").unwrap().starts_with("default-src 'self'"));
    for route in [
        "manager",
        "load",
        "history",
        "reports",
        "decisions",
        "decisions/1/replay",
        "actions",
        "why",
        "dry-run",
        "trace",
    ] {
        assert_eq!(world.get(&format!("/admin/v2/load-balancer/{route}")).await.status, 401, "{route}");
    }
}

#[tokio::test]
async fn single_broker_reports_its_load_but_no_decisions() {
    let world = World::start().await;
    let load = world.get("/admin/v2/load-balancer/load").await.json();
    assert_eq!((&load["clustered"], &load["brokers"][0]["broker"]), (&json!(false), &load["leader"]));
    assert_eq!(world.get("/admin/v2/load-balancer/decisions").await.status, 409);
}

#[tokio::test]
async fn cross_origin_changes_are_rejected() {
    let world = World::start().await;
    for (headers, status) in [
        ("Sec-Fetch-Site: cross-site", 403),
        ("Sec-Fetch-Site: same-site", 403),
        ("Origin: http://other.example", 403),
        ("Origin: null", 403),
        ("Origin: http://broker.example", 200),
        ("Origin: https://proxy.example\r\nSec-Fetch-Site: same-origin", 200),
    ] {
        let request = format!(
            "POST /admin/v2/brokers/configuration/maxTenants/9 HTTP/1.1\r\n\
             Host: broker.example\r\nConnection: close\r\n{headers}\r\n\r\n"
        );
        assert_eq!(world.raw(request.as_bytes()).await[0].status, status, "{headers}");
    }
}

#[tokio::test]
async fn topic_list_is_searched_and_paged() {
    let world = World::start().await;
    for name in ["Paid-1", "other", "paid-3", "paid-2"] {
        world.put(&format!("/admin/v2/persistent/public/default/{name}"), "").await;
    }
    let list = "/admin/v2/namespaces/public/default/topics";
    let page = world.get(&format!("{list}?search=P&offset=1&limit=1")).await;
    assert_eq!(page.json(), json!(["persistent://public/default/paid-2"]));
    assert_eq!(page.header("x-total-count"), Some("3"));
    assert_eq!(world.get(&format!("{list}?limit=-1")).await.status, 400);
}
