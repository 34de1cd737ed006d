//! All that the programs need on Wingbeat: the imports, the setup, and the line of the handler.

#[allow(clippy::duplicate_mod, reason = "the twins must have the same source")]
#[path = "programs.rs"]
mod programs;

use axum::Router;
use axum::response::Response;
use wingbeat_transport::{AxumSocket as WebSocket, Server, WebSocketUpgrade};

use super::app::App;
use crate::support::{TestServer, config};

pub(super) fn set_up(app: App) -> (Router, Option<TestServer>) {
    let (mounted, running) = Server::new(config()).into_service().expect("workers");
    (mounted.attach(programs::router(app)), Some(TestServer::of(running)))
}

fn on_upgrade<F>(upgrade: WebSocketUpgrade, callback: impl FnOnce(WebSocket) -> F + Send + 'static) -> Response
where
    F: Future<Output = ()> + Send + 'static,
{
    upgrade.on_upgrade_axum(callback)
}
