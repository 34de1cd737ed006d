//! The HTTP API, with which other programs broadcast to the chat.

use axum::http::StatusCode;
use axum::routing::any;
use axum::{Json, Router};
use wingbeat::ApiOptions;
use wingbeat::prelude::*;

/// The options with these keys; `None` if all are empty.
pub(crate) fn with_keys(keys: &[&str]) -> Option<ApiOptions> {
    if keys.iter().all(|key| key.trim().is_empty()) {
        return None;
    }
    Some(keys.iter().fold(ApiOptions::new(), ApiOptions::with_key))
}

/// The options with the keys of the environment; `None` if it has none.
pub(crate) fn from_env() -> Option<ApiOptions> {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    (is_set("WINGBEAT_API_KEY") || is_set("WINGBEAT_API_KEY_FILE")).then(ApiOptions::from_env)
}

/// Mounts the HTTP API at `/api`, if there are `options`. An unknown path under `/api` gets a 404 in the API's JSON
/// format, because `app` has no routes of its own there.
pub(crate) fn mount(options: Option<ApiOptions>, endpoint: Endpoint, app: Router) -> (Endpoint, Router) {
    let Some(options) = options else { return (endpoint, app) };
    let not_found = async || {
        let message = "path: expected /api/broadcast, /api/batch, /api/disconnect, /api/kick or /api/presence";
        (StatusCode::NOT_FOUND, Json(json!({ "error": "not_found", "field": "path", "message": message })))
    };
    (endpoint.with_api(options), app.nest_service("/api", any(not_found)))
}
