//! The twin on axum's own WebSockets.

#[path = "program.rs"]
mod program;

use std::time::Duration;

use axum::Router;
use axum::extract::Path;
use axum::extract::ws::{WebSocket, WebSocketUpgrade};
use axum::routing::any;
use tokio::runtime::Builder;

use crate::plan::Plan;
use crate::run::{Outcome, Run};

pub(crate) fn run(plan: Plan) -> Outcome {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().expect("a runtime");
    let unfinished = runtime.block_on(async {
        let run = Run::new(plan);
        let sessions = run.sessions.clone();
        let members = program::Members::default();
        let handler = async move |upgrade: WebSocketUpgrade, Path(index): Path<usize>| {
            let session = sessions[index].clone();
            upgrade.on_upgrade(|socket| program::callback(socket, session, members))
        };
        let stop = run.stop_time();
        run.serve(Router::new().route("/{index}", any(handler)), stop, Duration::ZERO).await
    });
    drop(runtime);
    unfinished.finish()
}
