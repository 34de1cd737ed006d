//! Tests the resident memory of a server, which depends on the program's allocator.
#![cfg(target_os = "linux")]

use wingbeat_testkit::frame::{FIN, TEXT, masked};
use wingbeat_testkit::{Peer, Program, eventually};

use crate::support::wingbeat;

fn serve(threads: &str) -> Program {
    Program::listening(wingbeat(&["demo", "--listen", "127.0.0.1:0"]).env("WINGBEAT_THREADS", threads))
}

fn resident_mib(server: &Program) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.id())).expect("the server runs");
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.split_whitespace().next()?.parse().ok());
    kib.map(|kib: u64| kib >> 10).expect("a size")
}

#[test]
fn an_idle_worker_takes_no_huge_pages() {
    let (one, many) = (resident_mib(&serve("1")), resident_mib(&serve("33")));
    assert!(many < one + 32, "{one} MiB with 1 worker, {many} MiB with 33");
}

#[test]
fn an_idle_server_gives_memory_back() {
    let server = serve("2");
    let (before, upload) = (resident_mib(&server), masked(FIN | TEXT, &vec![b' '; 8 << 20]));
    let mut peers: Vec<_> = (0..12).map(|_| Peer::open(server.address(), "/socket/websocket?vsn=2.0.0")).collect();
    peers.iter_mut().for_each(|peer| peer.write(&upload[..upload.len() - 1]));
    eventually("the uploads take memory", || resident_mib(&server) > before + 90);
    drop(peers);
    eventually("the memory is returned", || resident_mib(&server) < before + 16);
}
