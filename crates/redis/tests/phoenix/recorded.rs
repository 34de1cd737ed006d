//! Packets from Phoenix: the recorded ones, and those that a node must survive.

use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::{Value, json};
use wingbeat_engine::testing::Server;
use wingbeat_redis::{Phoenix, Redis};
use wingbeat_token::hooks::etf::Term;

use super::app::{App, CHANNEL, Client, Wire, adapter, broadcast, dispatched, empty, unhex};
use crate::node::Node;

/// The recorded packets that reached the client of Phoenix, but do not reach a client of Wingbeat.
/// `docs/guide/beside-phoenix.md` says why.
const NOT_DELIVERED: [&str; 4] =
    ["fragment", "foreign_topics_differ", "pubsub_broadcast_struct", "foreign_plain_dispatcher"];

/// The recorded packets that a node ignores, because they are for another node or for Elixir processes. Any other
/// packet that gives the client no frame must be counted as dropped.
const IGNORED: [&str; 11] = [
    "adapter_2_1_8",
    "direct_name_as_string",
    "direct_other",
    "foreign_channel_without_adapter_suffix",
    "foreign_plain_dispatcher",
    "foreign_same_node_name",
    "pubsub_broadcast_struct",
    "pubsub_map",
    "pubsub_odd_terms",
    "pubsub_tuple",
    "local_broadcast",
];

fn vectors() -> Vec<Value> {
    let mut file: Value = serde_json::from_str(include_str!("packets.json")).expect("JSON");
    serde_json::from_value(file["vectors"].take()).expect("a list")
}

/// Returns the bytes of a recorded packet, with the node name `:b` of the recording replaced by the name of the
/// Wingbeat node `b`.
fn packet(vector: &Value) -> Vec<u8> {
    let hex = vector["hex"].as_str().unwrap_or_default();
    let name = format!("6d00000012{}", super::app::hex(b"wingbeat:default:b"));
    let [only, except] = ["77046f6e6c79", "7706657863657074"];
    let renamed = |hex: &str, mode| hex.replacen(&format!("{mode}770162"), &format!("{mode}{name}"), 1);
    unhex(&renamed(&renamed(hex, only), except))
}

/// All frames that `client` gets for the packets so far, with their JSON parsed.
async fn frames(client: &mut Client, wire: &mut Wire, topic: &str) -> Vec<Value> {
    // A numbered broadcast marks the end of the frames. It needs the number because a disconnected client does not read
    // its end marker, so the next client of the topic may get that marker.
    static MARKS: AtomicU32 = AtomicU32::new(0);
    let mark = format!("end {}", MARKS.fetch_add(1, Ordering::Relaxed));
    wire.publish(&broadcast(topic, &mark, empty()));
    let mut frames = Vec::new();
    loop {
        match by_value(&client.frame().await) {
            frame if frame[3] == mark => return frames,
            frame if frame[3].as_str().is_some_and(|event| event.starts_with("end ")) => {}
            frame if frame.get("close").is_some() => return [frames, vec![frame]].concat(),
            frame => frames.push(frame),
        }
    }
}

fn by_value(frame: &Value) -> Value {
    frame["text"].as_str().map_or_else(|| frame.clone(), |text| serde_json::from_str(text).expect("JSON"))
}

#[tokio::test]
async fn each_recorded_packet_gives_the_frame_of_phoenix_or_is_dropped() {
    let Some(server) = Server::redis("") else { return };
    let (app, mut wire) = (App::start(adapter(&server, "b")).await, Wire::new(&server));
    assert_eq!(vectors().len(), 88);
    for vector in vectors() {
        let (name, topic) = (vector["name"].as_str().unwrap(), vector["client_topic"].as_str().unwrap_or("room:1"));
        let expected = match name {
            _ if NOT_DELIVERED.contains(&name) => Vec::new(),
            // In the recording, the Phoenix channel intercepted this broadcast. The channel of this test does not.
            "foreign_intercepted" => vec![json!([null, null, topic, "seen", { "body": "hi" }])],
            // The packets of the Tracker give no frames, because this node does not use `with_presence`.
            _ => vector["v2_client_received"].as_array().into_iter().flatten().map(by_value).collect(),
        };
        let (mut client, before) = (app.client(topic).await, app.handle.stats().phoenix_dropped);
        if let Some(channel) = vector["redis_channel"].as_str() {
            wire.publish_to(channel, &packet(&vector));
        }
        assert_eq!(frames(&mut client, &mut wire, topic).await, expected, "{name}");
        let is_ignored = IGNORED.contains(&name) || vector.get("v2_client_received_during_step").is_some();
        let dropped = app.handle.stats().phoenix_dropped - before;
        assert_eq!(dropped, u64::from(expected.is_empty() && !is_ignored), "{name}");
    }
}

/// Compares the frames as text, because a JSON parser would round their numbers.
#[tokio::test]
async fn numbers_have_the_same_text() {
    let Some(server) = Server::redis("") else { return };
    let (app, mut wire) = (App::start(adapter(&server, "b")).await, Wire::new(&server));
    let mut client = app.client("room:1").await;
    for name in ["integers", "floats"] {
        let vector = vectors().into_iter().find(|vector| vector["name"] == name).unwrap();
        wire.publish(&packet(&vector));
        assert_eq!(client.frame().await, vector["v2_client_received"][0]);
    }
}

#[tokio::test]
async fn a_struct_without_a_list_of_fields_reaches_no_client() {
    let Some(server) = Server::redis("") else { return };
    let app = App::start(Redis::connect(server.url()).with_phoenix(Phoenix::new("Elixir.MyApp.PubSub"))).await;
    let (mut wire, mut client) = (Wire::new(&server), app.client("room:1").await);
    let has_secret = |vector: &Value| vector["made_by"].as_str().unwrap().contains("password_hash");
    vectors().into_iter().filter(has_secret).for_each(|vector| wire.publish(&packet(&vector)));
    assert_eq!(frames(&mut client, &mut wire, "room:1").await, [] as [Value; 0]);
    assert_eq!(app.handle.stats().phoenix_dropped, 2);
}

#[tokio::test]
async fn broken_and_large_packets_are_counted_and_the_node_goes_on() {
    // Without optimisation, packets of the default size take seconds to read. A node on a busy machine would then miss
    // the answer to its ping, connect again, and lose the later packets.
    const MAX_BYTES: usize = 64 << 10;
    let Some(server) = Server::redis("") else { return };
    let adapter = adapter(&server, "b").with_max_envelope_bytes(MAX_BYTES);
    let (app, mut wire) = (App::start(adapter).await, Wire::new(&server));
    let mut client = app.client("room:1").await;
    let with = |value| broadcast("room:1", "e", Term::Map(vec![(Term::atom("v"), value)]));
    let whole = with(empty());
    let deep = [&b"l\0\0\0\x01".repeat(MAX_BYTES / 2)[..], &b"j".repeat(MAX_BYTES / 2 + 1)].concat();
    let mut packets = vec![
        Vec::new(),
        b"\x83P\xff\xff\xff\xff\x78\x9c".to_vec(),
        b"\x83h\x06a\x03w\x06exceptw\x01am\0\0\0\x01tl\xff\xff\xff\xff".to_vec(),
        with(Term::Binary(vec![b'x'; MAX_BYTES])),
        with(Term::Binary(vec![b'x'; 5 * MAX_BYTES])),
        with(Term::List(vec![Term::List(Vec::new()); 2 * MAX_BYTES])),
        with(Term::Opaque(deep)),
        broadcast("room:1", "e", Term::Tuple(vec![Term::atom("binary"), Term::Binary(vec![0; MAX_BYTES + 1])])),
    ];
    packets.extend((1..whole.len()).map(|end| whole[..end].to_vec()));
    // If the node accepted these reserved events from Phoenix, they would reach its own presence, surveys and rooms, or
    // end channels.
    let reserved = ["phx_presence", "phx_survey", "phx_join", "phx_kick", "phx_close", "phx_history"];
    packets.extend(reserved.map(|event| broadcast("room:1", event, empty())));
    packets.iter().for_each(|packet| wire.publish(packet));
    wire.publish(&whole);
    assert_eq!(frames(&mut client, &mut wire, "room:1").await, [json!([null, null, "room:1", "e", { "v": {} }])]);
    assert_eq!(app.handle.stats().phoenix_dropped, packets.len() as u64);
}

#[tokio::test]
async fn a_broadcast_without_receivers_is_not_converted() {
    let Some(server) = Server::redis("") else { return };
    let (app, mut wire) = (App::start(adapter(&server, "b")).await, Wire::new(&server));
    let mut subscription = app.handle.subscribe("jobs");
    wire.publish(&broadcast("live:1", "e", Term::structure("Elixir.MyApp.Post", [])));
    wire.publish(&broadcast("jobs", "done", empty()));
    assert_eq!(subscription.recv().await.unwrap().unwrap().event(), "done");
    assert_eq!(app.handle.stats().phoenix_dropped, 0);
}

#[tokio::test]
async fn a_logout_depends_neither_on_its_payload_nor_on_its_dispatcher() {
    let Some(server) = Server::redis("") else { return };
    let (app, mut wire) = (App::start(adapter(&server, "b")).await, Wire::new(&server));
    for packet in [
        broadcast("user_socket:7", "disconnect", Term::structure("Elixir.MyApp.Session", [])),
        dispatched("user_socket:7", "disconnect", Term::atom("nil"), "Elixir.Phoenix.PubSub"),
    ] {
        let mut client = app.client("room:1").await;
        wire.publish_to(CHANNEL, &packet);
        assert_eq!(client.frame().await, json!({ "close": 1001 }));
    }
}

#[test]
fn a_name_that_is_no_module_keeps_the_endpoint_from_starting() {
    let phoenix = Phoenix::new("phx:Elixir.MyApp.PubSub");
    let error = Node::try_start(Redis::connect("redis://127.0.0.1:1").with_phoenix(phoenix)).err().unwrap();
    assert!(error.contains(r#"expected the name of an Elixir module, such as MyApp.PubSub, got "phx:"#), "{error}");
}
