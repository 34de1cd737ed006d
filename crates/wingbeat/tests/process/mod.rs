//! Tests a server as a process: it gets SIGTERM, is paused, or runs out of file descriptors.

mod application;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use application::{SHORT, Server, Setup};
use wingbeat_testkit::{Peer, ask_to_end, dial, eventually};

const SOCKET: &str = "/socket/websocket?vsn=2.0.0";
const HEARTBEAT: &str = r#"[null,"beat","phoenix","heartbeat",{}]"#;

/// A client that has joined a topic of its own, and whose `events` have reached the server.
fn pushing(server: &Server, room: usize, events: &[&str]) -> Peer {
    let mut client = Peer::open(server.address, SOCKET).rude();
    for event in ["phx_join"].iter().chain(events) {
        client.send_text(&format!(r#"["1","1","room:{room}","{event}",{{}}]"#));
    }
    client.send_text(HEARTBEAT);
    while !client.recv_text().contains("beat") {}
    client
}

fn get(address: SocketAddr, target: &str) -> String {
    ask_to_end(address, &format!("GET {target} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"))
}

fn count(log: &[String], text: &str) -> usize {
    log.iter().filter(|line| line.contains(text)).count()
}

fn all_work_finishes_at_sigterm(setup: Setup) {
    let mut server = Server::start(setup);
    let mut clients: Vec<_> = (0..1_000).map(|room| pushing(&server, room, &["running", "queued"])).collect();
    let mut saving = dial(server.address);
    saving.write_all(b"GET /save HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").expect("the server reads");
    server.wait_for("a request waits");
    server.signal("TERM");
    // Half of the clients hang up at once, and the others when they get the Close.
    clients.truncate(500);
    for mut client in clients {
        assert_eq!(client.recv_close(), 1012);
    }
    let log = server.into_log();
    for row in ["running", "queued", "terminate", "task", "leave"] {
        assert_eq!(count(&log, &format!("wrote {row}")), 1_000, "{row}");
    }
    assert!(std::io::read_to_string(saving).expect("a response").starts_with("HTTP/1.1 200"));
    assert_eq!(count(&log, "wrote after the request"), 1);
    assert_eq!(log.iter().find(|line| line.contains("WARN") || line.contains("ERROR")), None);
}

#[test]
fn a_thousand_channels_finish_their_work_at_sigterm_under_load() {
    all_work_finishes_at_sigterm(Setup::Alone);
}

#[test]
fn a_thousand_channels_in_axum_finish_their_work_at_sigterm_under_load() {
    all_work_finishes_at_sigterm(Setup::InAxum);
}

#[test]
fn a_callback_beyond_its_grace_is_logged() {
    let mut server = Server::start(Setup::Alone);
    drop(pushing(&server, 7, &["hang", "queued"]));
    server.signal("INT");
    assert!(server.wait_for("cancelling a callback").contains(r#"topic="room:7""#));
    assert!(server.wait_for("dropping its queued messages").contains("dropped=1"));
    assert_eq!(count(&server.into_log(), "WARN"), 0);
}

#[test]
fn a_second_signal_ends_the_drain_and_logs_what_it_cancels() {
    let mut server = Server::start(Setup::Alone);
    let _client = pushing(&server, 7, &["hang"]);
    server.signal("TERM");
    server.wait_for("shutting down");
    server.signal("INT");
    let log = server.into_log();
    assert!(count(&log, "the time for the shutdown is over") > 0, "{log:#?}");
    assert_eq!(count(&log, "cancelling a callback"), 0, "it has waited for the grace period");
}

#[test]
fn a_second_signal_ends_the_process_even_if_a_worker_is_blocked() {
    let mut server = Server::start(Setup::InAxum);
    let mut client = pushing(&server, 7, &[]);
    client.send_text(r#"["1","1","room:7","block",{}]"#);
    server.wait_for("a callback blocks");
    server.signal("TERM");
    server.wait_for("shutting down");
    server.signal("TERM");
    assert_eq!(count(&server.into_log(), "a worker has not ended"), 1);
}

/// Pauses the server for longer than its timeouts, while clients send.
fn pause(server: &Server, meanwhile: impl FnOnce()) {
    server.signal("STOP");
    std::thread::sleep(SHORT);
    meanwhile();
    std::thread::sleep(SHORT);
    server.signal("CONT");
}

#[test]
fn a_pause_ends_no_connection_and_no_channel_whose_client_has_sent_in_time() {
    let server = Server::start(Setup::Alone);
    let mut clients: Vec<_> =
        (0..20).map(|_| Peer::open(server.address, "/short/websocket?vsn=2.0.0").rude()).collect();
    let send = |clients: &mut [Peer], event: &str| {
        clients.iter_mut().for_each(|client| client.send_text(&format!(r#"["1","1","quiet","{event}",{{}}]"#)));
    };
    let expect_ok = |clients: &mut [Peer]| {
        let ok = r#"["1","1","quiet","phx_reply",{"response":{},"status":"ok"}]"#;
        clients.iter_mut().for_each(|client| assert_eq!(client.recv_text(), ok));
    };
    for event in ["phx_join", "before"] {
        send(&mut clients, event);
        expect_ok(&mut clients);
    }
    pause(&server, || send(&mut clients, "meanwhile"));
    expect_ok(&mut clients);
    send(&mut clients, "after");
    expect_ok(&mut clients);
    // Timeouts still work.
    assert_eq!(clients[0].recv_close(), 1002);
}

/// The client can poll again only after it has got the response, which the paused server does not send.
#[test]
fn a_pause_ends_no_long_poll_session_in_time() {
    let server = Server::start(Setup::Alone);
    let (address, target) = (server.address, "/short/longpoll?vsn=2.0.0");
    let opened = get(address, target);
    let token = opened.split_once(r#""token":""#).and_then(|(_, rest)| rest.split('"').next()).expect(&opened);
    let poll = || get(address, &format!("{target}&token={token}"));
    assert!(poll().contains(r#""status":204"#));
    pause(&server, || {});
    let polled = poll();
    assert!(polled.contains(r#""status":204"#), "{polled}");
}

#[test]
fn a_server_without_descriptors_refuses_clients_and_answers_its_routes() {
    let server = Server::start(Setup::Files(256));
    let (address, mut clients) = (server.address, Vec::new());
    let refusal = loop {
        match Peer::try_open(address, SOCKET) {
            Ok(client) => clients.push(client),
            Err(refusal) => break refusal.head,
        }
    };
    let begun = Instant::now();
    assert!(refusal.starts_with("HTTP/1.1 503") && refusal.contains("Retry-After"), "{refusal}");
    assert!((180..224).contains(&clients.len()), "{} clients", clients.len());
    for _ in 0..100 {
        assert!(Peer::try_open(address, SOCKET).is_err());
        assert!(get(address, "/ready").starts_with("HTTP/1.1 200"));
    }
    assert!(get(address, "/short/longpoll?vsn=2.0.0").starts_with("HTTP/1.1 503"));
    // Connections that send nothing cannot keep the file descriptors that the server has reserved for HTTP requests.
    let silent: Vec<_> = (0..60).map(|_| TcpStream::connect(address).expect("it listens")).collect();
    assert!(get(address, "/ready").starts_with("HTTP/1.1 200"));
    for mut silent in silent {
        silent.set_read_timeout(Some(Duration::from_secs(8))).expect("a timeout");
        let closed = silent.read_to_end(&mut Vec::new()).expect("it is closed before the timeout of a handshake");
        assert_eq!(closed, 0, "it has waited its turn, and was not refused");
    }
    clients[0].send_text(HEARTBEAT);
    clients[0].recv_text();
    drop(clients);
    eventually("the server recovers", || Peer::try_open(address, SOCKET).is_ok());
    let seconds = begun.elapsed().as_secs() as usize;
    server.signal("TERM");
    let log = server.into_log();
    assert!((1..=seconds + 2).contains(&count(&log, "ulimit")), "{log:#?}");
    assert_eq!(count(&log, "WARN"), count(&log, "ulimit"));
}
