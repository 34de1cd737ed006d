//! Tests that long-poll sessions count towards the memory budgets. A server with 8 MiB of memory has 2 MiB for input,
//! and 2 MiB for output.

use super::*;

fn joined(count: usize) -> (TestServer, Clock, Vec<Poller>) {
    let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    config.transport = config.transport.with_memory_bytes(8 << 20);
    let server = support::serve_config(config, MountOptions::default().with_longpoll(LongPollOptions::new()));
    let clock = server.running.clock();
    let pollers: Vec<_> = (0..count).map(|_| Poller::open(server.running.local_addr(), SOCKET)).collect();
    pollers.iter().for_each(|poller| poller.join("room:a"));
    (server, clock, pollers)
}

fn broadcast(server: &TestServer, clock: &Clock, bytes: usize) {
    server.handle.broadcast("room:a", "news", json!({ "x": "x".repeat(bytes) })).expect("space");
    clock.advance(Duration::ZERO);
}

#[test]
fn all_sessions_get_a_broadcast_whose_copies_would_exceed_the_budget() {
    let (server, clock, pollers) = joined(20);
    let polls: Vec<_> = pollers.iter().map(Poller::hold).collect();
    broadcast(&server, &clock, 200_000);
    std::thread::scope(|scope| {
        for poll in polls {
            scope.spawn(|| assert!(finish(poll).messages()[0].len() > 200_000));
        }
    });
}

#[test]
fn slow_clients_share_a_broadcast_and_keep_their_sessions() {
    let (server, clock, pollers) = joined(20);
    broadcast(&server, &clock, 400_000);
    // For a client that sends a cursor, the session keeps the message until the next poll.
    pollers.iter().for_each(|poller| assert!(poller.poll_with("&_wingbeat_cursor=1").messages()[0].len() > 400_000));
    clock.advance(Duration::from_secs(14));
    broadcast(&server, &clock, 20_000);
    pollers.iter().for_each(|poller| assert!(poller.poll_with("&_wingbeat_cursor=2").messages()[0].len() > 20_000));
}

#[test]
fn a_full_budget_ends_the_session_that_has_stopped_and_spares_those_that_share() {
    let (server, clock, pollers) = joined(20);
    broadcast(&server, &clock, 100_000);
    let [stopped, reader] = ["room:stopped", "room:reader"].map(|topic| {
        clock.advance(Duration::from_secs(6));
        let poller = Poller::open(server.running.local_addr(), SOCKET);
        poller.join(topic);
        server.handle.broadcast(topic, "news", json!({ "x": "x".repeat(1_000_000) })).expect("space");
        clock.advance(Duration::ZERO);
        poller
    });
    assert_eq!(stopped.poll().status(), 410);
    assert!(pollers.iter().chain([&reader]).all(|poller| poller.poll().messages().len() == 1));
}

#[test]
fn sessions_that_do_not_poll_keep_no_client_waiting() {
    let (server, clock, pollers) = joined(10);
    broadcast(&server, &clock, 300_000);
    // The clock stands still, so no session is ended to make space.
    for poller in pollers.iter().rev() {
        assert!(poller.poll().messages()[0].len() > 300_000);
    }
}

#[test]
fn all_sessions_get_a_burst_of_small_messages_whose_copies_would_exceed_the_budget() {
    let (server, clock, pollers) = joined(30);
    (0..6).for_each(|_| broadcast(&server, &clock, 10_000));
    let count_polls = |poller: &Poller| {
        let (mut messages, mut polls) = (0, 0);
        while messages < 6 {
            let answer = poller.poll();
            assert_eq!(answer.status(), 200);
            (messages, polls) = (messages + answer.messages().len(), polls + 1);
        }
        polls
    };
    let polls: usize = pollers.iter().map(count_polls).sum();
    assert!(polls > pollers.len(), "the sessions did not all have their copies at once");
}

#[test]
fn a_post_that_has_stopped_gets_503_when_another_needs_its_memory() {
    let (_server, clock, pollers) = joined(2);
    let stopped = pollers[0].hold_post("content-length: 1000000", " ");
    clock.advance(Duration::ZERO);
    let heartbeat = json!([null, "1", "phoenix", "heartbeat", { "x": "x".repeat(70_000) }]).to_string();
    let waiting = pollers[1].hold_post(&format!("content-length: {}", heartbeat.len()), &heartbeat);
    (0..12).for_each(|_| clock.advance(Duration::from_millis(510)));
    let mut status = [0; 12];
    (&stopped).read_exact(&mut status).expect("a response");
    assert_eq!(&status, b"HTTP/1.1 503");
    assert_eq!(finish(waiting).status(), 200);
}
