//! The twin on Wingbeat, set up as the manual says. axum and the clients run on the thread of the only worker, so that
//! all share its clock.

#[allow(clippy::duplicate_mod, reason = "the twins must have the same source")]
#[path = "program.rs"]
mod program;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, Request};
use axum::routing::any;
use futures_util::FutureExt;
use parking_lot::Mutex;
use rustix::process::{Signal, getpid, kill_process};
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tower_service::Service;
use wingbeat_transport::observer::{Exchange, Observer};
use wingbeat_transport::workers::{ConnectionId, Turn};
use wingbeat_transport::{AxumSocket as WebSocket, Closed, Config, Drain, Running, Server, WebSocketUpgrade};

use crate::plan::{CROWD_MEMORY_BYTES, End, Plan};
use crate::run::{Outcome, Run, Stop, Unfinished};
use crate::session::Session;
use crate::{PAGE, seconds};

/// How much longer than its twin a program that does not stop may take for the same work.
const EXTRA_TIME: Duration = seconds(20);

/// A signal reaches all servers of the process, so only one at a time may wait for it.
static SIGNAL: Mutex<()> = Mutex::new(());

/// The drain of the manual's setup.
pub(crate) fn manual_drain() -> Drain {
    let setup = PAGE.split("```").find(|part| part.contains("drain_at_signal(")).expect("an example");
    let Some((_, time)) = setup.split_once("with_within(Duration::from_secs(") else { return Drain::default() };
    let (count, _) = time.split_once(')').expect("a call");
    Drain::default().with_within(seconds(count.parse().expect("a number")))
}

pub(crate) fn run(plan: Plan) -> Outcome {
    let _signal = matches!(plan.end, End::Signal(_)).then(|| SIGNAL.lock());
    let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
    let unfinished = runtime.block_on(async {
        let mut config = Config::default().with_threads(1);
        if plan.clients.count > 1 {
            config = config.with_memory_bytes(CROWD_MEMORY_BYTES);
        }
        let limits = Arc::new(LimitRecorder::default());
        let mut server = Server::new(config);
        if plan.is_observed {
            server = server.with_observer(limits.clone());
        }
        let (mounted, running) = server.into_service().expect("a worker");
        let recorder = limits.clone();
        let members = program::Members::default();
        let handler = async move |upgrade: WebSocketUpgrade, Path(index): Path<usize>| {
            let session = recorder.sessions.get().expect("the run has begun")[index].clone();
            upgrade.on_upgrade_axum(|socket| program::callback(socket, session, members))
        };
        // The router belongs to this runtime, as in an application. On the worker, it would keep the worker running.
        let router = Arc::new(mounted.attach(Router::new().route("/{index}", any(handler))));
        let lent_router = Arc::downgrade(&router);

        let workers = running.workers().clone();
        let (finished, result) = oneshot::channel();
        let start = move |_: &mut Turn| {
            tokio::time::pause();
            tokio::spawn(async move { finished.send(serve(plan, lent_router, running, &limits).await) });
        };
        workers.run(workers.ids().next().expect("one worker"), start).expect("it runs");
        result.await.expect("the run finishes")
    });
    drop(runtime);
    unfinished.finish()
}

async fn serve(plan: Plan, router: Weak<Router>, running: Running, limits: &LimitRecorder) -> Unfinished {
    let run = Run::new(plan);
    limits.sessions.get_or_init(|| run.sessions.clone());
    let forward = async move |request: Request| {
        let mut router = Router::clone(&router.upgrade().expect("the application runs"));
        router.call(request).await
    };
    let stop: Stop = match plan.end {
        End::Signal(_) => {
            tokio::spawn(send_signal(run.stop_time()));
            running.drain_at_signal(manual_drain()).expect("a handler for signals").boxed()
        }
        End::OwnFuture(_) | End::OwnShutdown(_) => running.drain_at(run.stop_time(), manual_drain()).boxed(),
        End::Never | End::Return(_) => run.stop_time(),
    };
    run.serve(Router::new().fallback(forward), stop, EXTRA_TIME).await
}

/// Sends SIGTERM to this process, and holds the clock until the signal has arrived.
async fn send_signal(time: Stop) {
    time.await;
    let mut signals = signal(SignalKind::terminate()).expect("a handler for signals");
    kill_process(getpid(), Signal::TERM).expect("this process");
    while signals.recv().now_or_never().is_none() {
        tokio::task::yield_now().await;
    }
}

/// Records the limit of each `Closed` in the session of its connection.
#[derive(Default)]
struct LimitRecorder {
    sessions: OnceLock<Arc<[Session]>>,
    indices: Mutex<HashMap<ConnectionId, usize>>,
}

impl Observer for LimitRecorder {
    fn handle_open(&self, exchange: &Exchange<'_>) {
        let (_, index) = exchange.request.expect("a request").target.rsplit_once('/').expect("a path");
        self.indices.lock().insert(exchange.connection.expect("an id"), index.parse().expect("a number"));
    }

    fn handle_close(&self, connection: ConnectionId, closed: &Closed) {
        let sessions = self.sessions.get().expect("the run has begun");
        sessions[self.indices.lock()[&connection]].record.lock().limit = closed.limit();
    }
}
