//! Tests that long-poll sessions count towards the memory budgets. A server with 8 MiB of memory has 2 MiB for input,
//! and 1 MiB for the copies of messages that sessions keep for their responses. Large messages wait while these copies
//! take more than 256 KiB.

use super::*;

fn joined(count: usize) -> (TestServer, Clock, Vec<Poller>) {
    let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    config.transport.memory_bytes = 8 << 20;
    let server = support::serve_config(config, MountOptions::default().with_longpoll(LongPollOptions::new()));
    let clock = Clock::pause(server.running.workers());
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
fn a_session_that_keeps_its_copy_while_others_wait_is_ended() {
    let (server, clock, pollers) = joined(1);
    broadcast(&server, &clock, 300_000);
    // For a client that sends a cursor, the session keeps its copy of the message until the next poll.
    assert_eq!(pollers[0].poll_with("&_wingbeat_cursor=1").messages().len(), 1);
    let reader = Poller::open(server.running.local_addr(), SOCKET);
    reader.join("room:a");
    broadcast(&server, &clock, 300_000);
    let poll = reader.hold();
    assert_eq!(finish_after(LongPollOptions::new().window, &clock, poll).status(), 204);
    assert_eq!(reader.poll().messages().len(), 1);
    assert_eq!(pollers[0].poll().status(), 410);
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
fn the_largest_unfinished_post_gets_503() {
    let (_server, _clock, pollers) = joined(4);
    let post =
        |poller: &Poller, bytes: usize| poller.hold_post(&format!("content-length: {bytes}"), &" ".repeat(bytes - 1));
    let mut largest = post(&pollers[0], 3_000_000);
    // The server may read the bodies in any order. These three exceed the budget by one byte, so none of them is ended
    // while the first is still smaller.
    let _others = [1, 2, 3].map(|index| post(&pollers[index], (2 << 20) / 3 + 1));
    let mut status = [0; 12];
    largest.read_exact(&mut status).expect("a response");
    assert_eq!(&status, b"HTTP/1.1 503");
}
