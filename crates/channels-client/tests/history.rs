//! Tests what an application receives of a topic's history, and in which order: the result of the join, the state of
//! the history, then the missed messages.

use serde_json::json;
use tokio::sync::mpsc;
use wingbeat_channels_client::{EventError, Events, HistoryOptions, RawEvent};

use crate::support::{Client, Server, connect};

impl Client {
    /// Accepts the next join, and sends the reply, the history message and the missed messages together.
    async fn accept_join_with(&mut self, history: serde_json::Value, missed: &[u32]) -> serde_json::Value {
        let (join_ref, payload) = self.accept_join().await;
        self.send(json!([join_ref, null, "room:1", "phx_history", history])).await;
        for n in missed {
            self.send_message(*n).await;
        }
        payload["phx_history"].clone()
    }

    async fn send_message(&mut self, n: u32) {
        self.send(json!([null, format!("@a.{n}"), "room:1", "said", { "n": n }])).await;
    }
}

/// The next event or error, and the position in the history after it.
async fn next(events: &mut Events) -> (String, Option<String>) {
    let told = match events.recv().await.unwrap() {
        Ok(RawEvent { event, payload }) => format!("{event} {}", payload.as_json().unwrap()),
        Err(EventError::Gap) => "gap".to_owned(),
        Err(error) => panic!("{error}"),
    };
    (told, events.position())
}

#[tokio::test(start_paused = true)]
async fn missed_messages_come_after_the_reply_to_the_join() {
    let (mut server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({})).with_history(HistoryOptions::default());
    let (heard, mut told) = mpsc::unbounded_channel();
    let say = heard.clone();
    room.on_join(move |_| _ = say.send("joined".to_owned()));
    let say = heard.clone();
    room.on_history(move |state| _ = say.send(format!("{state:?}")));
    room.on("said", move |payload| _ = heard.send(format!("{payload:?}")));
    room.join();
    assert_eq!(client.accept_join_with(json!({ "state": "new", "at": "@a.1", "self": "me" }), &[2]).await, json!({}));
    for expected in ["joined", "New { missed: 0 }"] {
        assert_eq!(told.recv().await.unwrap(), expected);
    }
    assert!(told.recv().await.unwrap().contains(r#"{"n":2}"#));
    drop(client);
    let mut client = server.accept().await;
    let history = json!({ "state": "recovered", "missed": 2, "at": "@a.2", "self": "me" });
    assert_eq!(client.accept_join_with(history, &[3, 4]).await, json!({ "at": "@a.2", "self": "me" }));
    for expected in ["joined", "Recovered { missed: 2 }"] {
        assert_eq!(told.recv().await.unwrap(), expected);
    }
    assert!(told.recv().await.unwrap().contains(r#"{"n":3}"#));
}

#[tokio::test(start_paused = true)]
async fn a_channel_catches_up_by_default_and_its_stream_has_only_the_events_of_the_application() {
    let (mut server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let mut events = room.events::<RawEvent>();
    let (heard, mut states) = mpsc::unbounded_channel();
    room.on_history(move |state| _ = heard.send(format!("{state:?}")));
    room.join();
    let request = client.accept_join_with(json!({ "state": "new", "at": "@a.1", "self": "me" }), &[2]).await;
    assert_eq!(request, json!(null));
    assert_eq!(next(&mut events).await.0, r#"said {"n":2}"#);
    drop(client);
    let mut client = server.accept().await;
    let request = client.accept_join_with(json!({ "state": "gap", "at": "@a.8" }), &[9]).await;
    assert_eq!(request, json!({ "at": "@a.2", "self": "me" }));
    assert_eq!(next(&mut events).await.0, r#"said {"n":9}"#);
    for expected in ["New { missed: 0 }", "Gap { missed: 0 }"] {
        assert_eq!(states.recv().await.unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_socket_without_history_does_not_ask_for_it() {
    let (mut server, options) = Server::start();
    let _socket = connect(options.without_history());
    assert_eq!(server.accept().await.0.request.uri().query(), Some("vsn=2.0.0"));
}

#[tokio::test(start_paused = true)]
async fn events_return_the_position_to_continue_from() {
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({})).with_history(HistoryOptions::default().with_since("@a.1"));
    let mut events = room.events::<RawEvent>();
    assert_eq!(events.position(), None);
    let joining = room.join();
    let history = json!({ "state": "recovered", "missed": 2, "at": "@a.1", "self": "me" });
    assert_eq!(client.accept_join_with(history, &[2, 3]).await, json!({ "at": "@a.1" }));
    joining.await.unwrap();
    client.send(json!([null, null, "room:1", "phx_history", { "state": "gap", "at": "@a.9" }])).await;
    client.send_message(10).await;
    // The server sends the position of a binary message in the message after it.
    client.send(json!([null, null, "room:1", "phx_history", { "at": "@a.11" }])).await;
    let said = room.push("say", json!({}));
    let push = client.expect("say").await;
    client.reply(&push, "ok", json!({})).await;
    said.await.unwrap();
    for (expected, position) in
        [(r#"said {"n":2}"#, "@a.2"), (r#"said {"n":3}"#, "@a.3"), ("gap", "@a.9"), (r#"said {"n":10}"#, "@a.11")]
    {
        assert_eq!(next(&mut events).await, (expected.to_owned(), Some(position.to_owned())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_live_gap_replaces_the_position_of_a_lost_history() {
    let (mut server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({})).with_history(HistoryOptions::default().with_last(20));
    let mut events = room.events::<RawEvent>();
    room.join();
    client.accept_join_with(json!({ "state": "new", "at": "@lost.900" }), &[]).await;
    client.send(json!([null, null, "room:1", "phx_history", { "state": "gap", "at": "@a.1" }])).await;
    client.send_message(2).await;
    assert_eq!(next(&mut events).await.0, "gap");
    assert_eq!(next(&mut events).await.0, r#"said {"n":2}"#);
    client.expect("heartbeat").await;
    drop(client);
    let (_, payload) = server.accept().await.accept_join().await;
    assert_eq!(payload["phx_history"], json!({ "last": 20, "at": "@a.2" }));
}
