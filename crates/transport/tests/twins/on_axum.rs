//! All that the programs need on axum: the imports, the setup, and the line of the handler.

#[path = "programs.rs"]
mod programs;

use axum::Router;
use axum::extract::ws::{WebSocket, WebSocketUpgrade};
use axum::response::Response;

use super::app::App;
use crate::support::TestServer;

pub(super) fn set_up(app: App) -> (Router, Option<TestServer>) {
    (programs::router(app), None)
}

fn on_upgrade<F>(upgrade: WebSocketUpgrade, callback: impl FnOnce(WebSocket) -> F + Send + 'static) -> Response
where
    F: Future<Output = ()> + Send + 'static,
{
    upgrade.on_upgrade(callback)
}
