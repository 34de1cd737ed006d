//! Tests what many clients and many topics share on one worker.

use super::*;

#[test]
fn replayed_messages_are_shared_for_some_seconds() {
    let server = serve(History::new());
    server.say(0);
    let kept = || server.handle.history("chat:1").remove(0);
    // The timer must start again for a second storm.
    for _ in 0..2 {
        let [.., shared] = [kept(), kept(), kept()];
        let is_freed = || !std::ptr::eq(kept().payload(), shared.payload());
        let time = server.running.clock().advance_until("the cache is empty", is_freed);
        assert!(time >= Duration::from_secs(4), "{time:?}");
    }
}

#[test]
fn a_heartbeat_has_a_position_as_long_as_one_channel_asks_for_it() {
    let server = serve(History::new());
    let mut client = server.connect("2.0.0");
    let asking = json!({ "phx_history": {} });
    for (number, (topic, event, payload, has_position)) in (1..).zip([
        ("plain:1", "phx_join", &asking, false),
        ("chat:1", "phx_join", &asking, true),
        ("chat:2", "phx_join", &asking, true),
        ("chat:1", "phx_leave", &json!({}), true),
        ("plain:1", "phx_leave", &json!({}), true),
        ("chat:2", "phx_join", &json!({}), false),
        ("chat:2", "phx_join", &asking, true),
        ("chat:2", "phx_leave", &json!({}), false),
    ]) {
        client.send(&json!([null, number.to_string(), topic, event, payload]).to_string());
        client.send(r#"[null,"hb","phoenix","heartbeat",{}]"#);
        let reply = std::iter::repeat_with(|| read::<Value>(&client.recv())).find(|it| it[1] == "hb").unwrap();
        assert_eq!(reply[4]["response"]["at"].is_string(), has_position, "step {number}");
    }
}
