//! `wingbeat serve --api-key`: serves the HTTP API beside the chat.

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::any;
use clap::Args;
use serde_json::json;
use wingbeat::{ApiOptions, Endpoint};

use crate::secret::Secret;

/// The keys of the HTTP API.
#[derive(Args, Debug, Default)]
pub(crate) struct Api {
    /// Serves an HTTP API at /api, with which programs that have this key broadcast; at least 16 characters; several
    /// keys with commas between them
    #[arg(long, value_name = "KEY", env = "WINGBEAT_API_KEY", hide_env_values = true, value_delimiter = ',')]
    api_key: Vec<Secret>,
}

impl Api {
    /// Mounts the API, if there is a key. No other route of `app` is under `/api`, so other paths there get an error
    /// of the API's form.
    pub(crate) fn mount(self, endpoint: Endpoint, app: Router) -> (Endpoint, Router) {
        let keys = self.api_key.iter().map(|Secret(key)| key.trim());
        if keys.clone().all(str::is_empty) {
            return (endpoint, app);
        }
        let not_found = async || {
            let message = "path: expected /api/broadcast, /api/batch, /api/disconnect, /api/kick or /api/presence";
            let body = json!({ "error": "not_found", "field": "path", "message": message });
            (StatusCode::NOT_FOUND, [(CONTENT_TYPE, "application/json")], body.to_string())
        };
        let options = keys.fold(ApiOptions::new(), ApiOptions::with_key);
        (endpoint.with_api(options), app.nest_service("/api", any(not_found)))
    }
}
