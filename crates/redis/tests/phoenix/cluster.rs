//! Several nodes beside Phoenix: each client gets a broadcast once, and the cluster keeps its own features. The tests
//! of `erlang.rs` run the same steps, and give the packets to a real Erlang.

use serde_json::json;
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::testing::Server;
use wingbeat_redis::Routing;
use wingbeat_testkit::{ask, eventually_async};

use super::app::{API_KEY, App, Wire, adapter, broadcast, empty};
use super::published::{Case, next_case};

#[tokio::test]
async fn each_client_gets_each_broadcast_once_and_phoenix_gets_nothing_else() {
    publish_in_a_cluster().await;
}

pub(super) async fn publish_in_a_cluster() -> Option<Vec<Case>> {
    let mut cases = Vec::new();
    for routing in [Routing::AllNodes, Routing::ByTopic] {
        let server = Server::redis("")?;
        let mut wire = Wire::new(&server);
        let b = App::start(adapter(&server, "b").with_routing(routing)).await;
        let c = App::start(adapter(&server, "c").with_routing(routing)).await;
        for topic in ["room:1", "log:1"] {
            let mut clients = [b.client(topic).await, c.client(topic).await];
            for event in ["ours", "theirs", "batch", "last"] {
                match event {
                    "theirs" => wire.publish(&broadcast(topic, event, empty())),
                    "batch" => post(&b, &json!({ "messages": [{ "topic": topic, "event": event, "payload": {} }] })),
                    _ => clients[0].push(topic, event, "{}").await,
                }
                for client in &mut clients {
                    assert_eq!(client.json().await, json!([null, null, topic, event, {}]));
                }
                let case = next_case(&mut wire, topic, event, "#{}");
                if event != "theirs" {
                    cases.push(case);
                }
            }
            let _tracked = b.handle.track(topic, "ann", json!({})).unwrap();
            assert!(clients[1].json().await[4]["joins"]["ann"].is_object());
            b.handle.kick("user_socket:7", topic).unwrap();
            assert_eq!(clients[1].json().await[3], "phx_close");
        }
        let kept = Vec::from_iter(c.handle.history("log:1").iter().map(|broadcast| broadcast.event().to_owned()));
        assert_eq!(kept, ["ours", "batch", "last"]);
    }
    Some(cases)
}

fn post(app: &App, body: &serde_json::Value) {
    let body = body.to_string();
    let head = format!("Host: localhost\r\nAuthorization: Bearer {API_KEY}\r\nContent-Type: application/json");
    let request = format!("POST /api/batch HTTP/1.1\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    assert!(ask(app.running.local_addr(), &request).starts_with("HTTP/1.1 2"));
}

#[tokio::test]
async fn both_directions_work_again_after_a_restart_of_redis() {
    publish_after_a_restart().await;
}

pub(super) async fn publish_after_a_restart() -> Option<Case> {
    let mut server = Server::redis("")?;
    let redis = std::sync::Arc::new(adapter(&server, "b"));
    let app = App::start(redis.clone()).await;
    let mut client = app.client("room:1").await;
    server.kill();
    eventually_async("the node notices", async || !redis.is_connected()).await;
    assert!(app.handle.disconnect("user_socket:8").is_err());
    assert_eq!(app.handle.stats().phoenix_dropped, 1);
    server.start();
    eventually_async("the node reconnects", async || redis.is_connected()).await;
    let mut wire = Wire::new(&server);
    app.handle.broadcast("room:2", "ours", json!({})).unwrap();
    let case = next_case(&mut wire, "room:2", "ours", "#{}");
    wire.publish(&broadcast("room:1", "theirs", empty()));
    assert_eq!(client.json().await[3], "theirs");
    Some(case)
}
