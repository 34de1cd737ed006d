//! What both twins do around their server: the listener, the clients, the clock and the end.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::serve::ListenerExt;
use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use wingbeat_testkit::link::Link;

use crate::plan::{End, GOODBYE_TIME, Plan, StreamKind};
use crate::session::{Record, Session};
use crate::wrapping::Wrapping;
use crate::{client, seconds};

/// How long a program that does not stop is watched. That is longer than Wingbeat waits for a silent client.
pub(crate) const HORIZON: Duration = seconds(120);

/// When Docker kills a process after SIGTERM.
pub(crate) const KILL_TIME: Duration = seconds(10);

/// The future for `with_graceful_shutdown`.
pub(crate) type Stop = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The result of one twin.
pub(crate) struct Outcome {
    pub(crate) records: Vec<Record>,
    /// When `axum::serve` has returned.
    pub(crate) stopped_at: Option<Duration>,
}

/// A twin whose clients have connected, and have sent nothing yet.
pub(crate) struct Run {
    plan: Plan,
    listener: TcpListener,
    pub(crate) sessions: Arc<[Session]>,
}

/// The records of a twin whose runtime may still run. Destructors change them when it ends.
pub(crate) struct Unfinished {
    records: Vec<Arc<Mutex<Record>>>,
    stopped_at: Option<Duration>,
}

impl Run {
    /// Call this on a paused clock.
    pub(crate) fn new(plan: Plan) -> Self {
        // Fixed sizes keep the kernel from giving one twin larger buffers than the other.
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.set_send_buffer_size(128 << 10).expect("an option");
        socket.set_recv_buffer_size(64 << 10).expect("an option");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a loopback port");
        let listener = socket.listen(128).expect("it listens");
        let addr = listener.local_addr().expect("bound");
        let start = Instant::now();
        let token = watch::Sender::new(false);
        let session = |index| {
            let link = Link::connect(addr).expect("it listens");
            Session { plan, index, start, token: token.clone(), link, record: Arc::default() }
        };
        Self { plan, listener, sessions: (0..plan.clients.count).map(session).collect() }
    }

    /// A future that is ready when the plan stops the program.
    pub(crate) fn stop_time(&self) -> Stop {
        let session = self.sessions[0].clone();
        match self.plan.end {
            End::Never => std::future::pending().boxed(),
            End::Signal(at) | End::OwnFuture(at) | End::Return(at) => {
                async move { session.wait_until(at).await }.boxed()
            }
            End::OwnShutdown(at) => async move {
                session.wait_until(at).await;
                session.token.send_replace(true);
                let _ = timeout(GOODBYE_TIME, session.token.closed()).await;
                session.link.activity.notify_one();
            }
            .boxed(),
        }
    }

    /// Serves `router`, and runs the clients. After a drain has begun, the runtime goes on until Docker would kill
    /// it, so axum's callbacks have as much time as Wingbeat's.
    pub(crate) async fn serve(self, router: Router, stop: Stop, extra_time: Duration) -> Unfinished {
        let Self { plan, listener, sessions } = self;
        // Dropping the set stops the tasks. A link would otherwise keep the paused clock running for ever.
        let mut tasks = JoinSet::new();
        for (index, session) in sessions.iter().enumerate() {
            let link = session.link.clone();
            tasks.spawn(async move { link.hold_clock().await });
            tasks.spawn(client::run(session.clone(), index));
        }
        let serving = if plan.stream == StreamKind::StaysWithAxum {
            axum::serve(Wrapping(listener), router).with_graceful_shutdown(stop).into_future().boxed()
        } else {
            let listener = listener.tap_io(|stream| stream.set_nodelay(true).expect("an option"));
            axum::serve(listener, router).with_graceful_shutdown(stop).into_future().boxed()
        };
        let clock = sessions[0].clone();
        let serving = tokio::spawn(serving.map(move |_| clock.now()));
        let until = match plan.end {
            End::Never => HORIZON + extra_time,
            End::Signal(at) | End::OwnFuture(at) => at + KILL_TIME,
            End::OwnShutdown(at) => at + GOODBYE_TIME + KILL_TIME,
            End::Return(at) => at,
        };
        sessions[0].wait_until(until).await;
        let records = sessions.iter().map(|session| session.record.clone()).collect();
        Unfinished { records, stopped_at: serving.now_or_never().and_then(Result::ok) }
    }
}

impl Unfinished {
    /// Call this when the application's runtime has ended, which is when the process would exit.
    pub(crate) fn finish(self) -> Outcome {
        Outcome {
            records: self.records.iter().map(|record| record.lock().clone()).collect(),
            stopped_at: self.stopped_at,
        }
    }
}
