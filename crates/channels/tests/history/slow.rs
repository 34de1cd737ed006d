//! Tests clients that read too slowly for a topic with history. The messages exceed what the kernel buffers.

use wingbeat_testkit::{block_on, eventually};

use super::*;
use crate::support::broker::Broker;

const COUNT: usize = 3000;

fn say_much(server: &TestServer, topic: &str) {
    let pad = "x".repeat(4000);
    for number in 0..COUNT {
        block_on(server.handle.broadcast_confirmed(topic, "said", json!({ "n": number, "pad": pad }))).expect("space");
    }
}

/// Reads `said` messages, of which none may be missing, up to another event. Returns their number, and that event's
/// name and payload.
#[track_caller]
fn read_said(client: &mut Client) -> (usize, Value, Value) {
    let mut count = 0;
    loop {
        let [_, _, _, event, payload]: [Value; 5] = read(&client.recv());
        if event != "said" {
            return (count, event, payload);
        }
        assert_eq!(payload["n"], count);
        count += 1;
    }
}

#[test]
fn broadcasts_that_are_not_logged_do_not_wait_for_a_replay() {
    let server = serve(History::new().with_max_messages(COUNT));
    say_much(&server, "chat:1");
    let mut client = server.connect("2.0.0");
    assert_eq!(join(&mut client, &json!({ "last": COUNT }))["missed"], COUNT);
    server.handle.local_broadcast("chat:1", "presence_diff", json!({})).expect("the workers live");
    let (before, event, _) = read_said(&mut client);
    assert_eq!(event, "presence_diff");
    (before..COUNT).for_each(|number| assert_eq!(said(&mut client).1, number as u64));
}

#[test]
fn a_second_join_gets_a_handover_only_if_the_first_is_owed_nothing() {
    let server = serve(History::new().with_max_messages(COUNT));
    say_much(&server, "chat:1");
    let interrupts_replay = |last| {
        let mut client = server.connect("2.0.0&phx_history=1");
        join(&mut client, &json!({ "last": last }));
        client.send(r#"["2","2","chat:1","phx_join",{}]"#);
        let (count, event, _) = read_said(&mut client);
        assert_eq!(event, if count == last { "phx_handover" } else { "phx_reply" }, "after {count} of {last}");
        count < last
    };
    assert!(!interrupts_replay(0));
    // A client that reads fast can get the whole replay before the server reads its second join.
    eventually("the second join interrupts the replay", || interrupts_replay(COUNT));
}

#[test]
fn a_replay_of_large_messages_does_not_overflow_the_output() {
    let (server, pad) = (serve(History::new()), "x".repeat(400_000));
    for number in 0..60 {
        server.handle.broadcast("chat:1", "said", json!({ "n": number, "pad": pad })).expect("space");
    }
    let mut client = server.connect("2.0.0");
    assert_eq!(join(&mut client, &json!({ "last": 60 }))["missed"], 60);
    (0..60).for_each(|number| assert_eq!(said(&mut client).1, number));
}

#[test]
fn a_client_is_told_of_a_gap_if_the_log_is_lost_during_its_replay() {
    let broker = Broker::default();
    let endpoint =
        endpoint().with_adapter(broker.clone()).with_history("chat:*", History::new().with_max_messages(COUNT));
    let server = TestServer {
        handle: endpoint.handle(),
        running: Started::in_real_time(endpoint.start(not_found()).expect("a loopback port")),
    };
    say_much(&server, "chat:1");
    eventually("the node has read all", || server.handle.history("chat:1").len() == COUNT);
    let (mut slow, mut other) = (server.connect("2.0.0"), server.connect("2.0.0"));
    join(&mut slow, &json!({ "last": COUNT }));
    join(&mut other, &json!({}));
    broker.change(|state| state.entries.clear());
    assert_eq!(read_said(&mut other).2["state"], "gap");
    assert_eq!(read_said(&mut slow).2["state"], "gap");
}

#[test]
fn a_route_that_drops_broadcasts_sends_no_position_after_a_hole() {
    for (kept, expected) in [(COUNT + 1, "end"), (10, "phx_history")] {
        let server = serve(History::new().with_max_messages(kept));
        let mut client = server.connect("2.0.0");
        client.send(r#"["1","1","chat:feed","phx_join",{"phx_history":{}}]"#);
        assert_eq!([(); 2].map(|()| read_said(&mut client).1), ["phx_reply", "phx_history"]);
        say_much(&server, "chat:feed");
        server.handle.broadcast("chat:feed", "end", json!({})).expect("the workers live");
        let (count, event, _) = read_said(&mut client);
        assert_eq!((event, count == COUNT), (json!(expected), expected == "end"));
    }
}
