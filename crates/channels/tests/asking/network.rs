//! Tests questions over real TCP connections. The test's own runtime asks, so each question reaches its worker from
//! another thread.

use std::sync::Arc;

use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use wingbeat_channels::{Config, EndpointHandle, MountOptions, Msgpack, not_found};
use wingbeat_testkit::{PATIENCE, Peer, upgrade};
use wingbeat_websocket::{CloseCode, Received};

use super::app::App;
use super::{ENDED, ok};
use crate::support::{Client, Started};

struct Server {
    running: Started,
    handle: EndpointHandle,
    app: Arc<App>,
    runtime: Runtime,
}

impl Server {
    fn start() -> Self {
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
        let (endpoint, app) = App::endpoint(config, MountOptions::new().with_serializer(Msgpack, "~> 3.0.0"));
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        Self { handle: endpoint.handle(), running: Started::of(endpoint.start(not_found()).unwrap()), app, runtime }
    }

    fn join(&self, topic: &str) -> Client {
        let mut client = Client::connect(self.running.local_addr(), "/socket/websocket?vsn=2.0.0");
        client.join("1", topic);
        client
    }

    /// Asks the client of the latest join. The question is in the inbox of its worker when this returns.
    fn ask(&self, payload: Value) -> JoinHandle<String> {
        let mut asking = Box::pin(self.app.clone().note(self.app.handle().ask("q", payload).within(PATIENCE)));
        let _runtime = self.runtime.enter();
        match asking.as_mut().poll(&mut std::task::Context::from_waker(std::task::Waker::noop())) {
            std::task::Poll::Ready(note) => self.runtime.spawn(async { note }),
            std::task::Poll::Pending => self.runtime.spawn(asking),
        }
    }

    fn result(&self, asking: JoinHandle<String>) -> String {
        self.runtime.block_on(asking).unwrap()
    }
}

#[test]
fn every_serializer_carries_questions_and_answers() {
    let server = Server::start();
    let value = json!({ "text": "\"ż\"\n", "list": [1, null, 2.5] });
    for vsn in ["1.0.0", "2.0.0", "3.0.0"] {
        let request = upgrade(&format!("/socket/websocket?vsn={vsn}"), "h", "");
        let (mut peer, _) = Peer::request(server.running.local_addr(), &request).unwrap();
        let send = |peer: &mut Peer, event: &str, payload: Value| {
            let v1 = json!({ "ref": "1", "topic": "doc:1", "event": event, "payload": payload });
            let v2 = json!(["1", "1", "doc:1", event, payload]);
            match vsn {
                "3.0.0" => peer.send_binary(&rmp_serde::to_vec(&v2).unwrap()),
                _ => peer.send_text(&if vsn == "1.0.0" { v1 } else { v2 }.to_string()),
            }
        };
        let recv = |peer: &mut Peer| {
            let message: Value = match peer.recv() {
                Received::Text(text) => serde_json::from_str(&text).unwrap(),
                Received::Binary(bytes) => rmp_serde::from_slice(&bytes).unwrap(),
                other => panic!("expected a message, got {other:?}"),
            };
            message.get("payload").unwrap_or(&message[4]).clone()
        };
        send(&mut peer, "phx_join", json!({}));
        recv(&mut peer);
        let asking = server.ask(value.clone());
        let question = recv(&mut peer);
        assert_eq!((&question["event"], &question["payload"]), (&json!("q"), &value), "{vsn}");
        send(&mut peer, "phx_answer", ok(&question["id"], &value));
        assert_eq!(recv(&mut peer), json!({ "status": "ok", "response": {} }), "{vsn}");
        assert_eq!(server.result(asking), value.to_string(), "{vsn}");
        if vsn == "3.0.0" {
            let deep = (0..200).fold(json!(1), |inner, _| json!([inner]));
            assert!(server.result(server.ask(deep)).starts_with("the message cannot be written as MessagePack"));
        }
    }
}

#[test]
fn a_lost_connection_fails_its_questions() {
    let server = Server::start();
    let mut client = server.join("doc:1");
    client.send(r#"["1","2","doc:1","ask",{}]"#);
    let asking = server.ask(json!({}));
    assert!(client.recv().contains("phx_ask") && client.recv().contains("phx_ask"));
    drop(client);
    assert_eq!(server.result(asking), ENDED);
    server.running.clock().finish(server.running.shutdown(CloseCode::GOING_AWAY, PATIENCE));
    assert_eq!(server.app.take_notes(), [ENDED; 2]);
}

#[test]
fn the_policy_for_slow_clients_drops_no_question() {
    let server = Server::start();
    let mut client = server.join("lossy:1");
    // The flood is much larger than the kernel's buffers.
    let flood = || {
        for _ in 0..400 {
            server.handle.broadcast("lossy:1", "tick", json!({ "pad": "x".repeat(30_000) })).unwrap();
        }
    };
    flood();
    let asking = server.ask(json!({}));
    flood();
    server.runtime.block_on(server.handle.list_sockets());
    let mut ticks = 0;
    let question = loop {
        let message: Value = serde_json::from_str(&client.recv()).unwrap();
        match message[3].as_str() {
            Some("phx_ask") => break message,
            _ => ticks += 1,
        }
    };
    assert!(ticks < 400, "no broadcast was dropped");
    client.send(&json!(["1", "2", "lossy:1", "phx_answer", ok(&question[4]["id"], 1)]).to_string());
    while !client.recv().contains("phx_reply") {}
    assert_eq!(server.result(asking), "1");
}
