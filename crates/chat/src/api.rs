//! The HTTP API, with which other programs broadcast to the chat.

use axum::http::StatusCode;
use axum::routing::any;
use axum::{Json, Router};
use wingbeat::ApiOptions;
use wingbeat::prelude::*;

/// Mounts the HTTP API at `/api`, unless all `keys` are empty. An unknown path under `/api` gets a 404 in the API's
/// JSON format, because `app` has no routes of its own there.
pub(crate) fn mount(keys: &[&str], endpoint: Endpoint, app: Router) -> (Endpoint, Router) {
    if keys.iter().all(|key| key.trim().is_empty()) {
        return (endpoint, app);
    }
    let not_found = async || {
        let message = "path: expected /api/broadcast, /api/batch, /api/disconnect, /api/kick or /api/presence";
        (StatusCode::NOT_FOUND, Json(json!({ "error": "not_found", "field": "path", "message": message })))
    };
    let options = keys.iter().fold(ApiOptions::new(), ApiOptions::with_key);
    (endpoint.with_api(options), app.nest_service("/api", any(not_found)))
}
