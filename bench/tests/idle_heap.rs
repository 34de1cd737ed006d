//! Measures the heap memory of idle connections exactly, so that noise cannot hide a regression. It is a separate
//! program, because the allocator counts for the whole process.

mod stillness;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Mutex, MutexGuard, PoisonError};

use wingbeat_bench::heap::{CountingAllocator, by_size, take_largest, watch_this_thread};
use wingbeat_bench::load::idle::{IdleLoad, IdleTransport};
use wingbeat_bench::load::payload::Payload;
use wingbeat_bench::load::target::Target;
use wingbeat_bench::process::raise_open_files;
use wingbeat_client::{ConnectOptions, DeflateConfig, OwnedMessage, WebSocket};
use wingbeat_testkit::eventually;
use wingbeat_transport::{Config, Context, Handler, Message, Running, Server, SocketOptions, not_found};

use crate::stillness::{Clock, heap_bytes};

/// The number of measured connections. With the one that is opened before, the total is a power of two. The slab
/// doubles its size when it grows, so it then has no unused entries.
const CONNECTIONS: usize = 2047;
/// The largest heap memory per idle connection after one message: its entry in the slab, and entries in timers and
/// other lists. The entry in the slab has at most 256 bytes, which a test of the transport crate checks. Resident
/// memory must stay below 300 bytes; it also includes the waste of the allocator and the slab's last page.
const MAX_BYTES_EACH: isize = 272;
/// The largest heap memory per idle connection that axum has accepted. It is higher because the queues between axum's
/// threads and the worker keep the largest size that they have had.
const MAX_BYTES_MOUNTED: isize = 1024;
/// The most memory that a closed connection may leave: its timer entries, until they expire.
const MAX_BYTES_LEFT: isize = 16;
/// The largest heap memory of a WebSocket that has an HTTP/2 connection to itself. Three buffers of `h2` are 28 KiB of
/// it.
const MAX_BYTES_HTTP2: isize = 40 << 10;
/// The largest heap memory of a client without context takeover, together with the server's side of its connection.
const MAX_BYTES_CLIENT: isize = 10 << 10;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        cx.send(message).expect("an echo fits");
    }
}

/// Opens the measured connections. Each echoes one message.
fn open(target: &Target) -> Vec<TcpStream> {
    let mut streams = target.open("/", CONNECTIONS).expect("connections open");
    let (frame, answer) = (Payload::Binary.client_frame(20), Payload::Binary.server_frame(20));
    let mut received = [0; 64];
    for stream in &mut streams {
        stream.write_all(&frame).expect("the server reads");
        stream.read_exact(&mut received[..answer.len()]).expect("and answers");
        assert_eq!(received[..answer.len()], answer);
    }
    streams
}

fn close(streams: Vec<TcpStream>, running: &Running) {
    drop(streams);
    eventually("all connections are closed", || running.connections() == 0);
}

/// Makes the other tests wait, because their memory would be counted.
fn measure_alone() -> MutexGuard<'static, ()> {
    static MEASURING: Mutex<()> = Mutex::new(());
    MEASURING.lock().unwrap_or_else(PoisonError::into_inner)
}

fn echo_server() -> Server {
    let files = raise_open_files().expect("limits can be read");
    assert!(files > 2 * CONNECTIONS as u64 + 100, "too few files may be open: {files}");
    let config = Config::default().with_listen(SocketAddr::from(([127, 0, 0, 1], 0))).with_threads(1);
    Server::new(config).handler("/", SocketOptions::default(), |_| Ok(Echo))
}

#[test]
fn an_idle_connection_is_small_and_leaves_nothing_behind() {
    let _alone = measure_alone();
    let running = echo_server().start(not_found()).expect("the server starts");
    let (target, clock) = (Target { address: running.local_addr(), pid: None }, Clock::pause(running.workers()));

    // Opens one connection before the measurement, so that the worker's one-time allocations are not counted.
    let first = target.open("/", 1).expect("a connection opens");
    let before = heap_bytes(&clock);
    take_largest();
    let streams = open(&target);
    let ours = (streams.capacity() * size_of::<TcpStream>()) as isize;
    let each = (heap_bytes(&clock) - before - ours) / CONNECTIONS as isize;
    // With this many connections, the slab is the largest allocation.
    let place = take_largest() / (CONNECTIONS + 1);
    println!("{each} bytes of heap for each idle connection: {place} in the slab, the rest in lists");
    assert!(each <= MAX_BYTES_EACH, "{each} bytes of heap for each idle connection");
    assert!(place > 100 && each > place as isize, "{each} bytes, {place} of them in the slab: that was not counted");
    drop(first);
    close(streams, &running);

    let closed = heap_bytes(&clock);
    close(open(&target), &running);
    let left = (heap_bytes(&clock) - closed) / CONNECTIONS as isize;
    println!("{left} bytes of heap left by each closed connection");
    assert!(left <= MAX_BYTES_LEFT, "{left} bytes of heap left by each closed connection");
}

#[test]
fn a_connection_from_axum_is_small_before_its_first_message() {
    let _alone = measure_alone();
    let (mounted, running) = echo_server().into_service().expect("the workers start");
    let clock = Clock::pause(running.workers());
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).expect("a port");
    let target = Target { address: listener.local_addr().expect("it is bound"), pid: None };
    let app: axum::Router = mounted.router();
    runtime.spawn(async { axum::serve(listener, app).await });

    let first = target.open("/", 1).expect("a connection opens");
    let before = heap_bytes(&clock);
    let streams = target.open("/", CONNECTIONS).expect("connections open");
    let ours = (streams.capacity() * size_of::<TcpStream>()) as isize;
    // Repeats the reading, because a client gets its response before axum has passed the connection on and freed its
    // buffers.
    let each = eventually("the connections are small", || {
        Some((heap_bytes(&clock) - before - ours) / CONNECTIONS as isize).filter(|each| *each <= MAX_BYTES_MOUNTED)
    });
    println!("{each} bytes of heap for each silent connection");
    assert!(each >= 100, "{each} bytes: that was not counted");
    drop(first);
    close(streams, &running);
}

#[test]
fn a_websocket_alone_on_http2_adds_little_to_the_buffers_of_h2() {
    let _alone = measure_alone();
    let running = echo_server().start(not_found()).expect("the server starts");
    // The clients use `h2`, too, so only the worker's allocations count.
    for worker in running.workers().ids() {
        running.workers().run(worker, |_| watch_this_thread()).expect("the worker runs");
    }
    let clock = Clock::pause(running.workers());
    let worker_bytes = || {
        heap_bytes(&clock);
        Ok(by_size().into_iter().zip(0..).map(|(count, size)| count * size).sum::<isize>())
    };
    // The worker's slab of connections does not grow between 140 and 240 connections, so its growth cannot distort the
    // result.
    let load = IdleLoad { path: "/".into(), from: 140, to: 240, is_echoed: true, lane: IdleTransport::Http2(1) };
    let target = Target { address: running.local_addr(), pid: None };
    let (before, after) = load.watch(&target, worker_bytes).expect("connections open");
    let each = (after - before) / (load.to - load.from) as isize;
    println!("{each} bytes of heap for each HTTP/2 connection");
    assert!((1024..=MAX_BYTES_HTTP2).contains(&each), "{each} bytes of heap for each HTTP/2 connection");
    close(Vec::new(), &running);
}

#[test]
fn an_idle_client_holds_a_compressor_only_with_context_takeover() {
    const CLIENTS: isize = 64;
    let _alone = measure_alone();
    let takeover = DeflateConfig::DEFAULT.with_client_takeover(true);
    let server = echo_server().handler("/deflate", SocketOptions::default().with_deflate(takeover), |_| Ok(Echo));
    let running = server.start(not_found()).expect("the server starts");
    let clock = Clock::pause(running.workers());
    let (url, text) = (format!("ws://{}/deflate", running.local_addr()), "good day".repeat(512));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    for (deflate, expected) in [(DeflateConfig::DEFAULT, 1024..=MAX_BYTES_CLIENT), (takeover, 256 << 10..=400 << 10)] {
        let options = ConnectOptions::default().with_deflate(deflate);
        let open = async || {
            let mut socket = WebSocket::connect(&url, &options).await.expect("a connection opens");
            socket.feed(Message::Text(&text)).expect("the message fits");
            assert!(socket.waiting_bytes() < text.len(), "the message is not compressed");
            assert_eq!(socket.recv().await, Some(OwnedMessage::Text(text.clone())));
            socket
        };
        // Opens one client before the measurement, so that the thread's one-time allocations are not counted.
        let _first = runtime.block_on(open());
        let before = heap_bytes(&clock);
        let _sockets: Vec<_> = (0..CLIENTS).map(|_| runtime.block_on(open())).collect();
        let each = (heap_bytes(&clock) - before) / CLIENTS;
        println!("{each} bytes of heap for each client");
        assert!(expected.contains(&each), "{each} bytes of heap for each client with {deflate:?}");
    }
    drop(runtime);
    close(Vec::new(), &running);
}
