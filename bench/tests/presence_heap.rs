//! Measures the heap memory of an idle presence, in addition to its joined channel. It is a separate program, because
//! the allocator counts for the whole process.

mod stillness;

use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use wingbeat_bench::heap::CountingAllocator;
use wingbeat_bench::load::frame::{Opcode, client_frame, read_server_frame};
use wingbeat_bench::load::target::Target;
use wingbeat_bench::process::raise_open_files;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, Outcome, Params, Payload, PresenceOptions,
    RawEvent, Refusal, Reply, Routes, Socket, Topic, not_found,
};

use crate::stillness::{Clock, heap_bytes};

/// The members of the topic.
const MEMBERS: usize = 1500;
/// How long presence collects its changes.
const WINDOW: Duration = Duration::from_millis(50);
/// The largest heap memory of a presence with a key of ten bytes and a meta with one short member: the channel's state,
/// the key, the meta with its ref, and the entry in the topic.
const MAX_BYTES_EACH: isize = 330;
const PATH: &str = "/socket/websocket?vsn=2.0.0";
const TOPIC: &str = "room:shared";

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
        // Output for 1,500 clients that do not read would count as heap memory.
        Ok(Joined::from(Self).deaf_to(&["presence_diff"]))
    }

    /// Uses the name of the pushed event as the key of the presence to track.
    async fn handle_in(&mut self, event: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match event.event.as_str() {
            "untrack" => cx.untrack_all(),
            key => drop(cx.track(key, event.payload).expect("there is space")),
        }
        Reply::status("ok").into()
    }
}

fn ask(stream: &mut TcpStream, event: &str, payload: &str) {
    let text = format!(r#"["1","2","{TOPIC}","{event}",{payload}]"#);
    stream.write_all(&client_frame(Opcode::Text, text.as_bytes())).expect("the server reads");
    let reply = read_server_frame(stream).expect("the server answers");
    assert!(reply.ends_with(br#""phx_reply",{"response":{},"status":"ok"}]"#), "{}", String::from_utf8_lossy(&reply));
}

fn count(handle: &EndpointHandle) -> usize {
    handle.presence_count(TOPIC).metas
}

#[test]
fn a_presence_takes_no_more_than_it_should() {
    let files = raise_open_files().expect("limits can be read");
    assert!(files > 2 * MEMBERS as u64 + 100, "too few files may be open: {files}");
    let listen = SocketAddr::from(([127, 0, 0, 1], 0));
    let endpoint = Endpoint::new(Config::new().with_listen(listen).with_threads(1))
        .with_presence("room:*", PresenceOptions::new().with_window(WINDOW))
        .socket::<User>("/socket");
    let handle = endpoint.handle();
    let running = endpoint.start(not_found()).expect("the server starts");
    let (address, clock) = (running.local_addr(), Clock::pause(running.workers()));
    // Presence keeps its changes in memory until it has published them, so the heap is read only after that.
    let settled_heap_bytes = || {
        clock.advance(2 * WINDOW);
        heap_bytes(&clock)
    };
    let mut streams = Target { address, pid: None }.open(PATH, MEMBERS).expect("connections open");
    for stream in &mut streams {
        ask(stream, "phx_join", "{}");
    }
    let joined = settled_heap_bytes();
    for (index, stream) in streams.iter_mut().enumerate() {
        ask(stream, &format!("user{index:06}"), r#"{"online_at":"1700000000"}"#);
    }
    let tracked = settled_heap_bytes();
    assert_eq!(count(&handle), MEMBERS);
    let each = (tracked - joined) / MEMBERS as isize;
    println!("{each} bytes of heap for each idle presence");
    assert!(tracked - joined <= MAX_BYTES_EACH * MEMBERS as isize, "{each} bytes of heap for each idle presence");
    assert!(each > 100, "{each} bytes: that was not counted");
    for stream in &mut streams {
        ask(stream, "untrack", "{}");
    }
    let left = (settled_heap_bytes() - joined) / MEMBERS as isize;
    println!("{left} bytes of heap are left of each that was untracked");
    assert_eq!(count(&handle), 0);
    assert!(left < 100, "{left} bytes of heap are left of each that was untracked");
}
