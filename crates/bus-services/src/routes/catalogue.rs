//! Routes of the service catalogue.

use axum::Json;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};

use super::api::{Api, ApiError, ApiResult, ApiState, Checked};
use crate::catalogue::ServiceView;

pub(super) async fn services(api: ApiState) -> Json<Vec<ServiceView>> {
    Json(api.catalogue.lock().services())
}

pub(super) async fn service(api: ApiState, Checked(id): Checked<Path<String>>) -> ApiResult<Json<ServiceView>> {
    api.catalogue.lock().service(&id).map(Json).ok_or_else(|| ApiError::not_found("service", &id))
}

pub(super) async fn pin(api: ApiState, Checked(id): Checked<Path<String>>) -> ApiResult<StatusCode> {
    set_pinned(&api, &id, true)
}

pub(super) async fn unpin(api: ApiState, Checked(id): Checked<Path<String>>) -> ApiResult<StatusCode> {
    set_pinned(&api, &id, false)
}

pub(super) async fn performance(api: ApiState) -> Response {
    Json(api.catalogue.lock().performance()).into_response()
}

fn set_pinned(api: &Api, id: &str, is_pinned: bool) -> ApiResult<StatusCode> {
    let is_known = api.catalogue.lock().set_pinned(id, is_pinned);
    if is_known { Ok(StatusCode::NO_CONTENT) } else { Err(ApiError::not_found("service", id)) }
}
