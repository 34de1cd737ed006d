//! Tests broadcasts to channels: who gets them, in which order, and that each is encoded only once per serializer. Also
//! tests how sockets are disconnected by their id. Each row of `conformance/protocols/rows/channels.tsv` needs a test
//! with its id in the name, such as `ch_p5`.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;
use wingbeat_channels::MountOptions;
use wingbeat_phoenix::{DecodeError, EncodeError, Message, Outgoing, Serializer, V1Json, V2Json};

use crate::support::{Client, TestServer, serve, serve_with};

/// Connects enough clients that every worker has some.
fn crowd(server: &TestServer, topic: &str) -> Vec<Client> {
    let mut crowd: Vec<_> = (0..8).map(|_| server.connect()).collect();
    crowd.iter_mut().for_each(|client| client.join("1", topic));
    crowd
}

#[test]
fn ch_a9_a10_broadcast_and_broadcast_from() {
    let server = serve();
    let mut crowd = crowd(&server, "room:a");
    let mut stranger = server.connect();
    stranger.join("1", "room:b");
    crowd[0].check(r#"["1","2","room:a","shout",{"m":"hi"}]"#, &[r#"[null,null,"room:a","shout",{"m":"hi"}]"#]);
    crowd[0].check(r#"["1","3","room:a","from",{"m":"others"}]"#, &[]);
    for client in &mut crowd[1..] {
        client.expect(&[r#"[null,null,"room:a","shout",{"m":"hi"}]"#, r#"[null,null,"room:a","from",{"m":"others"}]"#]);
        client.expect_silence();
    }
    stranger.expect_silence();
}

#[test]
fn ch_p10_one_senders_broadcasts_arrive_in_order_everywhere() {
    let server = serve();
    let mut crowd = crowd(&server, "room:a");
    let pushes: Vec<_> = (0..500).map(|n| format!(r#"["1","{n}","room:a","shout",{{"n":{n}}}]"#)).collect();
    crowd[3].send_all(&pushes.iter().map(String::as_str).collect::<Vec<_>>());
    for client in &mut crowd {
        for n in 0..500 {
            assert_eq!(client.recv(), format!(r#"[null,null,"room:a","shout",{{"n":{n}}}]"#));
        }
    }
}

#[test]
fn ch_a30_broadcasts_from_outside() {
    let server = serve();
    let mut crowd = crowd(&server, "room:a");
    server.handle.broadcast("room:a", "news", json!({ "from": "server" })).unwrap();
    for client in &mut crowd {
        client.expect(&[r#"[null,null,"room:a","news",{"from":"server"}]"#]);
    }
    server.handle.broadcast("room:nobody", "news", json!({})).unwrap();
    assert!(server.handle.broadcast("room:a", "phx_close", json!({})).is_err());
    crowd[0].expect_silence();
}

#[test]
fn ch_p1_p3_a_client_that_has_left_gets_nothing() {
    let server = serve_with(1, MountOptions::default());
    let mut crowd = crowd(&server, "room:a");
    crowd[2].check(
        r#"["1","2","room:a","phx_leave",{}]"#,
        &[r#"["1","2","room:a","phx_reply",{"response":{},"status":"ok"}]"#, r#"["1","1","room:a","phx_close",{}]"#],
    );
    server.handle.broadcast("room:a", "news", json!({})).unwrap();
    crowd[2].expect_silence();
    crowd[3].expect(&[r#"[null,null,"room:a","news",{}]"#]);
    assert_eq!(counts(&server), [("room:a".to_owned(), 7)]);
    drop(crowd);
    for _ in 0..8 {
        server.logged();
    }
    assert_eq!(counts(&server), []);
}

fn counts(server: &TestServer) -> Vec<(String, usize)> {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let counts = runtime.block_on(server.handle.list());
    counts.into_iter().map(|count| (count.topic.to_string(), count.members)).collect()
}

#[test]
fn ch_c16_r23_disconnect_by_socket_id() {
    let server = serve();
    let target = |uid| format!("/socket/websocket?vsn=2.0.0&uid={uid}");
    let mut sevens: Vec<_> = (0..8).map(|_| server.connect_to(&target("7"))).collect();
    let mut eight = server.connect_to(&target("8"));
    sevens[0].join("1", "room:a");
    assert_eq!(counts(&server), [("room:a".into(), 1), ("users:7".into(), 8), ("users:8".into(), 1)]);
    server.handle.disconnect("users:7").unwrap();
    for client in &mut sevens {
        assert_eq!(client.recv(), "close 1001");
    }
    assert_eq!(server.logged(), "room:a closed");
    eight.join("1", "room:a");
    // Other events to a socket's id have no effect.
    server.handle.broadcast("users:8", "news", json!({})).unwrap();
    eight.expect_silence();
    eight.send(r#"["1","2","room:a","disconnect_me",{}]"#);
    assert_eq!(eight.recv(), "close 1001");
}

/// Wraps another serializer, and counts the broadcasts that it encodes.
#[derive(Debug)]
struct Counting<S>(S, AtomicUsize);

impl<S: Serializer> Serializer for Counting<S> {
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        self.0.decode_text(text, scratch)
    }

    fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        self.0.decode_binary(bytes, scratch)
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.1.fetch_add(usize::from(matches!(outgoing, Outgoing::Broadcast { .. })), Ordering::Relaxed);
        self.0.encode(outgoing, output)
    }
}

#[test]
fn ch_p5_a_broadcast_is_encoded_once_per_serializer_for_all_workers_and_members() {
    let (v1, v2) = (Arc::new(Counting(V1Json, 0.into())), Arc::new(Counting(V2Json, 0.into())));
    let serializers: [(Arc<dyn Serializer>, String); 2] =
        [(v1.clone(), "~> 1.0.0".into()), (v2.clone(), "~> 2.0.0".into())];
    let server = serve_with(2, MountOptions::default().with_serializers(serializers));
    let mut crowd = crowd(&server, "room:a");
    crowd.extend((0..92).map(|_| {
        let mut client = server.connect();
        client.join("1", "room:a");
        client
    }));
    let mut elders: Vec<_> = (0..100)
        .map(|_| {
            let mut client = server.connect_to("/socket/websocket?vsn=1.0.0");
            client.send(r#"{"topic":"room:a","event":"phx_join","payload":{},"ref":"1"}"#);
            assert!(client.recv().contains(r#""status":"ok""#));
            client
        })
        .collect();
    server.handle.broadcast("room:a", "news", json!({ "n": 1 })).unwrap();
    for client in &mut crowd {
        client.expect(&[r#"[null,null,"room:a","news",{"n":1}]"#]);
    }
    for client in &mut elders {
        client.expect(&[r#"{"event":"news","payload":{"n":1},"ref":null,"topic":"room:a"}"#]);
    }
    assert_eq!((v1.1.load(Ordering::Relaxed), v2.1.load(Ordering::Relaxed)), (1, 1));
    // A broadcast to a topic without V1 clients is not encoded for V1.
    crowd[0].join("2", "room:b");
    server.handle.broadcast("room:b", "news", json!({ "n": 2 })).unwrap();
    crowd[0].expect(&[r#"[null,null,"room:b","news",{"n":2}]"#]);
    assert_eq!((v1.1.load(Ordering::Relaxed), v2.1.load(Ordering::Relaxed)), (1, 2));
}

#[test]
fn ch_a9_reserved_events_cannot_be_broadcast() {
    let server = serve_with(1, MountOptions::default());
    let mut client = server.connect();
    client.join("1", "room:a");
    for event in ["phx_join", "phx_leave", "phx_reply", "phx_close", "phx_error", "phx_kick"] {
        let handle = &server.handle;
        let from = wingbeat_channels::pubsub::SubscriberId::from(&handle.subscribe("room:a"));
        for refused in [
            handle.broadcast("room:a", event, json!({})),
            handle.broadcast_from(from, "room:a", event, json!({})),
            handle.local_broadcast("room:a", event, json!({})),
            handle.local_broadcast_from(from, "room:a", event, json!({})),
            handle.direct_broadcast("elsewhere", "room:a", event, json!({})),
        ] {
            let expected = format!("the event {event} is reserved: it may not be broadcast from here");
            assert_eq!(refused.unwrap_err().to_string(), expected);
        }
    }
    client.expect_silence();
    for event in ["phx_close", "disconnect"] {
        let reason = format!("the event {event} is reserved: it may not be broadcast from here");
        client.check(
            &format!(r#"["1","2","room:a","try_broadcast",{{"event":"{event}"}}]"#),
            &[&format!(r#"["1","2","room:a","phx_reply",{{"response":{{"reason":"{reason}"}},"status":"error"}}]"#)],
        );
        client.join("3", "room:b");
        client.check(
            &format!(r#"["3","4","room:b","broadcast",{{"event":"{event}"}}]"#),
            &[r#"["3","3","room:b","phx_error",{"reason":"channel_crash"}]"#],
        );
    }
    server.handle.broadcast("room:a", "disconnect", json!({})).unwrap();
    client.expect(&[r#"[null,null,"room:a","disconnect",{}]"#]);
}
