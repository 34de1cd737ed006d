//! Measures the heap memory and allocations of channels exactly, so that noise cannot hide a regression. It is a
//! separate program, because the allocator counts for the whole process.

mod stillness;

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc;

use wingbeat_bench::heap::{CountingAllocator, allocations, watch_this_thread};
use wingbeat_bench::load::frame::{Opcode, client_frame, read_server_frame};
use wingbeat_bench::load::target::Target;
use wingbeat_bench::process::raise_open_files;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes,
    Running, Socket, Topic, not_found,
};
use wingbeat_testkit::{PATIENCE, eventually};

use crate::stillness::{Clock, heap_bytes};

/// The number of measured connections. With the one that is opened before, the total is a power of two. Slabs and maps
/// double their size when they grow, so they then have only their usual share of unused entries.
const CONNECTIONS: usize = 2047;
/// The largest heap memory per idle connection with one joined channel. Resident memory must stay below 1 KiB; it also
/// includes the waste of the allocator and the last pages of slabs and maps.
const MAX_BYTES_EACH: isize = 768;
/// The most allocations per push and reply: the event's name, its payload, and the callback's future.
const MAX_ALLOCATIONS_PER_REPLY: usize = 3;
/// The most allocations per broadcast including its push, for any number of members.
const MAX_ALLOCATIONS_PER_BROADCAST: usize = 10;
const REPETITIONS: usize = 200;
const PATH: &str = "/socket/websocket?vsn=2.0.0";

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Room;

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        if event.event == "shout" {
            cx.broadcast("shout", event.payload);
            return Outcome::NoReply;
        }
        Outcome::ok(event.payload)
    }
}

/// A server with one worker whose allocations are counted.
struct HeapServer {
    running: Running,
    clock: Clock,
    target: Target,
}

impl HeapServer {
    fn start() -> Self {
        let listen = SocketAddr::from(([127, 0, 0, 1], 0));
        let endpoint = Endpoint::new(Config::new().with_listen(listen).with_threads(1)).socket::<User>("/socket");
        let running = endpoint.start(not_found()).expect("the server starts");
        let worker = running.workers().ids().next().expect("it has one worker");
        let (told, done) = mpsc::channel();
        let watch = move |_: &mut wingbeat_transport::workers::Turn| {
            watch_this_thread();
            told.send(()).expect("somebody waits for it");
        };
        running.workers().run(worker, watch).expect("it works");
        done.recv_timeout(PATIENCE).expect("the worker is watched");
        let target = Target { address: running.local_addr(), pid: None };
        Self { clock: Clock::pause(running.workers()), running, target }
    }

    /// Opens connections that have joined a channel.
    fn join(&self, count: usize, topic: impl Fn(usize) -> String) -> Vec<TcpStream> {
        let mut streams = self.target.open(PATH, count).expect("connections open");
        for (index, stream) in streams.iter_mut().enumerate() {
            let topic = topic(index);
            let reply = ask(stream, &client_frame(Opcode::Text, &text(&topic, "phx_join", "{}")));
            assert!(reply.ends_with(br#""phx_reply",{"response":{},"status":"ok"}]"#), "{reply:?}");
        }
        streams
    }

    /// The allocations of the worker so far, once it has finished its turn.
    fn allocations(&self) -> usize {
        heap_bytes(&self.clock);
        allocations()
    }

    /// Closes the connections, and waits until the server has closed them, too. Otherwise the allocations for closing
    /// would count for the next measurement.
    fn end(self, streams: Vec<TcpStream>) {
        drop(streams);
        eventually("all connections are closed", || self.running.connections() == 0);
        heap_bytes(&self.clock);
    }
}

fn text(topic: &str, event: &str, payload: &str) -> Vec<u8> {
    format!(r#"["1","2","{topic}","{event}",{payload}]"#).into_bytes()
}

fn ask(stream: &mut TcpStream, frame: &[u8]) -> Vec<u8> {
    stream.write_all(frame).expect("the server reads");
    read_server_frame(stream).expect("the server answers")
}

fn own(index: usize) -> String {
    format!("room:{index:06}")
}

fn shared(_: usize) -> String {
    "room:shared".into()
}

fn idle_bytes(topic: fn(usize) -> String, is_pushed: bool) -> isize {
    let server = HeapServer::start();
    // Opens one connection before the measurement, so that the worker's one-time allocations are not counted.
    let first = server.join(1, |_| topic(CONNECTIONS));
    let before = heap_bytes(&server.clock);
    let mut streams = server.join(CONNECTIONS, topic);
    if is_pushed {
        for (index, stream) in streams.iter_mut().enumerate() {
            ask(stream, &client_frame(Opcode::Text, &text(&topic(index), "echo", r#"{"m":"x"}"#)));
        }
    }
    let ours = (streams.capacity() * size_of::<TcpStream>()) as isize;
    let each = (heap_bytes(&server.clock) - before - ours) / CONNECTIONS as isize;
    assert_eq!(server.running.connections(), CONNECTIONS + 1);
    streams.extend(first);
    server.end(streams);
    each
}

fn allocations_per_reply() -> usize {
    let server = HeapServer::start();
    let mut client = server.join(1, own).remove(0);
    let push = client_frame(Opcode::Text, &text(&own(0), "echo", r#"{"m":"x"}"#));
    let mut before = 0;
    for round in 0..2 * REPETITIONS {
        if round == REPETITIONS {
            before = server.allocations();
        }
        let reply = ask(&mut client, &push);
        assert!(reply.ends_with(br#"{"response":{"m":"x"},"status":"ok"}]"#), "{reply:?}");
    }
    let pieces = (server.allocations() - before) / REPETITIONS;
    server.end(vec![client]);
    pieces
}

fn allocations_per_broadcast(members: usize) -> usize {
    let server = HeapServer::start();
    let mut clients = server.join(members, shared);
    let push = client_frame(Opcode::Text, &text(&shared(0), "shout", r#"{"m":"x"}"#));
    let mut before = 0;
    for round in 0..2 * REPETITIONS {
        if round == REPETITIONS {
            before = server.allocations();
        }
        clients[0].write_all(&push).expect("the server reads");
        for client in &mut clients {
            let delivery = read_server_frame(client).expect("the server delivers");
            assert!(delivery.ends_with(br#"[null,null,"room:shared","shout",{"m":"x"}]"#), "{delivery:?}");
        }
    }
    let pieces = (server.allocations() - before) / REPETITIONS;
    server.end(clients);
    pieces
}

#[test]
fn channels_take_no_more_than_they_should() {
    let files = raise_open_files().expect("limits can be read");
    assert!(files > 2 * CONNECTIONS as u64 + 100, "too few files may be open: {files}");
    for (name, topic) in [("its own", own as fn(usize) -> String), ("a shared", shared)] {
        for is_pushed in [false, true] {
            let each = idle_bytes(topic, is_pushed);
            println!("{each} bytes of heap for each channel joined to {name} topic, pushed: {is_pushed}");
            assert!(each <= MAX_BYTES_EACH, "{each} bytes of heap for each channel joined to {name} topic");
            assert!(each > 300, "{each} bytes: that was not counted");
        }
    }
    let replies = allocations_per_reply();
    println!("{replies} pieces for each push and reply");
    assert!((1..=MAX_ALLOCATIONS_PER_REPLY).contains(&replies), "{replies} pieces for each push and reply");
    let (few, many) = (allocations_per_broadcast(40), allocations_per_broadcast(160));
    println!("{few} pieces for each broadcast to 40, {many} to 160");
    assert!((1..=MAX_ALLOCATIONS_PER_BROADCAST).contains(&few), "{few} pieces for each broadcast");
    // If a broadcast needed an allocation for each member, the 120 additional members would add 120 allocations.
    assert!(many <= few + 1, "a member more asks for something: {few} to 40, {many} to 160");
}
