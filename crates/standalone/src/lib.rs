//! The server behind `wingbeat serve`, for backends in any language. The backend signs a token that contains a client's
//! permissions, so connecting and joining never wait for the backend.
//!
//! To embed the server, add [`Options`] to your command line, use them to [configure](Options::configure) an endpoint
//! and [mount](Options::mount) the socket, and then start the endpoint with the [`router`].

#![cfg_attr(docsrs, feature(doc_cfg))]

mod claims;
mod client;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod gate;
mod member;
mod options;
mod outgoing;
mod presence;
mod rules;
mod webhook;

use axum::http::{StatusCode, Uri};
use axum::{Json, Router};
use serde_json::json;

pub use options::Options;

/// Items for Wingbeat's other crates. They may change in any release.
#[doc(hidden)]
pub mod hooks {
    pub use crate::options::base64_secrets::base64_secrets;
    pub use crate::options::{CheckedOptions, check};
}

/// How many characters of an unknown path the 404 shows.
const MAX_SHOWN_CHARS: usize = 100;

/// Returns a router for the requests that the endpoint doesn't serve.
///
/// The router returns 404 for every request. The response lists the valid paths and shows the path that was requested.
pub fn router() -> Router {
    Router::new().fallback(async |uri: Uri| {
        // The query is left out, because it may hold a token.
        let message = unknown_path_message(uri.path());
        (StatusCode::NOT_FOUND, Json(json!({ "error": "not_found", "field": "path", "message": message })))
    })
}

fn unknown_path_message(path: &str) -> String {
    let mut shown: String = path.chars().take(MAX_SHOWN_CHARS).collect();
    if shown.len() < path.len() {
        shown.push_str("...");
    }
    format!(
        "path: expected /socket/websocket, /socket/longpoll, /socket/sse, /wingbeat.js, /ready, /live, or /api/ and \
         one of broadcast, batch, disconnect, revoke, kick, presence, online, topic, user and answers; found {shown}. \
         A proxy must strip its prefix from the path. The API needs WINGBEAT_API_KEY, and with --api-listen it is \
         served only at that address"
    )
}
