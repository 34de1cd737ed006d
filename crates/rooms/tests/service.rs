//! How an endpoint with rooms and an adapter ends inside an axum application: at a signal, or because nothing can reach
//! it any more.

#![cfg(unix)]

#[path = "../../channels/tests/support/faulty_adapter/mod.rs"]
mod faulty_adapter;

use std::any::Any;
use std::future::pending;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Handle, Runtime};
use tokio::task::JoinHandle;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, Outcome, Params, Payload, RawEvent,
    Refusal, Routes, Running, Socket, Topic, not_found,
};
use wingbeat_rooms::{Member, Room, RoomContext, RoomError, RoomOptions, WithRoom};
use wingbeat_testkit::{PATIENCE, Peer, block_on, eventually};
use wingbeat_transport::workers::Workers;
use wingbeat_transport::{CloseCode, Drain, Server, WebSocketUpgrade};

use crate::faulty_adapter::{Call, FaultyAdapter};

/// Only one test at a time may wait for a signal.
static SIGNALS: Mutex<()> = Mutex::new(());

/// The events of a test, in order.
#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<String>>>);

impl Events {
    fn record(&self, event: &str) {
        self.0.lock().push(event.to_owned());
    }

    fn last(&self, event: &str) -> Option<usize> {
        self.0.lock().iter().rposition(|recorded| recorded == event)
    }

    #[track_caller]
    fn wait_for(&self, event: &str) -> usize {
        eventually(event, || self.last(event))
    }

    /// Never finishes. Records `NAME begins` now, and `NAME ends` when it is dropped.
    fn hang(&self, name: &'static str) -> impl Future<Output = ()> + use<> {
        self.record(&format!("{name} begins"));
        let end = EndGuard(self.clone(), name);
        async move {
            let _end = end;
            pending::<()>().await;
        }
    }
}

struct EndGuard(Events, &'static str);

impl Drop for EndGuard {
    fn drop(&mut self) {
        self.0.record(&format!("{} ends", self.1));
    }
}

fn recording_adapter(events: Events) -> FaultyAdapter {
    let adapter = FaultyAdapter::new(Hub::new().node("one"));
    adapter.watch(move |call| match call {
        Call::Send(_) => {}
        Call::Flush => events.record("flush"),
        Call::Shutdown => events.record("adapter ends"),
    });
    adapter
}

struct User;

impl Socket for User {
    type State = Events;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Hanging>("hang");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Events>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Hanging;

impl Channel for Hanging {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.track("ada", json!({})).unwrap();
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, cx: &mut Context<Self>) -> Outcome {
        tokio::spawn(cx.state().hang("spawned task"));
        cx.endpoint().spawn(cx.state().hang("guarded task"));
        let endpoint = cx.endpoint().clone();
        cx.endpoint().spawn(async move { drop(wingbeat_rooms::call::<Board>(&endpoint, "board", true).await) });
        cx.state().hang("callback").await;
        Outcome::NoReply
    }
}

struct Board;

impl Room for Board {
    type State = Events;
    /// Whether the call hangs.
    type In = bool;

    async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        Ok(Self)
    }

    fn snapshot(&self, _: &Member) -> impl Serialize {}

    async fn handle_call(&mut self, hangs: bool, _: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        if hangs {
            let task = cx.state().hang("room task");
            cx.spawn(|_| task);
            cx.state().hang("room").await;
        }
        Outcome::NoReply
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        cx.state().record("save");
        Ok(())
    }
}

fn endpoint(events: &Events) -> Endpoint<Events> {
    Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2))
        .with_state(events.clone())
        .with_adapter(recording_adapter(events.clone()))
        .with_api(wingbeat_channels::ApiOptions::new().with_key("4f1c9a7be02d48c6a35b9e17d08f62ca"))
        .with_room::<Board>("board", RoomOptions::new())
        .socket::<User>("/socket")
}

fn serve(runtime: &Runtime, app: Router) -> SocketAddr {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let address = listener.local_addr().unwrap();
    runtime.spawn(axum::serve(listener, app).into_future());
    address
}

fn join(address: SocketAddr) -> Peer {
    let mut client = Peer::open(address, "/socket/websocket?vsn=2.0.0");
    client.send_text(r#"["1","1","hang","phx_join",{}]"#);
    assert!(client.recv_text().contains(r#""status":"ok""#));
    client
}

/// Also waits until each worker has had a turn.
fn runtimes_of(workers: &Workers) -> Vec<Handle> {
    let (sender, runtimes) = mpsc::channel();
    workers.run_everywhere(move |_| sender.send(Handle::current()).unwrap()).unwrap();
    runtimes.iter().collect()
}

fn send_signal() {
    assert!(Command::new("kill").args(["-TERM", &std::process::id().to_string()]).status().unwrap().success());
}

fn begin_drain_by_signal(runtime: &Runtime, running: Running, within: Duration) -> JoinHandle<()> {
    let _entered = runtime.enter();
    let drained = runtime.spawn(running.drain_at_signal(Drain::default().with_within(within)).unwrap());
    send_signal();
    drained
}

#[test]
fn after_a_signal_only_the_tasks_of_the_application_are_left_at_the_last_broadcasts() {
    const OURS: [&str; 5] = ["callback", "guarded task", "room", "room task", "loop"];
    let _alone = SIGNALS.lock();
    let events = Events::default();
    let runtime = Runtime::new().unwrap();
    let (mounted, running) = endpoint(&events).into_service().unwrap();
    let runtimes = runtimes_of(running.workers());
    let recorded = events.clone();
    let handler = async move |upgrade: WebSocketUpgrade| upgrade.on_upgrade(move |_| recorded.hang("loop"));
    let address = serve(&runtime, mounted.attach(mounted.router().route("/loop", any(handler))));
    let _peer = Peer::open(address, "/loop");
    let mut client = join(address);
    client.send_text(r#"["1","2","hang","now",{}]"#);
    for name in OURS {
        events.wait_for(&format!("{name} begins"));
    }

    block_on(begin_drain_by_signal(&runtime, running, Duration::ZERO)).unwrap();
    for name in OURS {
        let end = events.wait_for(&format!("{name} ends"));
        eventually(&format!("a flush follows the end of the {name}"), || events.last("flush") > Some(end));
    }
    let tasks = || runtimes.iter().map(|runtime| runtime.metrics().num_alive_tasks()).sum::<usize>();
    eventually("one task is left", || tasks() == 1);
    assert_eq!(events.last("spawned task ends"), None);
    drop(runtime);
    events.wait_for("spawned task ends");
}

#[test]
fn after_a_signal_sockets_and_tasks_work_until_the_runtime_of_the_application_ends() {
    let services: [fn() -> Running; 2] = [
        || Server::default().into_service().unwrap().1,
        || endpoint(&Events::default()).attach(Router::<()>::new()).unwrap().1,
    ];
    let _alone = SIGNALS.lock();
    for start in services {
        let events = Events::default();
        let runtime = Runtime::new().unwrap();
        let running = runtime.block_on(async { start() });
        let worker = runtimes_of(running.workers()).remove(0);
        let open = worker.spawn(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let pooled = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (mut database, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let query = database.read_u8().await.unwrap();
                database.write_u8(query + 1).await.unwrap();
            });
            pooled
        });
        let mut pooled = block_on(open).unwrap();
        worker.spawn(events.hang("spawned task"));

        let for_signals = Runtime::new().unwrap();
        block_on(begin_drain_by_signal(&for_signals, running, PATIENCE)).unwrap();
        drop(for_signals);
        block_on(pooled.write_u8(1)).unwrap();
        assert_eq!(block_on(pooled.read_u8()).unwrap(), 2);

        let recorded = events.clone();
        worker.spawn_blocking(move || {
            recorded.record("blocking task begins");
            recorded.wait_for("spawned task ends");
            recorded.record("blocking task ends");
        });
        events.wait_for("blocking task begins");
        drop(runtime);
        assert!(events.last("blocking task ends").is_some());
    }
}

#[test]
fn a_second_signal_ends_the_tasks_of_the_application() {
    let _alone = SIGNALS.lock();
    let events = Events::default();
    let runtime = Runtime::new().unwrap();
    let (mounted, running) = endpoint(&events).into_service().unwrap();
    let workers = mounted.workers();
    runtimes_of(workers)[0].spawn(events.hang("spawned task"));
    let _unfinished = workers.task_guard(workers.ids().next().unwrap());
    let drained = begin_drain_by_signal(&runtime, running, 10 * PATIENCE);
    block_on(workers.closed());
    send_signal();
    block_on(drained).unwrap();
    events.wait_for("spawned task ends");
}

#[test]
fn if_wingbeat_listens_a_signal_ends_the_tasks_of_the_application() {
    let _alone = SIGNALS.lock();
    let events = Events::default();
    let runtime = Runtime::new().unwrap();
    let running = endpoint(&events).start(not_found()).unwrap();
    runtimes_of(running.workers())[0].spawn(events.hang("spawned task"));
    block_on(begin_drain_by_signal(&runtime, running, PATIENCE)).unwrap();
    assert!(events.last("spawned task ends").is_some());
}

#[test]
fn a_shutdown_ends_the_tasks_of_the_application() {
    let events = Events::default();
    let (_mounted, running) = endpoint(&events).into_service().unwrap();
    runtimes_of(running.workers())[0].spawn(events.hang("spawned task"));
    block_on(running.shutdown(CloseCode::GOING_AWAY, "", PATIENCE));
    assert!(events.last("spawned task ends").is_some());
}

#[test]
fn after_its_last_handle_an_endpoint_saves_its_rooms_and_ends_its_adapter() {
    type Keep = fn(EndpointHandle, Router) -> Box<dyn Any>;
    let handles: [Keep; 4] = [
        |handle, _| Box::new(handle),
        |handle, _| Box::new(handle.subscribe("news")),
        |handle, _| Box::new(handle.workers().cloned()),
        |_, router| Box::new(router),
    ];
    for keep in handles {
        let events = Events::default();
        let endpoint = endpoint(&events);
        let handle = endpoint.handle();
        let (router, _) = endpoint.attach(Router::new()).unwrap();
        let workers = handle.workers().unwrap().without_hold();
        block_on(wingbeat_rooms::call::<Board>(&handle, "board", false)).unwrap();
        let kept = keep(handle, router);
        // A drain begins two turns after its cause.
        for _ in 0..4 {
            runtimes_of(&workers);
        }
        assert_eq!(workers.time_left(), None, "a drain has begun");

        drop(kept);
        events.wait_for("adapter ends");
        assert!(events.wait_for("save") < events.wait_for("flush"));
        eventually("the state is dropped", || Arc::strong_count(&events.0) == 1);
    }
}

#[test]
fn after_its_last_client_an_endpoint_saves_its_rooms_while_the_application_runs_on() {
    let events = Events::default();
    let runtime = Runtime::new().unwrap();
    let endpoint = endpoint(&events);
    let handle = endpoint.handle();
    let (router, _) = runtime.block_on(async { endpoint.attach(Router::new()) }).unwrap();
    let workers = handle.workers().unwrap().without_hold();
    runtimes_of(&workers)[0].spawn(events.hang("spawned task"));
    block_on(wingbeat_rooms::call::<Board>(&handle, "board", false)).unwrap();
    drop(handle);
    let client = join(serve(&Runtime::new().unwrap(), router));
    for _ in 0..4 {
        runtimes_of(&workers);
    }
    assert_eq!(workers.time_left(), None, "a drain has begun");

    drop(client);
    events.wait_for("adapter ends");
    assert!(events.wait_for("save") < events.wait_for("flush"));
    assert_eq!(events.last("spawned task ends"), None);
    drop(runtime);
    assert!(events.last("spawned task ends").is_some());
}

#[test]
fn the_end_of_the_application_saves_the_rooms_although_a_client_is_connected() {
    let events = Events::default();
    let runtime = Runtime::new().unwrap();
    let endpoint = endpoint(&events);
    let handle = endpoint.handle();
    let (router, _) = endpoint.attach(Router::new()).unwrap();
    block_on(wingbeat_rooms::call::<Board>(&handle, "board", false)).unwrap();
    let _client = join(serve(&runtime, router));
    drop(handle);
    drop(runtime);
    assert!(events.last("save").is_some());
    assert!(events.last("save") < events.last("flush"));
}

#[test]
fn the_end_of_the_application_drops_the_callbacks_and_tasks_that_hang() {
    const NAMES: [&str; 5] = ["callback", "guarded task", "room", "room task", "spawned task"];
    let events = Events::default();
    let runtime = Runtime::new().unwrap();
    let (router, _) = endpoint(&events).attach(Router::new()).unwrap();
    let mut client = join(serve(&runtime, router));
    client.send_text(r#"["1","2","hang","now",{}]"#);
    for name in NAMES {
        events.wait_for(&format!("{name} begins"));
    }
    drop(runtime);
    for name in NAMES {
        assert!(events.last(&format!("{name} ends")).is_some(), "{name}");
    }
}

#[test]
fn a_handle_that_outlives_the_application_still_reaches_clients_and_rooms() {
    let endpoint = endpoint(&Events::default());
    let handle = endpoint.handle();
    let runtime = Runtime::new().unwrap();
    let (router, _) = runtime.block_on(async { endpoint.attach(Router::new()) }).unwrap();
    let mut client = join(serve(&runtime, router));
    drop(runtime);
    handle.broadcast("hang", "news", json!({})).unwrap();
    while !client.recv_text().contains("news") {}
    block_on(wingbeat_rooms::call::<Board>(&handle, "board", false)).unwrap();
}
