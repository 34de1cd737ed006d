//! The hooks for the `wingbeat` program, which handles signals by itself. Applications must not use them: they may
//! change in any release.

use axum::Router;
use wingbeat::Running;
use wingbeat::prelude::*;

use crate::{api, server};

/// Serves `endpoint` with the page, the login and the probes, and with the HTTP API if one of `api_keys` is not empty.
/// Unlike a [`Server`](crate::Server), it catches no signals.
///
/// # Errors
/// The secret or a key is invalid, or the server cannot listen.
pub fn start(endpoint: Endpoint, api_keys: &[&str]) -> Result<Running, Error> {
    server::start_chat(endpoint, api::with_keys(api_keys))
}

/// As [`start`], without the page and the login. Only the probes and the chat's HTTP API remain.
///
/// # Errors
/// As [`start`].
pub fn start_without_page(endpoint: Endpoint, api_keys: &[&str]) -> Result<Running, Error> {
    server::start_app(Router::new(), endpoint, api::with_keys(api_keys))
}
