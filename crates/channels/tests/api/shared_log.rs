//! Tests calls on a broker that loses its shared log, or cannot store an entry.

use std::time::{Duration, SystemTime};

use wingbeat_channels::{ConnectInfo, Params, Refusal, Routes, Socket};
use wingbeat_testkit::{block_on, eventually};

use super::batches::node_of;
use super::*;

/// A user whose token is fresh if the param `fresh` is there, and otherwise has no time of issue.
struct TokenUser(String);

impl Socket for TokenUser {
    type State = App;

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(params: &Params, cx: &ConnectInfo<App>) -> Result<Self, Refusal> {
        let id = params.get("id").unwrap_or_default();
        cx.endpoint().check_revocation(id, params.get("fresh").map(|_| SystemTime::now())).await?;
        Ok(Self(id.into()))
    }

    fn id(&self) -> Option<String> {
        Some(self.0.clone())
    }
}

fn start_with_revocations(broker: &Broker) -> Node {
    let api = ApiOptions::new().with_key(KEY).with_revocations(Duration::from_hours(1));
    Node::start(without_api(config()).socket::<TokenUser>("/user").with_api(api).with_adapter(broker.clone()))
}

fn with_revocations(broker: &Broker) -> Node {
    let node = start_with_revocations(broker);
    block_on(node.handle.ready());
    node
}

#[test]
fn a_login_is_refused_after_3_s_while_the_broker_is_away_from_the_start() {
    let broker = Broker::default();
    broker.change(|state| state.is_away = true);
    let node = start_with_revocations(&broker);
    let paused = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    paused.block_on(async {
        let begun = tokio::time::Instant::now();
        let refusal = node.handle.check_revocation("ann", None).await.unwrap_err();
        assert_eq!(refusal.status(), 503);
        assert_eq!(begun.elapsed().as_secs(), 3);
    });

    broker.change(|state| state.is_away = false);
    block_on(node.handle.ready());
    block_on(node.handle.check_revocation("ann", None)).unwrap();
}

#[test]
fn lost_revocations_are_written_back_and_a_late_node_closes_only_the_users_with_revoked_tokens() {
    // The late node has a broker of its own, so that the test decides when it reads what the first node writes.
    let brokers = [Broker::default(), Broker::default()];
    let [first, late] = brokers.each_ref().map(with_revocations);
    for id in ["returned", "thief"] {
        assert_eq!(outcome(&first.post("/api/revoke", &json!({ "id": id }))), ok());
    }
    let connect = |query| Client::connect(late.address, &format!("/user/websocket?vsn=2.0.0&{query}"));
    let [mut thief, mut returned] = ["id=thief", "id=returned&fresh=1"].map(connect);
    thief.expect_silence();

    brokers[0].change(|state| state.entries.clear());
    let mut entries = Vec::new();
    eventually("both revocations are back", || {
        brokers[0].change(|state| entries.clone_from(&state.entries));
        String::from_utf8_lossy(&entries.concat()).matches("at_ms").count() >= 2
    });
    brokers[1].change(|state| state.entries.extend(entries));
    assert_eq!(thief.recv_close().code().value(), 1001);
    returned.expect_silence();
    for node in [first, late] {
        let refusal = block_on(node.handle.check_revocation("returned", None)).unwrap_err();
        assert_eq!(refusal.to_string(), "token is revoked");
    }
}

#[test]
fn an_entry_that_the_broker_can_never_store_fails_and_blocks_no_other() {
    let broker = Broker::default();
    broker.change(|state| state.max_entry_bytes = Some(1_000));
    let node = node_of(broker);
    let large = json!({ "topic": "room:kept", "event": "said", "payload": { "text": "x".repeat(1_000) } });
    assert_eq!(outcome(&node.post("/api/broadcast", &large)), json!([413, "too_large", "body"]));
    assert_eq!(outcome(&node.post("/api/broadcast", &message("room:kept", 1))), ok());
}
