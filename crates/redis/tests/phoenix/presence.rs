//! Presence beside Phoenix, through Redis. Recorded packets stand in for a Phoenix node. So does a node of another
//! Wingbeat cluster, because it is a replica of the same Tracker.

use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::timeout;
use wingbeat_channels::hooks::set_max_delta_size;
use wingbeat_channels::presence::{PresenceDiff, PresenceOptions, Presences, ReplicationOptions, Tracker};
use wingbeat_channels::{Config, Endpoint, EndpointHandle, Running, not_found};
use wingbeat_client::CloseCode;
use wingbeat_engine::testing::Server;
use wingbeat_redis::{Phoenix, Redis};
use wingbeat_testkit::{PATIENCE, eventually_async};
use wingbeat_token::hooks::etf::{Term, encode};

use super::app::{Wire, unhex};

const TRACKER_TOPIC: &str = "phx_presence:Elixir.MyAppWeb.Presence_shard0";
const TOPIC: &str = "presence:1";

struct Node {
    handle: EndpointHandle,
    diffs: mpsc::UnboundedReceiver<Value>,
    running: Running,
}

struct Diffs(mpsc::UnboundedSender<Value>);

impl Tracker for Diffs {
    async fn handle_diff(&mut self, diff: &PresenceDiff, _: &Presences) {
        let _ = self.0.send(json!(diff));
    }
}

impl Node {
    async fn beside_phoenix(server: &Server, cluster: &str) -> Self {
        let phoenix = Phoenix::new("MyApp.PubSub").with_presence("MyAppWeb.Presence");
        Self::start(Redis::connect(server.url()).with_cluster(cluster).with_phoenix(phoenix)).await
    }

    async fn start(adapter: Redis) -> Self {
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let (sender, diffs) = mpsc::unbounded_channel();
        // The down period is long, because no node of these tests crashes, so none may count as down.
        let mut replication = ReplicationOptions::fast().with_down_period(10 * PATIENCE, 20 * PATIENCE);
        // A shard of presence forgets all its removals but the last.
        set_max_delta_size(&mut replication, 1);
        let endpoint = Endpoint::new(config.with_secret_key_base("a secret of the tests, long enough"))
            .with_adapter(adapter)
            .with_presence_replication(replication)
            .with_presence("hidden", PresenceOptions::server_only())
            .with_presence("counted", PresenceOptions::count_only())
            .with_tracker(TOPIC, Diffs(sender));
        let handle = endpoint.handle();
        let running = endpoint.start(not_found()).expect("an endpoint starts");
        handle.ready().await;
        Self { handle, diffs, running }
    }

    /// Waits until the topic has exactly one presence for each of these keys.
    async fn lists(&self, expected: &[&str]) {
        let lists = async || {
            let presences = self.handle.presences(TOPIC).await;
            let mut keys = Vec::from_iter(presences.iter().flat_map(|it| it.metas().iter().map(|_| it.key())));
            keys.sort_unstable();
            (keys == expected).then_some(())
        };
        eventually_async(&format!("a node lists {expected:?}"), lists).await;
    }

    async fn next_diff(&mut self) -> Value {
        timeout(PATIENCE, self.diffs.recv()).await.expect("a diff in time").expect("the endpoint runs")
    }
}

/// Publishes a recorded packet, and returns the first diff that the client of Phoenix got.
fn replay(server: &Server, name: &str) -> Value {
    let file: Value = serde_json::from_str(include_str!("packets.json")).expect("JSON");
    let vector = file["vectors"].as_array().into_iter().flatten().find(|it| it["name"] == name).expect("a vector");
    Wire::new(server).publish(&unhex(vector["hex"].as_str().expect("a packet")));
    let frame = vector["v2_client_received_during_step"][0]["text"].as_str().expect("a frame");
    serde_json::from_str::<Value>(frame).expect("JSON")[4].take()
}

#[tokio::test]
async fn users_of_phoenix_reach_lists_and_diffs_but_not_the_replication_of_the_cluster() {
    let Some(server) = Server::redis("") else { return };
    let [mut one, other] = [Node::beside_phoenix(&server, "c").await, Node::beside_phoenix(&server, "c").await];
    let plain = Node::start(Redis::connect(server.url()).with_cluster("c")).await;
    for name in ["tracker_track.1.heartbeat", "tracker_update.1.heartbeat"] {
        let expected = replay(&server, name);
        assert_eq!(one.next_diff().await, expected, "{name}");
    }
    let _wes = one.handle.track(TOPIC, "wes", json!({})).unwrap();
    one.next_diff().await;
    let late = Node::start(Redis::connect(server.url()).with_cluster("c")).await;
    // A node of another cluster learns of `wes` only through the channel of Phoenix. Once it lists `wes`, the presence
    // has been published there.
    Node::beside_phoenix(&server, "witness").await.lists(&["wes"]).await;
    let expected = replay(&server, "tracker_untrack.1.heartbeat");
    assert_eq!(one.next_diff().await, expected);
    replay(&server, "tracker_sync.1.heartbeat");
    for node in [&one, &other] {
        node.lists(&["bob", "wes"]).await;
        assert_eq!(node.handle.presence_count(TOPIC).metas, 2);
    }
    for mut node in [plain, late] {
        node.lists(&["wes"]).await;
        assert_eq!(Vec::from_iter(node.next_diff().await["joins"].as_object().unwrap().keys()), ["wes"]);
        assert!(node.diffs.is_empty());
    }
}

#[tokio::test]
async fn own_users_reach_other_replicas_across_a_restart_of_redis_until_the_node_ends() {
    let Some(mut server) = Server::redis("") else { return };
    let ours = Node::beside_phoenix(&server, "ours").await;
    let _unlisted = ["hidden", "counted"].map(|topic| ours.handle.track(topic, "wes", json!({})).unwrap());
    let mut wes = ours.handle.track(TOPIC, "wes", json!({ "status": "online" })).unwrap();
    let mut theirs = Node::beside_phoenix(&server, "theirs").await;
    let joined = json!({ "wes": { "metas": [wes.meta()] } });
    assert_eq!(theirs.next_diff().await, json!({ "joins": joined, "leaves": {} }));
    wes.update(json!({ "status": "away" })).unwrap();
    assert_eq!(theirs.next_diff().await, json!({ "joins": { "wes": { "metas": [wes.meta()] } }, "leaves": joined }));
    assert_eq!(["hidden", "counted"].map(|topic| theirs.handle.presence_count(topic).metas), [0, 0]);

    let users = ["wil", "wim", "wyn"].map(|key| ours.handle.track(TOPIC, key, json!({})).unwrap());
    theirs.lists(&["wes", "wil", "wim", "wyn"]).await;
    server.kill();
    drop(users);
    let _wanda = ours.handle.track(TOPIC, "wanda", json!({})).unwrap();
    server.start();
    theirs.lists(&["wanda", "wes"]).await;

    let mut wire = Wire::new(&server);
    ours.running.shutdown(CloseCode::NORMAL, "", PATIENCE).await;
    wait_for_goodbye(&mut wire);
    theirs.lists(&[]).await;
}

#[tokio::test]
async fn an_unknown_message_ends_presence_with_a_goodbye_and_broadcasts_continue() {
    let Some(server) = Server::redis("") else { return };
    let (ours, theirs) = (Node::beside_phoenix(&server, "ours").await, Node::beside_phoenix(&server, "theirs").await);
    let _wes = ours.handle.track(TOPIC, "wes", json!({})).unwrap();
    replay(&server, "tracker_track.1.heartbeat");
    ours.lists(&["ann", "wes"]).await;
    theirs.lists(&["ann", "wes"]).await;

    let mut wire = Wire::new(&server);
    let name = Term::text(&format!("wingbeat:ours:{}", ours.handle.node_name()));
    let (topic, dispatcher) = (Term::text(TRACKER_TOPIC), Term::atom("Elixir.Phoenix.PubSub"));
    let packet = [Term::Integer(3), Term::atom("only"), name, topic, Term::atom("unknown"), dispatcher];
    wire.publish(&encode(&Term::Tuple(packet.into())));
    wait_for_goodbye(&mut wire);
    ours.lists(&["wes"]).await;
    theirs.lists(&["ann"]).await;

    let mut subscription = ours.handle.subscribe("room:1");
    theirs.handle.broadcast("room:1", "said", json!({})).unwrap();
    timeout(PATIENCE, subscription.recv()).await.unwrap().unwrap().unwrap();
}

#[tokio::test]
async fn a_broadcast_to_the_topic_of_a_tracker_is_not_sent_to_phoenix() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::beside_phoenix(&server, "ours").await;
    node.handle.broadcast(TRACKER_TOPIC, "said", json!({})).unwrap();
    assert_eq!(node.handle.stats().phoenix_dropped, 1);
}

#[tokio::test]
async fn a_node_is_not_ready_before_it_has_the_users_of_a_tracker_in_real_time() {
    let Some(server) = Server::redis("") else { return };
    let theirs = Node::beside_phoenix(&server, "theirs").await;
    let _ann = theirs.handle.track(TOPIC, "ann", json!({})).unwrap();
    // A first node fetches the state of `theirs`, which then waits 1.5 s before it sends its state again. So the node
    // `ours` has to wait for the state.
    Node::beside_phoenix(&server, "first").await.lists(&["ann"]).await;
    let ours = Node::beside_phoenix(&server, "ours").await;
    eventually_async("the node is ready", async || ours.handle.is_ready()).await;
    assert_eq!(ours.handle.presence_count(TOPIC).metas, 1);
}

#[tokio::test]
async fn only_the_named_keys_of_a_meta_are_atoms() {
    let Some(server) = Server::redis("") else { return };
    let phoenix =
        |key: &str| Phoenix::new("MyApp.PubSub").with_presence("MyAppWeb.Presence").with_meta_atom_keys([key]);
    for key in ["__struct__", "phx_ref", &"x".repeat(256)] {
        let error = crate::node::Node::try_start(Redis::connect(server.url()).with_phoenix(phoenix(key))).err();
        assert!(error.is_some_and(|error| error.contains("expected an atom key")), "{key}");
    }
    let mut wire = Wire::new(&server);
    let node = Node::start(Redis::connect(server.url()).with_phoenix(phoenix("id"))).await;
    let _wes = node.handle.track(TOPIC, "wes", json!({ "id": 7, "teams": [{ "id": 8 }], "sort": "id" })).unwrap();
    let count = |packet: &[u8], term: Term| {
        let bytes = &encode(&term)[1..];
        packet.windows(bytes.len()).filter(|window| *window == bytes).count()
    };
    let delta = std::iter::repeat_with(|| wire.next()).take(20).find(|it| count(it, Term::text("wes")) > 0).unwrap();
    assert_eq!([Term::atom("id"), Term::text("id"), Term::text("teams")].map(|term| count(&delta, term)), [2, 1, 1]);
}

fn wait_for_goodbye(wire: &mut Wire) {
    let mut packets = std::iter::repeat_with(|| wire.next()).take(20);
    assert!(packets.any(|packet| String::from_utf8_lossy(&packet).contains("graceful_permdown")));
}
