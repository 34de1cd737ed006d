//! Tests that a slow transfer does not end a session. The kernel accepts a whole response at once, so to the server, a
//! client on a slow link looks like a client that waits before its next poll.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

const DEFAULT_WINDOW: Duration = Duration::from_secs(10);

/// A session with the default window, which has received the first response with these broadcasts of 100 kB.
fn receiving(broadcasts: usize) -> (TestServer, Clock, Poller, usize) {
    let (server, clock) = serve_paused(DEFAULT_WINDOW);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    for _ in 0..broadcasts {
        server.handle.broadcast("room:a", "news", json!({ "x": "x".repeat(100_000) })).expect("space");
    }
    clock.advance(Duration::ZERO);
    let received = poller.poll().messages().len();
    (server, clock, poller, received)
}

#[test]
fn a_session_lasts_as_long_as_its_response_can_take() {
    let (server, clock, _poller, _) = receiving(1);
    clock.advance(50 * SECOND);
    assert_eq!(server.handle.stats().disconnects, 0);
    clock.advance(15 * SECOND);
    assert_eq!(server.logged(), "room:a inactive");
}

#[test]
fn after_the_next_poll_silence_ends_the_session_as_usual() {
    let (server, clock, poller, _) = receiving(1);
    assert_eq!(finish_after(10 * SECOND, &clock, poller.hold()).status(), 204);
    clock.advance(15 * SECOND + PRECISION);
    assert_eq!(server.logged(), "room:a inactive");
}

/// A session of a client that counts messages. The client has polled the reply to its join.
fn counting() -> (TestServer, Clock, Poller) {
    let (server, clock) = serve_paused(DEFAULT_WINDOW);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    assert_eq!(poller.post(r#"["1","1","room:a","phx_join",{}]"#), 200);
    assert_eq!(poller.poll_with("&_wingbeat_cursor=0").messages().len(), 1);
    (server, clock, poller)
}

fn hold_counted(server: &TestServer, poller: &Poller) -> TcpStream {
    let mut stream = TcpStream::connect(server.running.local_addr()).expect("it listens");
    let request = get(&format!("{}&_wingbeat_cursor=1", poller.target()), "connection: close\r\n");
    stream.write_all(request.as_bytes()).expect("the server reads");
    stream
}

#[test]
fn a_session_waits_for_the_repeat_of_a_lost_poll() {
    let (server, clock, poller) = counting();
    // The response was lost.
    clock.advance(24 * SECOND);
    assert_eq!(poller.poll_with("&_wingbeat_cursor=0").messages().len(), 1);
    assert_eq!(finish_after(10 * SECOND, &clock, hold_counted(&server, &poller)).status(), 204);
    // The next poll was lost.
    clock.advance(24 * SECOND);
    assert_eq!(server.handle.stats().disconnects, 0);
    clock.advance(7 * SECOND);
    assert_eq!(server.logged(), "room:a inactive");
}

#[test]
fn a_session_does_not_wait_longer_for_a_client_that_has_aborted_its_poll() {
    let (server, clock, poller) = counting();
    let poll = hold_counted(&server, &poller);
    clock.advance(SECOND);
    drop(poll);
    wait_for_connections(&server, 1);
    clock.advance(15 * SECOND);
    assert_eq!(server.logged(), "room:a inactive");
}

#[test]
fn a_client_on_a_slow_link_gets_a_whole_burst() {
    let (_server, clock, poller, mut received) = receiving(15);
    clock.advance(45 * SECOND);
    received += poller.poll().messages().len();
    clock.advance(48 * SECOND);
    while received < 15 {
        let answer = poller.poll();
        assert_eq!(answer.status(), 200, "after {received} messages");
        received += answer.messages().len();
    }
}

#[test]
fn a_client_can_push_while_it_receives_a_response() {
    // An unread answer makes the connection stop reading, but the output stays within its limits.
    let (server, clock, poller, _) = receiving(9);
    clock.advance(Duration::ZERO);
    let body = super::behind_a_large_answer(r#"["1","2","room:a","ok",{}]"#);
    let post =
        poller.hold_post(&format!("content-type: application/x-ndjson\r\ncontent-length: {}", body.len()), &body);
    super::eventually("the first push is handled", || server.handle.stats().handled == 1);
    clock.advance(2 * SECOND);
    assert_eq!(server.handle.stats().handled, 1);
    clock.advance(8 * SECOND + PRECISION);
    assert_eq!((finish(post).status(), server.handle.stats().handled), (200, 2));
}

/// Begins a POST with a heartbeat, and sends its first `bytes` one by one, each after 9 s. The client does not poll.
fn trickle(bytes: usize) -> (TestServer, Clock, Poller, TcpStream) {
    let (server, clock) = serve_paused(DEFAULT_WINDOW);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    let mut post = poller.hold_post(&format!("content-length: {}", HEARTBEAT.len()), "");
    for byte in HEARTBEAT.bytes().take(bytes) {
        clock.advance(9 * SECOND);
        post.write_all(&[byte]).expect("the server reads");
    }
    (server, clock, poller, post)
}

#[test]
fn a_body_that_keeps_coming_is_no_silence() {
    let (_server, _clock, poller, mut post) = trickle(7);
    post.write_all(&HEARTBEAT.as_bytes()[7..]).expect("the server reads");
    assert_eq!(finish(post).status(), 200);
    assert_eq!(poller.poll().messages(), [HEARTBEAT_REPLY]);
}

#[test]
fn a_body_may_take_five_minutes() {
    let (_server, clock, _poller, post) = trickle(33);
    expect_held((300 - 33 * 9) * SECOND, &clock, &post);
    post.shutdown(Shutdown::Write).expect("a socket");
    assert!(finish(post).head.starts_with("http/1.1 400 "));
}
