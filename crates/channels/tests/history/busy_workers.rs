//! Tests messages of a history that wait for a busy worker, together with other broadcasts.

use std::sync::{Arc, Barrier};

use wingbeat_testkit::block_on;
use wingbeat_transport::hooks::set_max_inbox_commands;

use super::*;
use crate::support::broker::Broker;

/// Blocks all workers during `send`.
fn while_busy<R>(server: &TestServer, send: impl FnOnce() -> R) -> R {
    let workers = server.running.workers();
    let gate = Arc::new(Barrier::new(workers.len() + 1));
    let busy = gate.clone();
    let block = move |_: &mut _| (0..2).for_each(|_| _ = busy.wait());
    workers.run_everywhere(block).expect("the inboxes have space");
    gate.wait();
    let sent = send();
    gate.wait();
    sent
}

/// A member of a topic with history, and of a plain one.
fn member(server: &TestServer) -> Client {
    let mut client = server.connect("2.0.0");
    join(&mut client, &json!({}));
    client.send(r#"["2","2","plain:1","phx_join",{}]"#);
    client.expect(&[r#"["2","2","plain:1","phx_reply",{"response":{},"status":"ok"}]"#]);
    client
}

#[test]
fn logged_messages_do_not_fill_the_inbox_of_a_busy_worker() {
    let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    set_max_inbox_commands(&mut config.transport, 64);
    let endpoint = Endpoint::new(config).socket::<User>("/socket").with_history("chat:*", History::new());
    let server =
        TestServer { handle: endpoint.handle(), running: Started::of(endpoint.start(not_found()).expect("a port")) };
    let mut client = member(&server);
    let sent = while_busy(&server, || {
        (0..200).for_each(|number| server.say(number));
        server.handle.broadcast("plain:1", "said", json!({}))
    });
    sent.expect("the inbox has space");
    (0..200).for_each(|number| assert_eq!(said(&mut client).1, number));
    client.expect(&[r#"[null,null,"plain:1","said",{}]"#]);
}

#[test]
fn a_message_from_the_shared_log_does_not_overtake_an_earlier_broadcast() {
    let server = outages::ready_node(&Broker::default());
    let (mut client, mut read_from_log) = (member(&server), server.handle.subscribe("chat:1"));
    let mut say = |number| {
        server.say(number);
        block_on(read_from_log.recv()).expect("not ended").expect("the subscription keeps up");
    };
    while_busy(&server, || {
        // Send two messages: once the node has read the second from the shared log, it has notified the worker of the
        // first.
        (0..2).for_each(&mut say);
        server.handle.broadcast("plain:1", "said", json!({})).expect("the inbox has space");
        (2..4).for_each(&mut say);
    });
    let order: Vec<_> = (0..5).map(|_| read::<[Value; 5]>(&client.recv())[4]["n"].as_u64()).collect();
    assert_eq!(order[3..], [Some(2), Some(3)], "{order:?}");
}
