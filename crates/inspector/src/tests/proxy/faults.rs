//! Fault rules on live connections: the proxy must do what the rules decide. `src/faults/tests.rs` tests the rules.
//!
//! A test called `cl_in15_..` covers row IN15 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use std::time::Duration;

use crate::faults::Faults;
use crate::proxy::ProxyOptions;
use crate::record::{Origin, Side};
use crate::recorder::{Decision, RemoteError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use wingbeat_client::{ConnectOptions, DeflateConfig, EndCause, Message, OwnedMessage, Received, WebSocket};
use wingbeat_transport::{Running, SocketOptions};
use wingbeat_websocket::hooks::compress_from;

use super::support::{RunningProxy, both_ends, echo, listen, read};

async fn ruled(target: &str, rules: &str) -> RunningProxy {
    RunningProxy::with(target, ProxyOptions::default().with_faults(Faults::new(rules.parse().unwrap()))).await
}

/// A client that is connected to an echo server through a proxy with `rules`.
async fn talking(rules: &str) -> (Running, RunningProxy, WebSocket) {
    let deflate = compress_from(0, DeflateConfig::DEFAULT).with_client_takeover(true).with_server_takeover(true);
    let server = echo(SocketOptions::default().with_deflate(deflate));
    let proxy = ruled(&format!("ws://{}", server.local_addr()), rules).await;
    let options = ConnectOptions::default().with_deflate(deflate);
    let socket = WebSocket::connect(&proxy.url("/echo"), &options).await.unwrap();
    (server, proxy, socket)
}

async fn ask(socket: &mut WebSocket, text: &str) -> String {
    socket.send(Message::Text(text)).await.unwrap();
    let Some(OwnedMessage::Text(answer)) = socket.recv().await else { panic!("no answer to {text}") };
    answer
}

#[tokio::test]
async fn cl_in15_compressed_messages_are_edited_and_stay_compressed() {
    let (_server, proxy, mut socket) =
        talking("replace \"red\" \"blue\" client\nreplace /blue/ \"green$0\" server").await;
    for round in 0..3 {
        let answer = ask(&mut socket, &"a red wing on a red bird ".repeat(10)).await;
        assert_eq!(answer, "a greenblue wing on a greenblue bird ".repeat(10), "{round}");
    }
    drop(socket);
    let (_, frames) = proxy.ended().await;
    let edited: Vec<_> = frames.iter().filter(|frame| frame.origin == Origin::Edited).collect();
    assert_eq!(edited.len(), 6);
    assert!(edited.iter().all(|frame| frame.reserved == 4 && frame.wire_bytes() < 100 && frame.violation.is_none()));
}

#[tokio::test]
async fn cl_in15_a_message_waits_for_a_decision_while_pings_pass() {
    let (_server, proxy, mut socket) = talking("hold client \"wait\"").await;
    let decide =
        |decision: Decision| proxy.recorder.with_remote(1, |remote| remote.decide(remote.held()[0].id, decision));
    for (decision, expected) in
        [(Decision::Pass, "wait"), (Decision::Replace(b"go".to_vec()), "go"), (Decision::Drop, "after")]
    {
        socket.feed(Message::Text("wait")).unwrap();
        socket.feed(Message::Text("after")).unwrap();
        socket.feed_ping(b"?").unwrap();
        // The Pong shows that all earlier messages have reached the proxy.
        let mut has_ponged = false;
        while !has_ponged {
            assert!(socket.ready().await);
            while let Some(received) = socket.take_received() {
                has_ponged |= matches!(received, Received::Pong(payload) if *payload == *b"?");
            }
        }
        decide(decision).unwrap();
        assert_eq!(socket.recv().await, Some(OwnedMessage::Text(expected.to_owned())));
        if expected != "after" {
            assert_eq!(socket.recv().await, Some(OwnedMessage::Text("after".to_owned())));
        }
    }
    let nothing = proxy.recorder.with_remote(1, |remote| remote.decide(7, Decision::Pass));
    assert!(matches!(nothing, Err(RemoteError::Unable(_))));
}

#[tokio::test]
async fn cl_in16_connections_are_closed_and_cut() {
    let (_server, proxy, mut socket) = talking("close 1012 \"later\" client \"three\"").await;
    assert_eq!(ask(&mut socket, "two").await, "two");
    socket.send(Message::Text("three")).await.unwrap();
    let closed = socket.closed().await;
    assert_eq!((closed.code.value(), closed.reason.as_str(), closed.cause), (1012, "later", EndCause::Peer));
    assert_eq!(proxy.ended().await.0.end.unwrap().code, 1012);

    let (_server, proxy, mut socket) = talking("cut server every 2").await;
    assert_eq!(ask(&mut socket, "one").await, "one");
    socket.send(Message::Text("two")).await.unwrap();
    assert_eq!(socket.closed().await.code.value(), 1006);
    let (connection, frames) = proxy.ended().await;
    assert_eq!(connection.end.unwrap().cause.as_deref(), Some("a fault rule cut the connection"));
    assert_eq!(frames.last().map(|frame| (frame.from, frame.origin)), Some((Side::Server, Origin::Dropped)));
}

#[tokio::test]
async fn cl_in16_half_open_nobody_hears_one_end_and_the_other_is_still_there() {
    let (listener, url) = listen().await;
    let faults = Faults::new("half-open client \"now\"".parse().unwrap());
    let options = ProxyOptions { faults, close_timeout: Duration::from_millis(50), ..ProxyOptions::default() };
    let proxy = RunningProxy::with(&url, options).await;
    let (mut client, mut server) = both_ends(&proxy, &listener).await;
    client.write_all(b"\x81\x83\0\0\0\0now\x89\x80\0\0\0\0").await.unwrap();
    server.write_all(b"\x81\x01?").await.unwrap();
    assert_eq!(read(&mut client, 3).await, b"\x81\x01?");
    proxy.until(|connection| connection.from_client.frames == 1).await;
    // The server closes without having received anything: no message, no Ping, no end of the stream.
    server.shutdown().await.unwrap();
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
    drop(client);
    let mut heard = Vec::new();
    let _ = server.read_to_end(&mut heard).await;
    assert_eq!(heard, b"");
}

/// A delayed message still arrives after its sender has closed, although the delay is longer than the proxy's close
/// timeout.
#[tokio::test]
async fn cl_in16_what_is_late_arrives_though_who_has_said_it_is_gone() {
    let (listener, url) = listen().await;
    let faults = Faults::new("delay 200ms client".parse().unwrap());
    let options = ProxyOptions { faults, close_timeout: Duration::from_millis(20), ..ProxyOptions::default() };
    let proxy = RunningProxy::with(&url, options).await;
    let (mut client, mut server) = both_ends(&proxy, &listener).await;
    client.write_all(b"\x81\x81\0\0\0\0a").await.unwrap();
    drop(client);
    let mut heard = Vec::new();
    server.read_to_end(&mut heard).await.unwrap();
    assert_eq!(heard, b"\x81\x81\0\0\0\0a");
}
