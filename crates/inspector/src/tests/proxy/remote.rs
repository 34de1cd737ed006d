//! Sending messages on live connections and closing them, as the inspector does.
//!
//! A test called `cl_in14_..` covers row IN14 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use std::assert_matches;
use std::time::Duration;

use crate::proxy::ProxyOptions;
use crate::record::{Origin, Side};
use crate::recorder::RemoteError;
use tokio::io::AsyncWriteExt as _;
use wingbeat_client::{ConnectOptions, DeflateConfig, Message, OwnedMessage, WebSocket};
use wingbeat_transport::SocketOptions;
use wingbeat_websocket::hooks::compress_from;
use wingbeat_websocket::{CloseCode, MessageKind};

use super::support::{RunningProxy, both_ends, echo, listen, read};

#[tokio::test]
async fn cl_in14_messages_to_either_end_of_a_compressed_connection() {
    let deflate = compress_from(0, DeflateConfig::DEFAULT).with_client_takeover(true).with_server_takeover(true);
    let server = echo(SocketOptions::default().with_deflate(deflate));
    let proxy = RunningProxy::to(&format!("ws://{}", server.local_addr())).await;
    let options = ConnectOptions::default().with_deflate(deflate);
    let mut socket = WebSocket::connect(&proxy.url("/echo"), &options).await.unwrap();
    let say = |from, text: &str| {
        proxy.recorder.with_remote(1, |remote| remote.send(from, MessageKind::Text, text.as_bytes())).unwrap();
    };
    for round in 0..3 {
        socket.send(Message::Text("the client itself")).await.unwrap();
        assert_eq!(socket.recv().await, Some(OwnedMessage::Text("the client itself".to_owned())), "{round}");
        say(Side::Server, "not the server");
        assert_eq!(socket.recv().await, Some(OwnedMessage::Text("not the server".to_owned())), "{round}");
        say(Side::Client, "not the client");
        assert_eq!(socket.recv().await, Some(OwnedMessage::Text("not the client".to_owned())), "{round}");
    }
    drop(socket);
    let (_, frames) = proxy.ended().await;
    let injected: Vec<_> =
        frames.iter().filter(|frame| frame.origin == Origin::Injected).map(|frame| frame.from).collect();
    assert_eq!(injected, [Side::Server, Side::Client].repeat(3));
    let keys: Vec<_> =
        frames.iter().filter(|frame| frame.from == Side::Client).map(|frame| frame.mask.unwrap()).collect();
    assert!(keys.iter().enumerate().all(|(index, key)| !keys[..index].contains(key)), "{keys:?}");
}

#[tokio::test]
async fn cl_in14_bytes_arrive_as_they_are_and_messages_wait_for_the_end_of_others() {
    let (listener, url) = listen().await;
    let proxy = RunningProxy::to(&url).await;
    let (mut client, mut server) = both_ends(&proxy, &listener).await;
    let raw = |from, bytes: &[u8]| proxy.recorder.with_remote(1, |remote| remote.send_raw(from, bytes)).unwrap();
    // Clients must not send this frame. The test checks that the server receives it unchanged.
    raw(Side::Client, b"\xff\x7e\x00\x01?");
    assert_eq!(read(&mut server, 5).await, b"\xff\x7e\x00\x01?");

    server.write_all(b"\x01\x02he").await.unwrap();
    assert_eq!(read(&mut client, 4).await, b"\x01\x02he");
    raw(Side::Server, b"\x89\x00");
    assert_eq!(read(&mut client, 2).await, b"\x89\x00", "a Ping may stand between fragments");
    proxy.recorder.with_remote(1, |remote| remote.send(Side::Server, MessageKind::Binary, b"x")).unwrap();
    // The server sends the rest of its fragmented message and the start of the next message. The injected message must
    // arrive between the two.
    server.write_all(b"\x00\x02ll\x80\x01o\x81\x02").await.unwrap();
    assert_eq!(read(&mut client, 12).await, b"\x00\x02ll\x80\x01o\x82\x01x\x81\x02");
    let text = proxy.recorder.with_remote(1, |remote| remote.send(Side::Server, MessageKind::Text, b"\xff"));
    assert_matches!(text, Err(RemoteError::Invalid(_)));
}

#[tokio::test]
async fn cl_in14_both_ends_are_told_to_close() {
    let server = echo(SocketOptions::default());
    let proxy = RunningProxy::to(&format!("ws://{}", server.local_addr())).await;
    let mut socket = WebSocket::connect(&proxy.url("/echo"), &ConnectOptions::default()).await.unwrap();
    let code = CloseCode::new(4001).unwrap();
    proxy.recorder.with_remote(1, |remote| remote.close(code, "enough")).unwrap();
    let closed = socket.closed().await;
    assert_eq!((closed.code, closed.reason.as_str()), (code, "enough"));
    let end = proxy.ended().await.0.end.unwrap();
    assert_eq!((end.code, end.reason.as_str(), end.is_clean), (4001, "enough", true));
    assert_eq!(end.cause.as_deref(), Some("the inspector closed the connection"));
    let late = proxy.recorder.with_remote(1, |remote| remote.send(Side::Server, MessageKind::Text, b"x"));
    assert_eq!(late, Err(RemoteError::Closed));
}

/// A frame that never ends leaves no place for a Close frame, so the proxy closes the TCP connection.
#[tokio::test]
async fn cl_in14_who_never_lets_anybody_say_close_is_hung_up_on() {
    let (listener, url) = listen().await;
    let proxy =
        RunningProxy::with(&url, ProxyOptions { close_timeout: Duration::from_millis(50), ..ProxyOptions::default() })
            .await;
    let (mut client, mut server) = both_ends(&proxy, &listener).await;
    server.write_all(b"\x82\x7f\x7f\xff\xff\xff\xff\xff\xff\xff").await.unwrap();
    assert_eq!(read(&mut client, 10).await[..2], *b"\x82\x7f");
    proxy.recorder.with_remote(1, |remote| remote.close(CloseCode::NORMAL, "")).unwrap();
    while server.write_all(&[0; 1000]).await.is_ok() {}
    let end = proxy.ended().await.0.end.unwrap();
    assert_eq!(end.cause.as_deref(), Some("the inspector closed the connection"));
}
