//! A worker serves a bystander while it works for a crowd.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use wingbeat_testkit::{PATIENCE, Peer, block_on};
use wingbeat_transport::in_memory::{MemoryClient, MemoryLimits, memory};
use wingbeat_transport::mount::Upgrade;
use wingbeat_transport::workers::{ConnectionId, Turn};
use wingbeat_transport::{Context, EncodedMessage, Message, Server};

use crate::support::clock::block_for;
use crate::support::{TestServer, config, hold, in_turn, one_probe, options, probe_server, silent};

/// Takes a millisecond, and returns how often it was called before.
fn work(done: &AtomicUsize) -> usize {
    block_for(Duration::from_millis(1));
    done.fetch_add(1, Ordering::Relaxed)
}

/// A server that answers each message with the result of `work`.
fn working_server(done: Arc<AtomicUsize>) -> TestServer {
    let answer = move |_: Message<'_>, cx: &mut Context<'_>| cx.send(Message::Text(&work(&done).to_string())).unwrap();
    probe_server(options(), answer).0
}

fn joined(server: &TestServer) -> Peer {
    let mut client = server.open("/");
    client.send_text("join");
    client.recv_text();
    client
}

#[test]
fn a_message_overtakes_the_first_messages_of_new_clients() {
    let server = working_server(Arc::default());
    let mut bystander = joined(&server);
    let mut crowd = Vec::from_iter((0..60).map(|_| server.open("/")));

    let held = hold(server.workers());
    for client in &mut crowd {
        client.send_text("join");
    }
    bystander.send_text("heartbeat");
    drop(held);
    let earlier: usize = bystander.recv_text().parse().unwrap();
    assert!(earlier < 40, "{earlier} messages came first");
    for client in &mut crowd {
        client.recv_text();
    }
}

#[test]
fn a_message_overtakes_the_last_messages_of_leaving_clients() {
    let server = working_server(Arc::default());
    let mut crowd = Vec::from_iter((0..60).map(|_| joined(&server)));
    let mut bystander = joined(&server);

    let held = hold(server.workers());
    for client in &mut crowd {
        client.send_text("leave");
        client.hang_up();
    }
    bystander.send_text("heartbeat");
    drop(held);
    let earlier: usize = bystander.recv_text().parse().unwrap();
    assert!(earlier < 61 + 40, "{earlier} messages came first");
    for client in &mut crowd {
        client.recv_text();
    }
}

#[test]
fn slow_commands_keep_their_order_and_let_a_message_pass() {
    let done = Arc::new(AtomicUsize::new(0));
    let server = working_server(done.clone());
    let mut bystander = joined(&server);

    let workers = server.workers();
    let held = hold(workers);
    let (sender, order) = std::sync::mpsc::channel();
    for number in 0..3_000 {
        let done = done.clone();
        let sender = sender.clone();
        let job = move |_: &mut Turn| {
            work(&done);
            sender.send(number).unwrap();
        };
        workers.run(workers.ids().next().unwrap(), job).unwrap();
    }
    bystander.send_text("heartbeat");
    drop(held);
    let earlier: usize = bystander.recv_text().parse().unwrap();
    assert!(earlier < 500, "{earlier} commands came first");
    for number in 0..3_000 {
        assert_eq!(order.recv_timeout(PATIENCE), Ok(number));
    }
}

fn open_in_memory(server: &TestServer) -> (ConnectionId, MemoryClient) {
    let (stream, client) = memory(MemoryLimits::default());
    let (probe, events) = one_probe(silent);
    let upgrade = Upgrade::without_handshake(Box::new(probe), Arc::new(options()));
    server.workers().open(server.workers().ids().next().unwrap(), upgrade, stream).unwrap();
    (events.opened().id(), client)
}

/// With little memory, the worker rather writes than stores.
#[test]
fn a_full_write_buffer_leaves_writes_to_later_turns_and_loses_nothing() {
    for (budget_bytes, is_spread) in [(1 << 30, true), (1 << 20, false)] {
        let server = TestServer::start(Server::new(config().with_output_budget_bytes(budget_bytes)));
        let (ids, clients): (Vec<_>, Vec<_>) = (0..2_000).map(|_| open_in_memory(&server)).unzip();
        let private = |number: usize| format!("{number:>600}");
        let unwritten = in_turn(&server, move |turn| {
            turn.send_many(ids.iter().copied(), &EncodedMessage::text("first"));
            for (number, id) in ids.iter().enumerate() {
                turn.send_to(*id, &EncodedMessage::text(&private(number)));
            }
            let unwritten = ids.iter().filter(|id| turn.waiting_bytes(**id) > Some(0)).count();
            turn.send_many(ids, &EncodedMessage::text("last"));
            unwritten
        });
        assert_eq!(unwritten > 1_000, is_spread, "{unwritten} writes were left");
        for (number, client) in clients.iter().enumerate() {
            for expected in ["first", &private(number), "last"] {
                assert_eq!(block_on(client.recv()).unwrap().as_message(), Message::Text(expected));
            }
        }
    }
}
