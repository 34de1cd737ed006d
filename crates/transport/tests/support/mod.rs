//! A server on a loopback port, with handlers that report their events to the test.

#![allow(dead_code, reason = "each file of tests uses a part of it")]

pub(crate) mod clock;
pub(crate) mod log;
mod server;
pub(crate) mod wire;
pub(crate) mod wrapping;

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use bytes::Bytes;
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::mount::Request;
use wingbeat_transport::options::CheckOrigin;
use wingbeat_transport::workers::{Turn, Workers};
use wingbeat_transport::{
    Closed, Config, ConnectionHandle, Context, Handler, Info, Message, MessageKind, SendError, Server, SocketOptions,
};

use self::clock::Clock;
pub(crate) use self::server::TestServer;

/// A time on a server's paused clock that is much longer than the short timeouts that tests set, and no longer than the
/// default handshake timeout.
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

/// Options without an idle timeout and without Pings, for any origin.
pub(crate) fn options() -> SocketOptions {
    SocketOptions::default().with_idle_timeout(None).with_keep_alive(None).with_check_origin(CheckOrigin::Any)
}

/// Sends the text that `write` appends to the output, as channels send their replies.
pub(crate) fn send_text_with(cx: &mut Context<'_>, write: impl FnOnce(&mut Vec<u8>)) -> Result<(), SendError> {
    let written = cx.try_send_with(MessageKind::Text, |output| {
        write(output);
        Ok::<_, std::convert::Infallible>(())
    });
    written.map(drop)
}

/// Runs `job` in a turn of the first worker, and returns its result.
pub(crate) fn in_turn<T: Send + 'static>(server: &TestServer, job: impl FnOnce(&mut Turn) -> T + Send + 'static) -> T {
    let (sender, receiver) = channel();
    let workers = server.workers();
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

    /// Lets time pass until a connection has ended. Skips all other events.
    #[track_caller]
    pub(crate) fn advance_until_closed(&self, clock: &Clock) -> Closed {
        clock.advance_to("the connection ends", || {
            self.receiver
                .try_iter()
                .find_map(|event| if let Event::Closed(closed) = event { Some(closed) } else { None })
        })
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
