//! Additional routes and readiness checks.

use std::sync::Arc;

use axum::Router;
use axum::extract::Path;
use axum::routing::get;
use plerion_admin::{Extensions, Ready};
use plerion_auth::{Grants, Operation, Role};
use plerion_broker::Authorizer;

use crate::world::World;

/// Allows everything except managing the cluster.
pub(crate) struct NoSuperuser;

impl Authorizer for NoSuperuser {
    fn allows(&self, _: &Role, operation: &Operation<'_>, _: &Grants<'_>) -> bool {
        !matches!(operation, Operation::ManageCluster)
    }
}

fn echo() -> Extensions {
    let router = Router::new().route("/{word}", get(|Path(word): Path<String>| async { word }));
    Extensions::default().routes("/admin/v2/echo", router)
}

#[tokio::test]
async fn additional_routes_require_a_superuser() {
    let allowed = World::start().await.extended(echo());
    assert_eq!(allowed.get("/admin/v2/echo/hello").await.text(), "hello");
    assert_eq!(allowed.get("/admin/v2/echo/hello/again").await.status, 404);

    let denied = World::with(&[], Arc::new(NoSuperuser)).await.extended(echo());
    assert_eq!(denied.get("/admin/v2/echo/hello").await.status, 401);
}

#[tokio::test]
async fn failing_readiness_check_fails_every_probe() {
    let healthy = Ready::default();
    let state = healthy.clone();
    let check = move || if state.get() { Ok(()) } else { Err("database is down".to_owned()) };
    let world = World::start().await.extended(Extensions::default().readiness(check));
    for probe in ["/status.html", "/status.json", "/admin/v2/brokers/ready"] {
        healthy.set(true);
        assert_eq!(world.get(probe).await.status, 200);
        healthy.set(false);
        let response = world.get(probe).await;
        assert_eq!(response.status, 503);
        assert!(response.text().contains("database is down"), "{probe}: {}", response.text());
    }
}
