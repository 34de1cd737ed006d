//! What keeps the workers of `into_service`: handles, connections, and the application's runtime.

use std::any::Any;
use std::future::pending;
use std::net::SocketAddr;
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use futures_util::future::poll_immediate;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use wingbeat_testkit::{PATIENCE, Peer, block_on, eventually};
use wingbeat_transport::service::Mounted;
use wingbeat_transport::workers::Workers;
use wingbeat_transport::{Drain, Message, Running, Server, WebSocket, WebSocketUpgrade, not_found};

use crate::support::{config, options};

async fn echo(mut socket: WebSocket) {
    while let Some(message) = socket.recv().await {
        let _ = socket.send(message.as_message()).await;
    }
}

fn service() -> (Mounted, Running) {
    Server::new(config().with_threads(2)).socket("/mount", options(), echo).into_service().expect("workers")
}

fn application() -> Router {
    Router::new().route("/", any(async |upgrade: WebSocketUpgrade| upgrade.on_upgrade(echo)))
}

async fn serve(app: Router) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(axum::serve(listener, app).into_future());
    address
}

/// Watches workers without keeping them running.
struct WorkerWatch {
    workers: Workers,
    /// An endless task on each worker's runtime has the value.
    runtimes: Weak<()>,
}

impl WorkerWatch {
    fn of(running: &Running) -> Self {
        let alive = Arc::new(());
        let runtimes = Arc::downgrade(&alive);
        let start = move |_: &mut _| {
            let alive = alive.clone();
            tokio::spawn(async move {
                let _alive = alive;
                pending::<()>().await;
            });
        };
        running.workers().run_everywhere(start).expect("workers");
        Self { workers: running.workers().without_hold(), runtimes }
    }

    /// A drain begins two turns after its cause, so this gives each worker more turns than that.
    #[track_caller]
    fn expect_serving(&self) {
        for _ in 0..4 {
            let (sender, turns) = mpsc::channel();
            self.workers.run_everywhere(move |_| _ = sender.send(())).expect("the workers run");
            assert_eq!(turns.iter().count(), self.workers.len());
        }
        assert_eq!(self.workers.time_left(), None, "a drain has begun");
    }

    #[track_caller]
    fn expect_end(&self) {
        eventually("the runtimes end", || self.runtimes.strong_count() == 0);
    }
}

#[test]
fn each_handle_alone_keeps_the_workers_until_it_is_dropped() {
    type Keep = fn(Mounted, Running) -> Box<dyn Any>;
    let handles: [Keep; 6] = [
        |_, running| Box::new(running),
        |_, running| Box::new(running.workers().clone()),
        |mounted, _| Box::new(mounted),
        |mounted, _| Box::new(mounted.workers().clone()),
        |mounted, _| Box::new(mounted.router::<()>()),
        |mounted, _| Box::new(mounted.attach(application())),
    ];
    for keep in handles {
        let (mounted, running) = service();
        let watch = WorkerWatch::of(&running);
        let handle = keep(mounted, running);
        watch.expect_serving();
        drop(handle);
        watch.expect_end();
    }
}

#[test]
fn the_last_connection_keeps_all_workers_while_the_application_runs() {
    let runtime = Runtime::new().expect("a runtime");
    let (mounted, running) = runtime.block_on(async { service() });
    let watch = WorkerWatch::of(&running);
    drop(running);
    let talk = |peer: &mut Peer| {
        peer.send_text("hello");
        assert_eq!(peer.recv_text(), "hello");
    };
    let peers = block_on(async move {
        let address = serve(mounted.attach(application()).merge(mounted.router())).await;
        let open = move |path| {
            let mut peer = Peer::open(address, path);
            talk(&mut peer);
            peer
        };
        spawn_blocking(move || ["/", "/mount"].map(open)).await.expect("two WebSockets")
    });
    for mut peer in peers {
        watch.expect_serving();
        talk(&mut peer);
    }
    block_on(watch.workers.closed());
    assert_eq!(watch.runtimes.strong_count(), 2, "the application may still use the tasks");
    drop(runtime);
    assert_eq!(watch.runtimes.strong_count(), 0);
}

#[test]
fn the_end_waits_for_guarded_tasks() {
    let (_, running) = service();
    let watch = WorkerWatch::of(&running);
    let (sender, finished) = mpsc::channel();
    let workers = watch.workers.clone();
    let worker = workers.ids().next().expect("a worker");
    let guard = workers.task_guard(worker);
    let task = async move {
        workers.closed().await;
        tokio::time::sleep(Duration::from_millis(50)).await;
        sender.send(()).expect("the test waits");
    };
    running.workers().run(worker, |_| guard.spawn(task)).expect("a worker");
    drop(running);
    assert_eq!(finished.recv_timeout(PATIENCE), Ok(()));
    watch.expect_end();
}

#[test]
fn a_service_that_outlives_its_runtimes_keeps_its_connections_and_takes_new_ones() {
    let creators: [fn() -> (Mounted, Running); 2] = [service, || block_on(async { service() })];
    for create in creators {
        let (mounted, running) = create();
        let watch = WorkerWatch::of(&running);
        drop(running);
        let mut peers = Vec::new();
        for _ in 0..3 {
            let runtime = Runtime::new().expect("a runtime");
            peers.push(Peer::open(runtime.block_on(serve(mounted.router())), "/mount"));
            for peer in &mut peers {
                peer.send_text("hello");
                assert_eq!(peer.recv_text(), "hello");
            }
        }
        watch.expect_serving();
        drop(mounted);
        watch.expect_end();
        for mut peer in peers {
            assert_eq!(peer.recv_close(), 1012);
        }
    }
}

#[test]
fn a_handle_does_not_keep_workers_that_have_drained() {
    let runtime = Runtime::new().expect("a runtime");
    let (_mounted, running) = service();
    let watch = WorkerWatch::of(&running);
    runtime.block_on(running.drain_at(async {}, Drain::default()));
    assert_eq!(watch.runtimes.strong_count(), 2);
    drop(runtime);
    assert_eq!(watch.runtimes.strong_count(), 0);
}

#[test]
fn a_drain_begins_with_its_trigger_and_goes_on_without_its_future() {
    let runtime = Runtime::new().expect("a runtime");
    let (mounted, running) = service();
    let watch = WorkerWatch::of(&running);
    let mut peer = Peer::open(runtime.block_on(serve(mounted.router())), "/mount");
    let (stop, stopped) = oneshot::channel::<()>();
    let drained = runtime.spawn(running.drain_at(async { _ = stopped.await }, Drain::default()));
    watch.expect_serving();
    drop(stop);
    peer.peek_frame();
    drained.abort();
    assert!(block_on(drained).is_err(), "the drain waits for the answer to its Close");
    peer.expect_close(1012);
    drop(peer);
    block_on(watch.workers.closed());
}

#[test]
fn no_drain_begins_if_its_future_is_dropped_before_the_trigger() {
    let (_mounted, running) = service();
    let watch = WorkerWatch::of(&running);
    assert_eq!(block_on(poll_immediate(running.drain_at(pending(), Drain::default()))), None);
    watch.expect_serving();
}

#[test]
fn a_paused_clock_advances_beside_a_service() {
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().expect("a runtime");
    let (mounted, running) = runtime.block_on(async { service() });
    let watch = WorkerWatch::of(&running);
    let sleep = async || tokio::time::sleep(Duration::from_hours(1)).await;
    let (sender, ended) = mpsc::channel();
    std::thread::spawn(move || {
        runtime.block_on(async move {
            sleep().await;
            running.drain_at(async {}, Drain::default()).await;
            sleep().await;
            drop(mounted);
            sleep().await;
        });
        drop(runtime);
        sender.send(())
    });
    assert_eq!(ended.recv_timeout(PATIENCE), Ok(()));
    watch.expect_end();
}

#[test]
fn the_application_can_still_use_its_only_blocking_thread() {
    let runtime = Builder::new_current_thread().enable_all().max_blocking_threads(1).build().expect("a runtime");
    runtime.block_on(async { service().1.drain_at(async {}, Drain::default()).await });
    assert_eq!(block_on(runtime.spawn_blocking(|| "saved")).expect("it runs"), "saved");
}

#[test]
fn a_drain_without_a_signal_ends_the_tasks_of_the_application() {
    let (_mounted, mut running) = service();
    let watch = WorkerWatch::of(&running);
    block_on(running.drain(Drain::default()));
    assert_eq!(watch.runtimes.strong_count(), 0);
}

#[test]
fn a_server_that_listens_needs_no_handle() {
    let watch = WorkerWatch::of(&Server::new(config().with_threads(1)).start(not_found()).expect("a loopback port"));
    watch.expect_serving();
}

#[tokio::test(start_paused = true)]
async fn a_loop_on_the_runtime_of_a_test_follows_its_paused_clock() {
    const HOUR: Duration = Duration::from_hours(1);
    let (opened, mut sockets) = tokio::sync::mpsc::unbounded_channel();
    let handler = async move |upgrade: WebSocketUpgrade| {
        let runtime = Handle::current();
        upgrade.on_upgrade(async move |socket| {
            let remind = async move {
                opened.send(()).expect("the test waits");
                tokio::time::sleep(HOUR).await;
                let _ = socket.send(Message::Text("an hour has passed")).await;
            };
            let _ = runtime.spawn(remind).await;
        })
    };
    let address = serve(service().0.attach(Router::new().route("/", any(handler)))).await;
    let (sender, mut text) = oneshot::channel();
    // This blocking task also keeps the clock from jumping.
    spawn_blocking(move || sender.send(Peer::open(address, "/").recv_text()));
    sockets.recv().await.expect("a socket");
    assert!(text.try_recv().is_err());
    tokio::time::advance(HOUR).await;
    assert_eq!(text.await.expect("a message"), "an hour has passed");
}
