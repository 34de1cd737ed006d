//! How much memory hostile peers can make a server use, counted by the allocator: floods of connections and Pings, and
//! request heads and messages that never end. The peers run in the same process, so their memory counts, too. Therefore
//! they are made before the counting starts, or hold no memory. This file is a program of its own, and its tests run
//! one at a time, because the allocator counts for the whole process. `cargo xtask spec` finds the tests for
//! `conformance/protocols/rows` by names such as `ws_sec7_…`.

#![allow(unsafe_code, reason = "an allocator that counts")]

mod support;

use std::alloc::{GlobalAlloc, Layout, System};
use std::collections::{HashMap, VecDeque};
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicIsize, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, Socket, Type};
use support::{TestServer, config, options};
use wingbeat_testkit::frame::{CONTINUATION, FIN, PING, TEXT, masked};
use wingbeat_testkit::{PATIENCE, eventually, upgrade};
use wingbeat_transport::{Context, Handler, Message, Server};

/// Counts the memory that the process holds, and the maximum so far.
struct Counting;

static HELD: AtomicIsize = AtomicIsize::new(0);
static MOST: AtomicIsize = AtomicIsize::new(0);

fn count(change: isize) {
    MOST.fetch_max(HELD.fetch_add(change, Relaxed) + change, Relaxed);
}

// SAFETY: all calls go to the system's allocator.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller keeps the contract of this call, which is the system's.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: the caller keeps the contract of this call, which is the system's.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        count(bytes as isize - layout.size() as isize);
        // SAFETY: the caller keeps the contract of this call, which is the system's.
        unsafe { System.realloc(pointer, layout, bytes) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Lets only one test run at a time, because all tests share the counters.
fn alone() -> MutexGuard<'static, ()> {
    static ALONE: Mutex<()> = Mutex::new(());
    ALONE.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

/// Runs `run`, and also returns the maximum of memory during that time, minus what was held before.
fn most_held<T>(run: impl FnOnce() -> T) -> (T, usize) {
    let before = HELD.load(Relaxed);
    MOST.store(before, Relaxed);
    let value = run();
    (value, (MOST.load(Relaxed) - before).max(0) as usize)
}

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

fn echo_server() -> TestServer {
    TestServer::start(Server::new(config()).handler("/", options(), |_| Ok(Echo)))
}

/// Other servers made a task, a buffer or a queue entry for each Ping, so peers could make their memory grow.
#[test]
fn ws_sec7_a_million_pings_and_nothing_grows() {
    let _alone = alone();
    const AT_ONCE: usize = 10_000;
    let server = echo_server();
    let mut peer = server.open("/");
    let pings = masked(FIN | PING, b"ping").repeat(AT_ONCE);
    let mut reading = peer.stream.try_clone().expect("a second handle");
    // A Pong is six bytes.
    let mut buffer = vec![0; 6 * AT_ONCE];
    let flood = || {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for _ in 0..1_000_000 / AT_ONCE {
                    peer.stream.write_all(&pings).expect("taken");
                }
            });
            for _ in 0..1_000_000 / AT_ONCE {
                reading.read_exact(&mut buffer).expect("Pongs");
            }
        });
    };
    let ((), most) = most_held(flood);
    // The bound covers the worker's write buffer, the output queue of one connection, and the test's thread that
    // writes.
    assert!(most < 1 << 20, "{most} bytes at most");
}

/// Unfinished request heads of the allowed size take little more memory than their bytes.
#[test]
fn ws_sec5_sec33_heads_without_end_cost_their_bytes() {
    let _alone = alone();
    const PEERS: usize = 100;
    let config = config().with_handshake_timeout(PATIENCE);
    let server = TestServer::start(Server::new(config).handler("/", options(), |_| Ok(Echo)));
    let head = [b"GET / HTTP/1.1\r\nX: ".to_vec(), vec![b'x'; 16_000]].concat();
    let mut peers: Vec<_> = (0..PEERS).map(|_| server.connect()).collect();
    let ((), most) = most_held(|| {
        for peer in &mut peers {
            // Send the head in pieces, so that the server's buffer for it must grow again and again.
            for piece in head.chunks(3000) {
                peer.write(piece);
                std::thread::yield_now();
            }
        }
        // The server accepts connections in order, so it answers this last connection only after it has read from all
        // others.
        let mut last = server.open("/");
        last.send_text("seen");
        assert_eq!(last.recv_text(), "seen");
    });
    assert!(most < PEERS * 40_000 + (1 << 20), "{most} bytes at most");
    drop(peers);
    eventually("they are gone", || server.connections() == 0);
}

/// Messages that never end, in very small fragments (advisory of ws, 2026).
#[test]
fn ws_sec21_sec33_messages_without_end_cost_twice_their_bytes() {
    let _alone = alone();
    const PEERS: usize = 100;
    let server = echo_server();
    let mut peers: Vec<_> = (0..PEERS).map(|_| server.open("/")).collect();
    let fragments = [masked(TEXT, b"x"), masked(CONTINUATION, &[b'x'; 100]).repeat(1000)].concat();
    let ((), most) = most_held(|| {
        for peer in &mut peers {
            peer.write(&fragments);
        }
        let mut last = server.open("/");
        last.send_text("seen");
        assert_eq!(last.recv_text(), "seen");
    });
    // Each peer has sent 100 KB, which may take twice as much memory because a growing buffer doubles.
    assert!(most < PEERS * 220_000 + (1 << 20), "{most} bytes at most");
}

/// Peers that send messages and never read the answers. Both the queued answers and the unread messages of each are
/// limited.
#[test]
fn ws_sec10_sec33_peers_that_ask_and_never_read_cost_a_bounded_sum() {
    let _alone = alone();
    const PEERS: usize = 30;
    let read_buffer_bytes = 512 << 10;
    let config = config();
    // For each peer: the 64 KiB of output at which the server stops reading (twice, because a growing buffer doubles),
    // plus the input of one read.
    let bound = (2 * (64 << 10)) + read_buffer_bytes;
    let server = TestServer::start(Server::new(config).handler("/", options(), |_| Ok(Echo)));
    let asking = masked(FIN | TEXT, &[b'?'; 1000]).repeat(100);
    let mut peers: Vec<_> = (0..PEERS).map(|_| server.open("/").rude()).collect();
    let ((), most) = most_held(|| {
        peers.iter().for_each(|peer| peer.stream.set_nonblocking(true).expect("an option"));
        let (mut written, mut before) = ([0; PEERS], None);
        // Keep writing until the server has accepted nothing from any peer for 100 ms.
        while before.replace(written) != Some(written) {
            for (peer, written) in peers.iter_mut().zip(&mut written) {
                while let Ok(count) = peer.stream.write(&asking[*written % asking.len()..]) {
                    *written += count;
                }
            }
            support::in_turn(&server, |_| ());
            std::thread::sleep(Duration::from_millis(100));
        }
    });
    assert!(most < PEERS * bound + (1 << 20), "{most} bytes at most, {} each", most / PEERS);
    drop(peers);
    eventually("they are gone", || server.connections() == 0);
}

#[test]
fn an_idle_http_connection_keeps_no_buffer_of_its_upload() {
    let _alone = alone();
    const PEERS: usize = 20;
    let upload = axum::routing::post(async |body: axum::body::Bytes| body.len().to_string());
    let server = TestServer::of(Server::new(config()).start(axum::Router::new().route("/", upload)).expect("a port"));
    let request = format!("POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 2000000\r\n\r\n{}", "x".repeat(2_000_000));
    let mut peers: Vec<_> = (0..PEERS).map(|_| server.connect()).collect();
    let before = HELD.load(Relaxed);
    peers.iter_mut().for_each(|peer| assert_eq!(peer.ask(&request).status, 200));
    let each = (HELD.load(Relaxed) - before) / PEERS as isize;
    assert!(each < 64 << 10, "{each} bytes");
}

#[test]
fn an_idle_worker_frees_the_buffer_of_a_large_message() {
    let _alone = alone();
    let (server, events) = support::probe_server(options(), support::silent);
    let (mut peer, frame) = (server.open("/"), masked(FIN | TEXT, &vec![b'x'; 4_000_000]));
    let before = HELD.load(Relaxed);
    peer.write(&frame);
    drop((events.opened(), events.text()));
    server.clock().advance_until("the buffer is freed", || HELD.load(Relaxed) - before < 500_000);
}

/// How many connections each address has, and the most it has had.
type ByAddress = Arc<Mutex<HashMap<IpAddr, (usize, usize)>>>;

/// A handler that counts its connection while it is open.
struct Counted {
    address: IpAddr,
    by_address: ByAddress,
}

impl Counted {
    fn new(address: IpAddr, by_address: &ByAddress) -> Self {
        let mut all = by_address.lock().expect("no panic");
        let (now, most) = all.entry(address).or_default();
        *now += 1;
        *most = (*most).max(*now);
        drop(all);
        Self { address, by_address: by_address.clone() }
    }
}

impl Handler for Counted {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.by_address.lock().expect("no panic").get_mut(&self.address).expect("counted").0 -= 1;
    }
}

/// Connects from `address`. Closing the connection resets it, so that its port is free again at once.
fn connect_from(address: Ipv4Addr, to: SocketAddr) -> Option<TcpStream> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, Some(Protocol::TCP)).ok()?;
    socket.set_linger(Some(Duration::ZERO)).ok()?;
    socket.bind(&SocketAddr::from((address, 0)).into()).ok()?;
    socket.connect(&to.into()).ok()?;
    Some(socket.into())
}

/// Connects from eight addresses as fast as possible, and keeps many more connections open than each address may have.
/// No address gets more than its limit, other clients are still served, and the memory stays small.
///
/// This takes one second, or `WINGBEAT_FLOOD_SECONDS`, and longer if the machine is too slow for a flood in this time.
#[test]
#[cfg_attr(target_os = "macos", ignore = "macOS has only one loopback address")]
fn ws_sec33_l11_l12_a_flood_of_connections_takes_no_more_than_its_share() {
    const SHARE: usize = 50;
    const ADDRESSES: u8 = 8;
    let _alone = alone();
    let seconds = std::env::var("WINGBEAT_FLOOD_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(1.0);
    let by_address = ByAddress::default();
    let counts = by_address.clone();
    let config = config().with_max_connections_per_address(Some(SHARE)).with_handshake_timeout(PATIENCE);
    let server = Server::new(config).handler("/", options(), move |request| {
        // A peer that has already closed its connection has no address.
        let gone = || http::Response::builder().status(400).body("gone".into()).expect("a response");
        Ok(Counted::new(request.peer_addr.ok_or_else(gone)?.ip(), &counts))
    });
    let server = TestServer::start(server);
    let addr = server.addr();
    let mut bystander = server.open("/");
    let (is_over, connects, seated) = (AtomicBool::new(false), AtomicUsize::new(0), AtomicUsize::new(0));
    let flood = |addresses: [u8; ADDRESSES as usize / 2]| {
        let request = upgrade("/", addr, "");
        let mut held = VecDeque::new();
        for host in addresses.into_iter().cycle() {
            if is_over.load(Relaxed) {
                return;
            }
            if let Some(mut stream) = connect_from(Ipv4Addr::new(127, 0, 0, host), addr) {
                connects.fetch_add(1, Relaxed);
                // A refused connection may fail here. This does not matter.
                let _ = stream.write_all(request.as_bytes());
                held.push_back(stream);
            }
            // Keep twice as many connections open as the limits of these addresses allow.
            if held.len() > addresses.len() * 2 * SHARE {
                held.pop_front();
            }
        }
    };
    let has_flooded = || {
        let full = by_address.lock().expect("no panic").values().filter(|(_, most)| *most >= SHARE).count();
        full == usize::from(ADDRESSES) && connects.load(Relaxed) > 20 * SHARE
    };
    let run = || {
        std::thread::scope(|scope| {
            scope.spawn(|| flood([2, 3, 4, 5]));
            scope.spawn(|| flood([6, 7, 8, 9]));
            let begun = Instant::now();
            let (mut answers, mut slowest) = (0, Duration::ZERO);
            while begun.elapsed().as_secs_f64() < seconds
                || (answers <= 20 || !has_flooded()) && begun.elapsed() < PATIENCE
            {
                let asked = Instant::now();
                bystander.send_text("still there?");
                assert_eq!(bystander.recv_text(), "still there?");
                (answers, slowest) = (answers + 1, slowest.max(asked.elapsed()));
                seated.fetch_max(server.connections(), Relaxed);
                // Leave the processor to the flood.
                std::thread::sleep(Duration::from_millis(2));
            }
            is_over.store(true, Relaxed);
            (answers, slowest)
        })
    };
    let ((answers, slowest), most) = most_held(run);
    let (connects, seated) = (connects.into_inner(), seated.into_inner());
    println!(
        "{connects} connects in {seconds} s, {seated} at once, {answers} echoes, the slowest {slowest:?}, {most} bytes"
    );
    // A connection that is being assigned to an address holds two permits for a moment.
    assert!(seated <= SHARE * usize::from(ADDRESSES) + 2, "{seated} connections at once");
    for host in 2..2 + ADDRESSES {
        let most = by_address.lock().expect("no panic").get(&IpAddr::from([127, 0, 0, host])).map(|counts| counts.1);
        assert_eq!(most, Some(SHARE), "of 127.0.0.{host}");
    }
    assert!(connects > 20 * SHARE, "{connects} connects are no flood");
    assert!(answers > 20, "{answers} echoes, the slowest {slowest:?}");
    assert!(most < 4 << 20, "{most} bytes at most");
    eventually("they are gone", || server.connections() == 1);
    bystander.send_text("as before");
    assert_eq!(bystander.recv_text(), "as before");
}
