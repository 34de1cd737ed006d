//! Tests long polling with plain HTTP requests (protocol.md). They are the requests of phoenix.js and of
//! Wingbeat's clients. Each row of `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such
//! as `ch_l1`.

mod budgets;
mod credentials;
mod repeats;
mod slow_links;

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use wingbeat_channels::{CheckOrigin, Config, Endpoint, History, LongPollOptions, MountOptions, not_found};
use wingbeat_testkit::{PATIENCE, ask, block_on, eventually};
use wingbeat_transport::{Context, Drain, Handler, Message, SocketOptions};

use crate::support::clock::{Clock, PRECISION};
use crate::support::poller::{Answer, Poller, get, ok};
use crate::support::room::RoomSocket;
use crate::support::{self, App, Client, Started, TestServer, serve_with};

/// Longer than any test, so no poll ends because of the window.
const LONG: Duration = Duration::from_secs(60);

fn serve(window: Duration) -> TestServer {
    serve_with(2, MountOptions::default().with_longpoll(LongPollOptions::new().with_window(window)))
}

/// A server and its paused clock. It has one worker, so no request is handled while the worker is in the middle of a
/// session's work.
fn serve_paused(window: Duration) -> (TestServer, Clock) {
    let server = serve_with(1, MountOptions::default().with_longpoll(LongPollOptions::new().with_window(window)));
    let clock = server.running.clock();
    (server, clock)
}

/// Checks that a request is held for `time`, and waits until its response begins.
#[track_caller]
fn expect_held(time: Duration, clock: &Clock, held: &TcpStream) {
    clock.advance(time - Duration::from_millis(1));
    held.set_nonblocking(true).expect("a socket");
    assert!(held.peek(&mut [0]).is_err(), "it is answered before {time:?}");
    held.set_nonblocking(false).expect("a socket");
    clock.advance(PRECISION);
    held.peek(&mut [0]).expect("an answer in time");
}

#[track_caller]
fn finish_after(time: Duration, clock: &Clock, held: TcpStream) -> Answer {
    expect_held(time, clock, &held);
    finish(held)
}

/// Waits until the server has this number of connections, including sessions.
#[track_caller]
fn wait_for_connections(server: &TestServer, expected: usize) {
    eventually(&format!("{expected} connections"), || server.running.connections() == expected);
}

/// Reads the response to a poll that was sent by `hold`.
#[track_caller]
fn finish(mut stream: TcpStream) -> Answer {
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer in time");
    Answer::of(&answer)
}

const SOCKET: &str = "/socket/longpoll?vsn=2.0.0";
const HEARTBEAT: &str = r#"[null,"hb","phoenix","heartbeat",{}]"#;
const HEARTBEAT_REPLY: &str = r#"[null,"hb","phoenix","phx_reply",{"response":{},"status":"ok"}]"#;

#[test]
fn ch_l1_l14_the_first_poll_opens_a_session() {
    let server = serve(LONG);
    let address = server.running.local_addr();
    for path in
        [SOCKET, "/socket/longpoll/?vsn=2.0.0", "/ws/7/longpoll?vsn=2.0.0", "/socket/longpoll?a=1&&b&vsn=2.0.0&"]
    {
        let answer = ask(address, &get(path, ""));
        assert!(answer.contains(r#"{"messages":[],"status":410,"token":"SFMyNTY."#), "{answer}");
        let head = Answer::of(&answer).head;
        assert!(head.starts_with("http/1.1 200 ok\r\n"), "{head}");
        for line in [
            "cache-control: no-store",
            "vary: accept, authorization, cookie, last-event-id, x-phoenix-authtoken, x-phoenix-longpoll-token",
            "access-control-allow-origin: *",
            "content-type: application/json; charset=utf-8",
        ] {
            assert!(head.contains(line), "{line} in {head}");
        }
    }
    // The application does not get the random part with which the browser client avoids caches.
    let poller = Poller::open(address, "/ws/7/longpoll?vsn=2.0.0&n[m]=1&_wingbeat_cursor=new-k3x");
    poller.post(r#"["1","1","room:whoami","phx_join",{}]"#);
    let whoami = r#"{"id":"users:7","params":{"n":{"m":"1"},"uid":"7","vsn":"2.0.0"}}"#;
    assert_eq!(poller.poll().messages(), [ok("1", "room:whoami", whoami)]);
    // Each session is a connection. The connections of the requests end soon.
    wait_for_connections(&server, 5);
}

#[test]
fn ch_l2_the_session_token_is_in_a_header_or_in_the_query() {
    let server = serve(LONG);
    let address = server.running.local_addr();
    let poller = Poller::open(address, SOCKET);
    let token = &poller.token;
    let status_of = |query: &str, header: &str| {
        assert_eq!(poller.post(HEARTBEAT), 200);
        let more = if header.is_empty() { String::new() } else { format!("x-phoenix-longpoll-token: {header}\r\n") };
        Answer::of(&ask(address, &get(&format!("{SOCKET}{query}"), &more))).status()
    };
    assert_eq!(status_of(&format!("&token={token}"), ""), 200);
    assert_eq!(status_of("", token), 200);
    assert_eq!(status_of("&token=garbage", token), 200, "the header wins");
    assert_eq!(status_of(&format!("&token={token}"), "garbage"), 410);
    let body = format!(
        "POST {SOCKET} HTTP/1.1\r\nhost: h\r\nx-phoenix-longpoll-token: {token}\r\ncontent-type: application/x-ndjson\r\ncontent-length: 36\r\n\r\n{HEARTBEAT}"
    );
    assert_eq!(Answer::of(&ask(address, &body)).status(), 200);
}

/// Older clients append the session's token to the URL, even if the application has its own parameter `token`.
#[test]
fn an_ended_session_does_not_hide_the_applications_token() {
    let server = serve(LONG);
    let address = server.running.local_addr();
    let token = server.handle.tokens().sign("user socket", &7).expect("a token");
    let path = format!("/socket/longpoll?vsn=2.0.0&token={token}");
    let poller = Poller::open(address, &path);
    assert_eq!(poller.post("[not json"), 408);
    let answer = poller.poll();
    assert_eq!(answer.status(), 410, "the application is asked about its own");
    let poller = Poller { token: answer.token(), ..poller };
    assert_eq!(poller.post(HEARTBEAT), 200);
    let refused = ask(address, &get("/socket/longpoll?vsn=2.0.0&token=garbage", ""));
    assert_eq!(Answer::of(&refused).status(), 403, "and about any that is not ours");
}

#[test]
fn ch_r33_long_poll_clients_are_listed() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), "/ws/7/longpoll?vsn=2.0.0");
    poller.join("room:a");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let sockets = runtime.block_on(server.handle.list_sockets());
    let shown: Vec<_> = sockets.iter().map(|socket| (socket.id.as_deref(), socket.channels)).collect();
    assert_eq!(shown, [(Some("users:7"), 1)]);
    let channels = runtime.block_on(server.handle.list_channels(sockets[0].connection)).expect("it is there");
    assert_eq!(channels.iter().map(|channel| channel.topic.as_str()).collect::<Vec<_>>(), ["room:a"]);
}

#[test]
fn ch_l3_a_poll_is_held_for_the_window() {
    let window = Duration::from_millis(250);
    let (server, clock) = serve_paused(window);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    for _ in 0..4 {
        let answer = finish_after(window, &clock, poller.hold());
        assert_eq!((answer.status(), answer.token()), (204, poller.token.clone()));
        assert_eq!(answer.messages(), [""; 0]);
    }
}

#[test]
fn ch_l4_l5_a_held_poll_is_answered_at_once_with_strings() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    let held = poller.hold();
    server.handle.broadcast("room:a", "news", json!({ "from": "\"server\"" })).expect("JSON");
    let answer = finish(held);
    assert_eq!((answer.status(), answer.token()), (200, poller.token.clone()));
    assert_eq!(answer.messages(), [r#"[null,null,"room:a","news",{"from":"\"server\""}]"#]);
}

#[test]
fn a_newer_poll_replaces_the_one_that_is_held() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    let older = poller.hold();
    // The second poll may arrive first, and is then superseded itself. In either case, one of the two waits.
    let newer = poller.hold();
    for stream in [&older, &newer] {
        stream.set_nonblocking(true).expect("a socket");
    }
    let is_over = |stream: &TcpStream| stream.peek(&mut [0]).is_ok();
    eventually("one of them is answered", || is_over(&older) != is_over(&newer));
    let (over, held) = if is_over(&older) { (older, newer) } else { (newer, older) };
    for stream in [&over, &held] {
        stream.set_nonblocking(false).expect("a socket");
    }
    assert_eq!(finish(over).status(), 204);
    assert_eq!(poller.post(HEARTBEAT), 200);
    assert_eq!(finish(held).messages(), [HEARTBEAT_REPLY]);
}

#[test]
fn ch_l6_lines_are_handled_in_order() {
    let server = serve(LONG);
    let join = r#"["1","1","room:a","phx_join",{}]"#;
    let echo = r#"["1","2","room:a","echo",{"s":"ż\n"}]"#;
    for end in ["\n", "\r\n"] {
        let poller = Poller::open(server.running.local_addr(), SOCKET);
        assert_eq!(poller.post(&format!("{HEARTBEAT}{end}{join}{end}{echo}{end}")), 200, "a line break may end it");
        let answer = poller.poll();
        let replies = [HEARTBEAT_REPLY.to_owned(), ok("1", "room:a", "{}"), ok("2", "room:a", r#"{"s":"ż\n"}"#)];
        assert_eq!(answer.messages(), replies);
    }
}

#[test]
fn ch_l7_a_body_of_another_type_is_one_text() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    for content_type in ["application/json", "text/plain"] {
        assert_eq!(Answer::of(&poller.post_as(content_type, &format!("\n{HEARTBEAT}\n"))).status(), 200);
        assert_eq!(poller.poll().messages(), [HEARTBEAT_REPLY]);
    }
}

#[test]
fn ch_l8_a_batch_has_at_most_100_lines() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    let lines: Vec<_> = (1..=101).map(|n| format!(r#"[null,"{n}","phoenix","heartbeat",{{}}]"#)).collect();
    assert_eq!(poller.post(&lines[..100].join("\n")), 200);
    assert_eq!(poller.poll().messages().len(), 100);
    assert_eq!(poller.post(&lines.join("\n")), 408, "the last line is dropped");
    assert_eq!(poller.poll().messages().len(), 100);
    assert_eq!(poller.post(HEARTBEAT), 200);
    assert_eq!(poller.poll().messages(), [HEARTBEAT_REPLY], "and the next is no worse for it");
}

/// The server does not read the body of a request before it sends `100 Continue`.
#[test]
fn one_body_of_a_session_is_read_at_a_time() {
    let window = Duration::from_millis(500);
    let (server, clock) = serve_paused(window);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    let begin = || poller.hold_post(&format!("expect: 100-continue\r\ncontent-length: {}", HEARTBEAT.len()), "");
    let go_on = "HTTP/1.1 100 Continue\r\n\r\n";
    let mut first = begin();
    let mut told = vec![0; go_on.len()];
    first.read_exact(&mut told).expect("an answer in time");
    assert_eq!(told, go_on.as_bytes());
    let second = finish_after(window, &clock, begin());
    assert!(second.head.starts_with("http/1.1 200 "), "not asked to go on: {}", second.head);
    assert_eq!(second.status(), 408);
    first.write_all(HEARTBEAT.as_bytes()).expect("the server reads");
    assert_eq!(finish(first).status(), 200);
    assert_eq!(poller.post(HEARTBEAT), 200, "and then it is the next one's turn");
}

#[test]
fn ch_l10_l17_a_session_that_was_disconnected_is_gone() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), "/socket/longpoll?vsn=2.0.0&uid=7");
    poller.join("room:a");
    let held = poller.hold();
    server.handle.disconnect("users:7").expect("the workers take it");
    assert_eq!(server.logged(), "room:a closed");
    let held = finish(held).status();
    assert!(held == 204 || held == 410, "{held}: the session ends while it is held, or before");
    assert_eq!(poller.post(HEARTBEAT), 410);
    let answer = poller.poll();
    assert_eq!(answer.status(), 410);
    assert_ne!(answer.token(), poller.token, "a session of its own");
    let poller = Poller { token: answer.token(), ..poller };
    assert_eq!(poller.post(HEARTBEAT), 200);
}

#[test]
fn a_poll_that_finds_its_session_ending_opens_the_next_one() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    assert_eq!(poller.post(HEARTBEAT), 200);
    // The reply is not confirmed yet, which keeps the session until the next poll, as a busy worker would.
    assert_eq!(poller.poll_with("&_wingbeat_cursor=0").messages().len(), 1);
    assert_eq!(poller.post("[not json"), 408);
    let answer = poller.poll_with("&_wingbeat_cursor=1");
    assert_eq!(answer.status(), 410);
    assert_ne!(answer.token(), poller.token);
}

#[test]
fn messages_from_before_a_disconnect_are_still_delivered() {
    let (server, _clock) = serve_paused(LONG);
    let poller = Poller::open(server.running.local_addr(), "/socket/longpoll?vsn=2.0.0&uid=7");
    poller.join("room:a");
    server.handle.broadcast("room:a", "news", json!({})).expect("JSON");
    server.handle.disconnect("users:7").expect("the workers take it");
    assert_eq!(server.logged(), "room:a closed");
    assert_eq!(poller.post(HEARTBEAT), 410, "it hears nothing any more");
    assert_eq!(poller.poll().messages(), [r#"[null,null,"room:a","news",{}]"#]);
    assert_eq!(poller.poll().status(), 410);
}

#[test]
fn ch_l17_a_drain_ends_sessions() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    let held = poller.hold();
    // One connection is the session, the other one is the waiting poll.
    wait_for_connections(&server, 2);
    let log =
        server.into_log(|mut running| running.clock().finish(running.drain(Drain::default().with_within(PATIENCE))));
    assert_eq!(log.recv_timeout(PATIENCE).as_deref(), Ok("room:a draining"));
    let held = finish(held).status();
    assert!(held == 204 || held == 410, "{held}: it is answered before the server is gone");
}

#[test]
fn ch_l11_messages_that_are_not_accepted_before_the_timeout_are_answered_with_408() {
    let window = Duration::from_secs(3);
    let (server, clock) = serve_paused(window);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    // The client does not poll for the replies, so the connection stops reading, long before it would be closed.
    let payload = "x".repeat(10_000);
    let echo = |n| format!(r#"["1","{n}","room:a","echo",{{"x":"{payload}"}}]"#);
    let body = (2..42).map(echo).collect::<Vec<_>>().join("\n");
    let held =
        poller.hold_post(&format!("content-type: application/x-ndjson\r\ncontent-length: {}", body.len()), &body);
    eventually("the server has read the body", || server.handle.stats().handled > 0);
    assert_eq!(finish_after(window, &clock, held).status(), 408);
    let handled = server.handle.stats().handled;
    assert!((1..40).contains(&handled), "{handled}");
    // When the client polls again, it gets the replies to the pushes that were handled. The rest of the body is never
    // handled.
    let mut replies = 0;
    while replies < handled {
        replies += poller.poll().messages().len() as u64;
    }
    assert_eq!(poller.post(HEARTBEAT), 200);
    assert_eq!(poller.poll().messages(), [HEARTBEAT_REPLY]);
    assert_eq!((replies, server.handle.stats().handled), (handled, handled));
}

/// A body whose first push has so large an answer that the server stops reading from a client that is behind.
fn behind_a_large_answer(push: &str) -> String {
    let echo = format!(r#"["1","9","room:a","echo",{{"x":"{}"}}]"#, "x".repeat(70_000));
    format!("{echo}\n{push}")
}

#[test]
fn a_post_that_waits_is_refused_when_its_session_is_disconnected() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), "/socket/longpoll?vsn=2.0.0&uid=7");
    poller.join("room:a");
    let mut other = server.connect();
    other.join("1", "room:a");
    for _ in 0..30 {
        server.handle.broadcast("room:a", "news", json!({ "x": "x".repeat(10_000) })).expect("JSON");
        other.recv();
    }
    // Wait until all workers have handled the broadcasts, because the session may be on the other worker.
    block_on(server.handle.list_sockets());
    std::thread::scope(|scope| {
        let post = scope.spawn(|| poller.post(&behind_a_large_answer(r#"["1","2","room:a","shout",{}]"#)));
        eventually("the first push is handled", || server.handle.stats().handled == 1);
        server.handle.disconnect("users:7").expect("the workers take it");
        assert!(matches!(post.join().expect("an answer at once"), 408 | 410));
    });
    while poller.poll().status() != 410 {}
    other.expect_silence();
}

#[test]
fn a_message_that_ends_its_session_was_accepted() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), "/socket/longpoll?vsn=2.0.0&uid=7");
    poller.join("room:a");
    assert_eq!(poller.post(r#"["1","2","room:a","disconnect_me",{}]"#), 200);
}

#[test]
fn no_line_of_a_body_with_an_error_is_handled() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    let answer = poller.post_as("application/x-ndjson", "[\"1\",\"1\",\"room:a\",\"phx_join\",{}]\n***");
    assert!(answer.starts_with("HTTP/1.1 500 "), "{answer}");
    assert_eq!(poller.post(HEARTBEAT), 200);
    assert_eq!(poller.poll().messages(), [HEARTBEAT_REPLY]);
}

/// Most clients read the response only after they have sent the whole body. The body in this test is larger than all
/// buffers.
#[test]
fn a_refusal_reaches_a_client_that_is_still_sending() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    let body = " ".repeat(20_000_000);
    let answer = poller.post_as("application/x-ndjson", &body);
    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    let post =
        |fields: &str, body: &str| format!("POST {} HTTP/1.1\r\nhost: h\r\n{fields}\r\n\r\n{body}", poller.target());
    let chunked = post("transfer-encoding: chunked", &format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len()));
    assert!(ask(poller.address, &chunked).starts_with("HTTP/1.1 400 "));
    let foreign = post(&format!("origin: http://evil.example\r\ncontent-length: {}", body.len()), &body);
    assert_eq!(Answer::of(&ask(poller.address, &foreign)).status(), 403);
    assert_eq!(Poller { token: "gone".into(), ..poller }.post(&body), 410);
}

#[test]
fn a_full_server_tells_a_client_that_is_still_sending() {
    let mut config = Config::new();
    config.transport.max_connections = 0;
    let running = raw(config, LongPollOptions::new());
    let poller = Poller { address: running.local_addr(), path: "/raw/longpoll?a=1".into(), token: "any".into() };
    let answer = poller.post_as("application/x-ndjson", &" ".repeat(20_000_000));
    assert!(answer.starts_with("HTTP/1.1 503 "), "{answer}");
}

#[test]
fn a_client_that_polls_slowly_can_still_send() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    // The broadcasts are so large that no later reply reaches the session's buffer, but not so large that the
    // connection stops reading.
    let payload = "x".repeat(10_000);
    for _ in 0..8 {
        server.handle.broadcast("room:a", "news", json!({ "x": payload })).expect("JSON");
    }
    assert_eq!(poller.post(HEARTBEAT), 200);
    let mut heard = 0;
    while heard < 9 {
        heard += poller.poll().messages().len();
    }
}

#[test]
fn bad_messages_end_the_session_at_once() {
    let (server, _clock) = serve_paused(LONG);
    let address = server.running.local_addr();
    let poller = Poller::open(address, SOCKET);
    assert_eq!(poller.post("[not json"), 408, "it will never be accepted");
    assert_eq!((poller.post(HEARTBEAT), poller.poll().status()), (410, 410));
    // A line that is neither text nor base64 gets an error.
    let poller = Poller::open(address, SOCKET);
    let answer = poller.post_as("application/x-ndjson", "***");
    assert!(answer.starts_with("HTTP/1.1 500 ") && answer.contains("access-control-allow-origin: *"), "{answer}");
    assert!(poller.post_as("application/x-ndjson", "[\u{7f}\n").contains("408"));
}

#[test]
fn ch_l12_refusals_are_in_the_body() {
    let longpoll = LongPollOptions::new();
    let options = MountOptions::default()
        .with_check_origin(CheckOrigin::List(vec!["http://good.example".parse().expect("an origin")]))
        .with_longpoll(longpoll);
    let server = serve_with(1, options.clone());
    let address = server.running.local_addr();
    let refused = |target: &str, more: &str| {
        let answer = ask(address, &get(target, more));
        assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
        assert!(answer.ends_with("\r\n\r\n{\"status\":403}"), "{answer}");
    };
    refused("/socket/longpoll?vsn=2.0.0&why=", "");
    refused("/socket/longpoll?vsn=2.0.0&why=not_you", "");
    for vsn in ["3.0.0", "2.0", "2.1.0", "x"] {
        refused(&format!("/socket/longpoll?vsn={vsn}"), "");
    }
    refused("/socket/longpoll?vsn[]=2.0.0", "");
    refused(SOCKET, "origin: http://evil.example\r\n");
    let good = ask(address, &get(SOCKET, "origin: http://good.example\r\n"));
    assert_eq!(Answer::of(&good).status(), 410);
    let post =
        format!("POST {SOCKET} HTTP/1.1\r\nhost: h\r\norigin: http://evil.example\r\ncontent-length: 2\r\n\r\n[]");
    assert_eq!(Answer::of(&ask(address, &post)).status(), 403);
    let panic = ask(address, &get("/socket/longpoll?vsn=2.0.0&why=panic", ""));
    assert!(panic.starts_with("HTTP/1.1 500 "), "{panic}");
    assert!(ask(address, &get("/socket/longpoll?%FF", "")).starts_with("HTTP/1.1 400 "));

    let longpoll = LongPollOptions::new().with_check_origin(CheckOrigin::Any);
    let options = options.with_longpoll(longpoll);
    let server = serve_with(1, options);
    let evil = ask(server.running.local_addr(), &get(SOCKET, "origin: http://evil.example\r\n"));
    assert_eq!(Answer::of(&evil).status(), 410, "it may be polled by other pages than those that may open a WebSocket");
}

#[test]
fn ch_l13_preflight_requests_are_answered() {
    let server = serve_with(
        1,
        MountOptions::default().with_check_origin(CheckOrigin::Any).with_longpoll(LongPollOptions::new()),
    );
    let address = server.running.local_addr();
    let answer = ask(
        address,
        &format!(
            "OPTIONS {SOCKET} HTTP/1.1\r\nhost: h\r\norigin: http://x.example\r\naccess-control-request-method: POST\r\naccess-control-request-headers: content-type, x-a\r\n\r\n"
        ),
    );
    for line in [
        "HTTP/1.1 200 OK",
        "access-control-allow-origin: *",
        "access-control-allow-headers: content-type, x-a",
        "access-control-allow-methods: get, post, options",
        "access-control-max-age: 3600",
        "content-length: 0",
    ] {
        assert!(answer.contains(line), "{line} in {answer}");
    }
    for method in ["PUT", "DELETE", "PATCH"] {
        assert!(ask(address, &format!("{method} {SOCKET} HTTP/1.1\r\nhost: h\r\n\r\n")).starts_with("HTTP/1.1 400 "));
    }
}

#[test]
fn ch_l15_a_session_that_nobody_polls_ends() {
    let window = Duration::from_millis(400);
    let (server, clock) = serve_paused(window);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    for _ in 0..3 {
        assert_eq!(finish_after(window, &clock, poller.hold()).status(), 204, "who polls stays");
    }
    clock.advance(window);
    assert_eq!(server.handle.stats().disconnects, 0, "it has ended within a window after the last poll");
    clock.advance(window);
    assert_eq!(server.logged(), "room:a inactive");
    assert_eq!(poller.post(HEARTBEAT), 410);
    assert_eq!(poller.poll().status(), 410);
}

#[test]
fn ch_l19_replies_come_with_the_poll() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    assert_eq!(poller.post(r#"["1","2","room:a","fail",{}]"#), 200, "that it was refused is said elsewhere");
    let refused = r#"["1","2","room:a","phx_reply",{"response":{"reason":"no"},"status":"error"}]"#;
    assert_eq!(poller.poll().messages(), [refused]);
}

/// A client that sends a cursor gets lost messages again.
#[test]
fn clients_that_send_a_cursor_get_lost_messages_again() {
    let server = serve(LONG);
    let address = server.running.local_addr();
    let opened = Answer::of(&ask(address, &get(&format!("{SOCKET}&_wingbeat_cursor=0"), "")));
    assert_eq!(opened.body["cursor"], 0);
    let poller = Poller { address, path: SOCKET.into(), token: opened.token() };
    let beat = |n| format!(r#"[null,"{n}","phoenix","heartbeat",{{}}]"#);
    let reply = |n| format!(r#"[null,"{n}","phoenix","phx_reply",{{"response":{{}},"status":"ok"}}]"#);
    assert_eq!(poller.post(&format!("{}\n{}", beat(1), beat(2))), 200);
    for _ in 0..2 {
        let answer = poller.poll_with("&_wingbeat_cursor=0");
        assert_eq!(answer.messages(), [reply(1), reply(2)]);
        assert_eq!(answer.body["cursor"], 2);
    }
    assert_eq!(poller.poll_with("&_wingbeat_cursor=1").messages(), [reply(2)]);
    assert_eq!(poller.post(&beat(3)), 200);
    let answer = poller.poll_with("&_wingbeat_cursor=2");
    assert_eq!((answer.messages(), &answer.body["cursor"]), (vec![&*reply(3)], &json!(3)));
}

/// The application gets its own parameters, but not those of the long-poll client.
#[test]
fn the_application_does_not_get_the_params_of_the_long_poll_client() {
    let server = serve(LONG);
    let address = server.running.local_addr();
    let path = "/ws/7/longpoll?cursor=5&vsn=2.0.0";
    let plain = Answer::of(&ask(address, &get(path, "")));
    assert_eq!(plain.body.get("cursor"), None, "it does not count");
    let ours = "&_wingbeat_cursor=0&_wingbeat_binary=object";
    let opened = Answer::of(&ask(address, &get(&format!("{path}{ours}"), "")));
    assert_eq!(opened.body["cursor"], 0);
    let poller = Poller { address, path: path.into(), token: opened.token() };
    poller.post(r#"["1","1","room:whoami","phx_join",{}]"#);
    let whoami = r#"{"id":"users:7","params":{"cursor":"5","uid":"7","vsn":"2.0.0"}}"#;
    assert_eq!(poller.poll_with("&_wingbeat_cursor=0").messages(), [ok("1", "room:whoami", whoami)]);
}

/// Wingbeat's clients take a string for text only if the response says that binary messages are objects.
#[test]
fn ch_l9_a_client_with_a_cursor_is_told_that_binary_messages_are_objects() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    let push = [&[0, 1, 1, 6, 4], "12room:aecho".as_bytes(), &[0, 255]].concat();
    assert_eq!(poller.post(&STANDARD.encode(push)), 200);
    let reply = [&[1, 1, 1, 6, 2], "12room:aok".as_bytes(), &[0, 255]].concat();
    for query in ["&_wingbeat_cursor=1&_wingbeat_binary=object", "&_wingbeat_cursor=1"] {
        let answer = poller.poll_with(query);
        assert_eq!(answer.binary(), reply, "{query}");
        assert_eq!(answer.body["binary"], "object", "{query}");
    }
}

/// Without a cursor, messages count as received when they were written. If the client disconnects before, it gets them
/// with the next poll.
#[test]
fn a_client_that_hangs_up_while_it_waits_loses_nothing() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    wait_for_connections(&server, 1);
    let held = poller.hold();
    wait_for_connections(&server, 2);
    held.shutdown(Shutdown::Both).expect("a socket");
    wait_for_connections(&server, 1);
    assert_eq!(poller.post(HEARTBEAT), 200);
    assert_eq!(poller.poll().messages(), [HEARTBEAT_REPLY], "taken by the next poll");
    assert_eq!(poller.post(r#"["1","3","room:a","ok",{}]"#), 200);
    assert_eq!(poller.poll().messages(), [ok("3", "room:a", "{}")], "and told once");
}

#[test]
fn messages_that_nobody_polls_for_are_limited() {
    let (server, clock) = serve_paused(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    // More than a burst may have.
    let payload = "x".repeat(600_000);
    for _ in 0..50 {
        server.handle.broadcast("room:a", "news", json!({ "x": payload })).expect("JSON");
    }
    // Advance by the close timeout.
    clock.advance(Duration::from_secs(5) + 2 * PRECISION);
    assert_eq!(server.logged(), "room:a closed", "a slow consumer");
    assert_eq!(poller.post(HEARTBEAT), 410);
}

#[test]
fn session_tokens_are_valid_for_one_mount_and_expire_in_real_time() {
    let server = serve_with(
        1,
        MountOptions::default().with_longpoll(LongPollOptions::new().with_max_age(Duration::from_millis(1))),
    );
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    eventually("the token is too old", || poller.post(HEARTBEAT) == 410);
    let server = serve(LONG);
    let elsewhere = Poller::open(server.running.local_addr(), "/ws/1/longpoll?vsn=2.0.0");
    let poller = Poller { path: SOCKET.into(), ..elsewhere };
    assert_eq!(poller.post(HEARTBEAT), 410);
}

/// A long-poll client sends no heartbeats, so it cannot get its position in the history from their replies.
#[test]
fn a_client_that_polls_on_has_no_gap_in_a_quiet_topic() {
    let window = Duration::from_millis(400);
    let polled = LongPollOptions::new().with_window(window);
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let endpoint = Endpoint::new(config)
        .with_state(App { gate: Arc::new(Semaphore::new(0)), log: channel().0 })
        .socket_with::<RoomSocket>("/socket", MountOptions::default().with_longpoll(polled))
        // There is no space for any message, and the server remembers only the last topic that has lost one.
        .with_history("room:*", History::new().with_max_bytes(1));
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let clock = running.clock();
    let poller = Poller::open(running.local_addr(), SOCKET);
    let position = || {
        let held = poller.hold();
        clock.advance(window + PRECISION);
        let answer = finish(held);
        let told: Value = serde_json::from_str(answer.messages().last()?).expect("JSON");
        assert_eq!(told[3], "phx_history", "{told}");
        Some(told[4]["at"].clone())
    };
    assert_eq!(poller.post(r#"["1","1","room:quiet","phx_join",{"phx_history":{}}]"#), 200);
    let old = position().expect("the answer to the join");
    for topic in ["room:loud", "room:louder"] {
        handle.broadcast(topic, "said", json!({})).expect("the workers live");
    }
    let new = (0..10).filter_map(|_| position()).find(|at| *at != old).expect("a new position");
    for (at, state) in [(old, "gap"), (new, "recovered")] {
        let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
        client.send(&json!(["1", "1", "room:quiet", "phx_join", { "phx_history": { "at": at } }]).to_string());
        client.expect(&[&ok("1", "room:quiet", "{}")]);
        let told = client.recv();
        assert!(told.contains(&format!(r#""state":"{state}""#)), "{told}");
    }
}

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

fn raw(config: Config, longpoll: LongPollOptions) -> Started {
    let options = SocketOptions::default().with_check_origin(CheckOrigin::Any);
    let endpoint = Endpoint::new(config.with_listen(([127, 0, 0, 1], 0).into()).with_threads(1));
    let endpoint = endpoint.handler("/raw", options, Some(longpoll), |request| match request.query() {
        Some(query) if query.contains("reject") => Err(http::Response::default()),
        _ => Ok(Echo),
    });
    Started::of(endpoint.start(not_found()).expect("a loopback port"))
}

/// The formats that phoenix.js sends and expects since 1.8.17.
#[test]
fn ch_l9_r31_binary_messages_are_base64_for_raw_handlers_too() {
    let running = raw(Config::new(), LongPollOptions::new());
    let poller = Poller::open(running.local_addr(), "/raw/longpoll?a=1");
    let bytes: Vec<u8> = (0..=255).collect();
    let line = STANDARD.encode(&bytes);
    for line in [line.clone(), json!({ "binary": line }).to_string()] {
        assert_eq!(poller.post(&line), 200);
        assert_eq!(poller.poll().binary(), bytes, "{line}");
    }
    assert_eq!(Answer::of(&poller.post_as("text/plain", "hello")).status(), 200);
    assert_eq!(poller.poll().messages(), ["hello"]);
    let mut client = support::Client::connect(running.local_addr(), "/raw/websocket");
    client.send("hello");
    assert_eq!(client.recv(), "hello", "by a WebSocket as well");
    let refused = ask(running.local_addr(), &get("/raw/longpoll?reject=1", ""));
    assert_eq!(Answer::of(&refused).status(), 403);
}

#[test]
fn bodies_and_sessions_have_limits() {
    let mut config = Config::new();
    config.transport = config.transport.with_max_connections(3);
    let body_timeout = Duration::from_millis(100);
    let running = raw(config, LongPollOptions::new().with_body_limits(10, body_timeout));
    let clock = running.clock();
    let address = running.local_addr();
    let poller = Poller::open(address, "/raw/longpoll?a=1");
    assert_eq!(poller.post("[1]\n[2345]"), 200, "ten bytes");
    assert_eq!(poller.poll().messages(), ["[1]", "[2345]"]);
    assert!(poller.post_as("application/x-ndjson", "[1]\n[2]\n[3]").starts_with("HTTP/1.1 400 "));
    let slow = poller.hold_post("content-length: 9", "[");
    expect_held(body_timeout, &clock, &slow);
    // End the request: after its response, the server still waits for the rest of the body.
    slow.shutdown(Shutdown::Write).expect("a socket");
    let slow = finish(slow);
    assert!(slow.head.starts_with("http/1.1 400 "), "{}", slow.head);
    eventually("the server notices that the requests have ended", || running.connections() <= 1);
    // There are three connections: two sessions, and the one that sends the request.
    let _second = Poller::open(address, "/raw/longpoll?a=1");
    eventually("a third is refused", || ask(address, &get("/raw/longpoll?a=1", "")).starts_with("HTTP/1.1 503 "));
}

#[test]
fn many_clients_poll_at_once_and_get_their_own_replies() {
    let server = serve(LONG);
    let address = server.running.local_addr();
    let (done, all_done) = channel();
    for n in 0..8 {
        let done = done.clone();
        std::thread::spawn(move || {
            let poller = Poller::open(address, SOCKET);
            let topic = format!("room:{n}");
            poller.join(&topic);
            for message_ref in 2..12 {
                let held = poller.hold();
                let echo = format!(r#"["1","{message_ref}","{topic}","echo",{{"n":{n}}}]"#);
                assert_eq!(poller.post(&echo), 200);
                assert_eq!(finish(held).messages(), [ok(&message_ref.to_string(), &topic, &format!(r#"{{"n":{n}}}"#))]);
            }
            done.send(n).expect("the test waits");
        });
    }
    for _ in 0..8 {
        all_done.recv_timeout(PATIENCE).expect("all are answered");
    }
}

#[test]
fn a_client_can_push_while_it_catches_up_with_a_burst() {
    let (server, _clock) = serve_paused(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:burst");
    for _ in 0..20 {
        server.handle.broadcast("room:burst", "news", json!({ "x": "x".repeat(100_000) })).expect("space");
    }
    let mut messages = poller.poll().messages().len();
    assert_eq!(poller.post(r#"["1","2","room:burst","echo",{}]"#), 200);
    while messages < 21 {
        messages += poller.poll().messages().len();
    }
}
