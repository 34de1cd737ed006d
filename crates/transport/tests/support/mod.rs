//! A server on a loopback port, with handlers that report their events to the test.

#![allow(dead_code, reason = "each file of tests uses a part of it")]

pub(crate) mod clock;
pub(crate) mod log;
pub(crate) mod wire;

use std::net::SocketAddr;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::FutureExt;
use wingbeat_testkit::{PATIENCE, Peer, block_on, eventually};
use wingbeat_transport::{
    CheckOrigin, Closed, Config, ConnectionHandle, Context, Handler, Info, Message, Request, Running, Server,
    SocketOptions, Turn, Workers, not_found,
};
use wingbeat_websocket::CloseCode;

use self::clock::{Clock, STEP};

/// The time limit for events that must happen without a timeout of the server. The timeouts that such tests set, and
/// the default handshake timeout, are at least this long.
pub(crate) const PROMPTLY: Duration = Duration::from_secs(10);

/// One worker, on a port that the system chooses.
pub(crate) fn config() -> Config {
    Config::default().with_listen(SocketAddr::from(([127, 0, 0, 1], 0))).with_threads(1)
}

/// Like [`config`], for a test that uses the port after the server has ended. On Linux, the returned socket keeps the
/// system from giving the port to anybody else. It does not listen, so it refuses connections and lets listeners bind.
pub(crate) fn config_with_kept_port() -> (Config, Option<socket2::Socket>) {
    if !cfg!(target_os = "linux") {
        return (config(), None);
    }
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).expect("a socket");
    socket.set_reuse_address(true).expect("an option");
    socket.bind(&config().listen.into()).expect("a loopback port");
    let addr = socket.local_addr().expect("bound").as_socket().expect("an IP address");
    (config().with_listen(addr), Some(socket))
}

/// Options without an idle timeout, for any origin.
pub(crate) fn options() -> SocketOptions {
    SocketOptions::default().with_idle_timeout(None).with_check_origin(CheckOrigin::Any)
}

/// A running server, which is shut down at the end of the test.
pub(crate) struct TestServer {
    running: Option<Running>,
    addr: SocketAddr,
    clock: OnceLock<Clock>,
}

impl TestServer {
    pub(crate) fn start(server: Server) -> Self {
        // Tests share their process, and many systems allow it only 1,024 open files by default.
        let _ = wingbeat_transport::raise_open_files_limit();
        Self::of(server.start(not_found()).expect("a loopback port"))
    }

    pub(crate) fn of(running: Running) -> Self {
        let addr = running.local_addr();
        Self { running: Some(running), addr, clock: OnceLock::new() }
    }

    /// From now on, time passes for the server only when the test advances the returned clock.
    pub(crate) fn pause_clock(&self) -> Clock {
        self.clock.get_or_init(|| Clock::pause(self.running().workers())).clone()
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        self.addr
    }

    pub(crate) fn running(&self) -> &Running {
        self.running.as_ref().expect("not stopped yet")
    }

    pub(crate) fn connect(&self) -> Peer {
        Peer::connect(self.addr)
    }

    /// A peer whose WebSocket at `path` is open.
    pub(crate) fn open(&self, path: &str) -> Peer {
        Peer::open(self.addr, path)
    }

    /// Shuts down the server, and returns how long that took.
    pub(crate) fn shutdown(mut self, code: CloseCode, within: Duration) -> Duration {
        let begun = Instant::now();
        self.stop(code, within);
        begun.elapsed()
    }

    fn stop(&mut self, code: CloseCode, within: Duration) {
        let shutdown = self.running.take().expect("not stopped yet").shutdown(code, "bye", within);
        match self.clock.get() {
            Some(clock) => block_on(clock.begin(shutdown)),
            None => block_on(shutdown),
        }
    }
}

impl Drop for TestServer {
    fn drop(&mut self) {
        // After a failed assertion, do not wait for a worker that hangs: its timeout would hide the failure.
        if self.running.is_some() && !std::thread::panicking() {
            self.stop(CloseCode::GOING_AWAY, Duration::ZERO);
        }
    }
}

impl Clock {
    /// Lets time pass until `is_true` returns `true`, but no more than [`PATIENCE`]. Returns how much has passed.
    #[track_caller]
    pub(crate) fn advance_until(&self, what: &str, mut is_true: impl FnMut() -> bool) -> Duration {
        let mut passed = Duration::ZERO;
        eventually(what, || {
            let has_happened = is_true();
            if !has_happened && passed < PATIENCE {
                self.advance(2 * STEP);
                passed += 2 * STEP;
            }
            has_happened
        });
        passed
    }

    /// Lets time pass until the server sends something to `peer`. Returns how much has passed.
    #[track_caller]
    pub(crate) fn advance_until_input(&self, peer: &Peer) -> Duration {
        self.advance_until("input", || peer.has_input())
    }

    /// Polls the future of a shutdown or a drain once, so that its deadline is computed from this paused clock.
    pub(crate) fn begin<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        let _runtime = self.enter();
        begin(future)
    }
}

/// Polls `future` once, and returns a future that finishes it. After that first poll, a shutdown or a drain has sent
/// its order to the workers.
pub(crate) fn begin<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let mut future = Box::pin(future);
    let output = future.as_mut().now_or_never();
    async move {
        match output {
            Some(output) => output,
            None => future.await,
        }
    }
}

/// Runs `job` in a turn of the first worker, and returns its result.
pub(crate) fn in_turn<T: Send + 'static>(server: &TestServer, job: impl FnOnce(&mut Turn) -> T + Send + 'static) -> T {
    let (sender, receiver) = channel();
    let workers = server.running().workers();
    let worker = workers.ids().next().expect("one");
    workers.run(worker, move |turn| drop(sender.send(job(turn)))).expect("a worker");
    receiver.recv_timeout(PATIENCE).expect("it runs")
}

/// Blocks the first worker until the result is dropped.
pub(crate) fn hold(workers: &Workers) -> Sender<()> {
    let ((blocks, is_blocked), (release, released)) = (channel(), channel());
    let job = move |_: &mut Turn| {
        blocks.send(()).expect("the test waits");
        let _ = released.recv();
    };
    workers.run(workers.ids().next().expect("one"), job).expect("a worker");
    is_blocked.recv_timeout(PATIENCE).expect("the job runs");
    release
}

/// What a [`Probe`] has seen.
#[derive(Debug)]
pub(crate) enum Event {
    Opened(ConnectionHandle),
    Text(String),
    Binary(Vec<u8>),
    Info(Info),
    Closed(Closed),
}

/// Receives the events of all probes of one mount.
pub(crate) struct Events {
    receiver: Receiver<Event>,
}

impl Events {
    pub(crate) fn next(&self) -> Event {
        self.receiver.recv_timeout(PATIENCE).expect("the handler is called")
    }

    /// The next event, if it comes within `patience`.
    pub(crate) fn within(&self, patience: Duration) -> Option<Event> {
        self.receiver.recv_timeout(patience).ok()
    }

    pub(crate) fn opened(&self) -> ConnectionHandle {
        match self.next() {
            Event::Opened(handle) => handle,
            other => panic!("expected Opened, not {other:?}"),
        }
    }

    pub(crate) fn text(&self) -> String {
        match self.next() {
            Event::Text(text) => text,
            other => panic!("expected Text, not {other:?}"),
        }
    }

    pub(crate) fn closed(&self) -> Closed {
        match self.next() {
            Event::Closed(closed) => closed,
            other => panic!("expected Closed, not {other:?}"),
        }
    }

    pub(crate) fn until_closed(&self) -> Closed {
        loop {
            if let Event::Closed(closed) = self.next() {
                return closed;
            }
        }
    }

    /// All events that the test has not read yet.
    pub(crate) fn rest(&self) -> Vec<Event> {
        self.receiver.try_iter().collect()
    }
}

/// A handler that sends all its events to the test, and calls `act` with each message.
pub(crate) struct Probe<A> {
    events: Sender<Event>,
    act: A,
}

/// What a probe does with a message.
pub(crate) trait Act: Fn(Message<'_>, &mut Context<'_>) + Clone + Send + Sync + 'static {}
impl<A: Fn(Message<'_>, &mut Context<'_>) + Clone + Send + Sync + 'static> Act for A {}

impl<A: Act> Handler for Probe<A> {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        let _ = self.events.send(Event::Opened(cx.handle()));
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = self.events.send(match message {
            Message::Text(text) => Event::Text(text.to_owned()),
            Message::Binary(bytes) => Event::Binary(bytes.to_owned()),
        });
        (self.act)(message, cx);
    }

    fn handle_info(&mut self, info: Info, _: &mut Context<'_>) {
        let _ = self.events.send(Event::Info(info));
    }

    fn handle_close(&mut self, closed: Closed, _: &mut Context<'_>) {
        let _ = self.events.send(Event::Closed(closed));
    }
}

/// Makes probes for `Server::handler`, and the receiver of their events.
pub(crate) fn probe<A: Act>(act: A) -> (impl Fn(&Request) -> Result<Probe<A>, http::Response<Bytes>>, Events) {
    let (events, receiver) = channel();
    (move |_: &Request| Ok(Probe { events: events.clone(), act: act.clone() }), Events { receiver })
}

/// Makes one probe, and the receiver of its events.
pub(crate) fn one_probe<A: Act>(act: A) -> (Probe<A>, Events) {
    let (events, receiver) = channel();
    (Probe { events, act }, Events { receiver })
}

/// A server with one probe at `/`.
pub(crate) fn probe_server(options: SocketOptions, act: impl Act) -> (TestServer, Events) {
    let (open, events) = probe(act);
    (TestServer::start(Server::new(config()).handler("/", options, open)), events)
}

pub(crate) fn echo(message: Message<'_>, cx: &mut Context<'_>) {
    let _ = cx.send(message);
}

pub(crate) fn silent(_: Message<'_>, _: &mut Context<'_>) {}

/// A server that echoes at `/`.
pub(crate) fn echo_server() -> (TestServer, Events) {
    probe_server(options(), echo)
}

/// Whether the system still has the connection between the server at `addr` and `peer`. After a reset it has not. Only
/// Linux has this table; elsewhere the connection counts as gone.
pub(crate) fn is_connected(addr: SocketAddr, peer: SocketAddr) -> bool {
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap_or_default();
    let ends = [listed(addr), listed(peer)];
    table.lines().any(|line| line.split_whitespace().skip(1).take(2).eq(&ends))
}

/// An address in the format of `/proc/net/tcp`.
fn listed(addr: SocketAddr) -> String {
    let SocketAddr::V4(addr) = addr else { panic!("tests speak IPv4") };
    format!("{:08X}:{:04X}", u32::from_ne_bytes(addr.ip().octets()), addr.port())
}
