//! Tests revocations for one topic at moments that `conformance/server/standalone` cannot choose.

use std::time::Duration;

use wingbeat_channels::hooks::{enforce_topic_revocations, is_revoked_in};
use wingbeat_testkit::{block_on, eventually};

use super::*;

fn options() -> ApiOptions {
    ApiOptions::new().with_key(KEY).with_revocations(Duration::from_hours(1))
}

#[test]
fn an_application_that_checks_no_topic_refuses_the_call_and_removes_nobody() {
    let node = Node::start(without_api(config()).with_api(options()).with_revocations_in_memory());
    let mut client = node.join(&["room:1"]);
    let answer = node.post("/api/revoke", &json!({ "id": "users:7", "topic": "room:1" }));
    assert_eq!(outcome(&answer), json!([400, "invalid", "topic"]));
    let key = format!("{:256}", "\0[\"users:7\",\"room:1\"]");
    assert_eq!(outcome(&node.post("/api/revoke", &json!({ "id": key }))), json!([400, "invalid", "body"]));
    client.expect_silence();
}

#[test]
fn a_revocation_that_is_written_back_ends_a_join_in_progress_on_a_late_node() {
    // The late node has a broker of its own, so it gets no kick, and the test decides when it reads the revocation.
    let brokers = [Broker::default(), Broker::default()];
    let [first, late] = brokers.each_ref().map(|broker| {
        let endpoint = without_api(config()).with_api(options()).with_adapter(broker.clone());
        enforce_topic_revocations(&endpoint.handle());
        let node = Node::start(endpoint);
        block_on(node.handle.ready());
        node
    });
    assert_eq!(outcome(&first.post("/api/revoke", &json!({ "id": "users:7", "topic": "room:slow" }))), ok());
    block_on(late.handle.check_revocation("users:7", None)).unwrap();
    let mut client = late.join(&["room:1"]);
    client.send(r#"["2","2","room:slow","phx_join",{}]"#);
    client.expect_silence();

    brokers[0].change(|state| state.entries.clear());
    let mut entries = Vec::new();
    eventually("the revocation is back", || {
        brokers[0].change(|state| entries.clone_from(&state.entries));
        String::from_utf8_lossy(&entries.concat()).contains("at_ms")
    });
    brokers[1].change(|state| state.entries.extend(entries));
    assert!(client.recv().contains(r#"{"reason":"revoked"}"#));
    client.expect(&[r#"["2",null,"room:slow","phx_close",{"reason":"revoked"}]"#]);
    late.handle.broadcast("room:1", "said", json!({})).unwrap();
    client.expect(&[r#"[null,null,"room:1","said",{}]"#]);
    assert_eq!(["room:slow", "room:1"].map(|topic| is_revoked_in(&late.handle, "users:7", topic, None)), [true, false]);
}
