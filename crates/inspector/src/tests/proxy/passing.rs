//! The proxy forwards bytes unchanged, also invalid frames, and records them as they were.
//!
//! A test called `ws_f19_..` covers row F19 of `conformance/protocols/rows/websocket.tsv`; `cargo xtask spec` finds it
//! by name.

use crate::proxy::{Proxy, ProxyOptions};
use crate::record::Side;
use crate::recorder::{Recorder, RecorderOptions};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use wingbeat_client::{ConnectOptions, DeflateConfig, Message, OwnedMessage, TlsOptions, WebSocket};
use wingbeat_testkit::Identity;
use wingbeat_transport::SocketOptions;
use wingbeat_transport::listen::TlsConfig;
use wingbeat_websocket::hooks::compress_from;

use super::support::{RunningProxy, accept, both_ends, echo, listen, open};

/// Frames of a client, with protocol violations, an unknown extension and an incomplete frame at the end.
const FROM_CLIENT: &[&[u8]] = &[
    b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58",
    b"\x89\x80\x00\x00\x00\x00",
    b"\x82\x03not",
    b"\x71\x81\x01\x02\x03\x04x",
    b"\x3b\x80\x01\x02\x03\x04",
    b"\x00\xfe\x00\x01\x01\x02\x03\x04y",
    b"\x80\xff\x00\x00\x00\x00\x00\x00\x00\x01\x01\x02\x03\x04z",
    b"\x82\xfe\x01\x00\x01\x02\x03\x04half of it",
];

/// Frames of a server, with protocol violations and an incomplete frame at the end.
const FROM_SERVER: &[&[u8]] =
    &[b"\x01\x01a", b"\x8a\x00", b"\x80\x81\x01\x02\x03\x04b", b"\xc2\x05?????", b"\x88\x01!", b"\x0f"];

#[tokio::test]
async fn ws_f19_frames_pass_byte_for_byte_whatever_they_are() {
    let (listener, url) = listen().await;
    for size in [1, 2, 3, 7, 1000] {
        let recorded = RecorderOptions::default().with_redaction(None);
        let proxy = RunningProxy::recorded(&url, ProxyOptions::default(), recorded).await;
        let (mut client, mut server) = both_ends(&proxy, &listener).await;
        for (end, peer, said) in [(0, 1, FROM_CLIENT.concat()), (1, 0, FROM_SERVER.concat())] {
            let ends = [&mut client, &mut server];
            for piece in said.chunks(size) {
                ends[end].write_all(piece).await.unwrap();
            }
            // This closes only one direction. The other one must still work.
            ends[end].shutdown().await.unwrap();
            let mut heard = Vec::new();
            ends[peer].read_to_end(&mut heard).await.unwrap();
            assert_eq!(heard, said, "in pieces of {size}");
        }
        let (connection, frames) = proxy.ended().await;
        assert_eq!((connection.from_client.frames, connection.from_server.frames), (8, 5));
        let end = connection.end.unwrap();
        assert_eq!((end.by, end.cause.as_deref()), (Some(Side::Server), Some("the client hung up")));
        let mut wire = [Vec::new(), Vec::new()];
        for frame in frames.iter().filter(|frame| frame.payload_bytes != 256) {
            frame.as_raw().unwrap().encode(&mut wire[frame.from as usize]);
        }
        assert_eq!(wire, [FROM_CLIENT[..7].concat(), FROM_SERVER[..5].concat()], "as it was recorded");
        assert!(frames.iter().any(|frame| frame.violation.is_some()));
    }
}

#[tokio::test]
async fn cl_in1_a_client_and_a_server_of_ours_notice_nothing() {
    for (deflate, is_compressed) in [
        (None, false),
        (Some(compress_from(0, DeflateConfig::DEFAULT)), true),
        (Some(compress_from(0, DeflateConfig::DEFAULT).with_client_takeover(true).with_server_takeover(true)), true),
    ] {
        let mut options = SocketOptions::default();
        if let Some(deflate) = deflate {
            options = options.with_deflate(deflate);
        }
        let server = echo(options);
        let proxy = RunningProxy::to(&format!("ws://{}", server.local_addr())).await;
        let mut asked = ConnectOptions::default();
        asked.socket.request.deflate = deflate;
        let mut socket = WebSocket::connect(&proxy.url("/echo?room=lobby"), &asked).await.unwrap();
        assert_eq!(socket.deflate().is_some(), is_compressed);
        let long = "wing beat ".repeat(50_000);
        for text in ["hello", "hello again", &long] {
            socket.send(Message::Text(text)).await.unwrap();
            assert_eq!(socket.recv().await, Some(OwnedMessage::Text(text.to_owned())));
        }
        socket.close(wingbeat_client::CloseCode::NORMAL, "done");
        assert_eq!(socket.closed().await.code.value(), 1000);
        let (connection, frames) = proxy.ended().await;
        assert_eq!(connection.handshake.url, format!("ws://{}/echo?room=lobby", server.local_addr()));
        assert!(connection.handshake.is_accepted() && connection.handshake.faults.is_empty());
        let end = connection.end.unwrap();
        assert_eq!((end.by, end.code, end.reason.as_str(), end.is_clean), (Some(Side::Client), 1000, "done", true));
        let said: Vec<_> =
            frames.iter().filter_map(|frame| frame.message.as_ref()).map(|message| message.message_bytes).collect();
        assert_eq!(said, [5, 5, 11, 11, 500_000, 500_000]);
        assert!(frames.iter().all(|frame| frame.violation.is_none()));
    }
}

#[tokio::test]
async fn cl_in1_tls_on_either_side() {
    let server = echo(SocketOptions::default());
    let own = Identity::localhost();
    let tls = TlsConfig::from_pem(own.certificate.as_bytes(), own.key.as_bytes()).unwrap();
    let secure = RunningProxy::with(
        &format!("http://{}", server.local_addr()),
        ProxyOptions { tls: Some(tls), ..ProxyOptions::default() },
    )
    .await;
    let trust = TlsOptions::system().with_authorities_pem(own.certificate.as_bytes()).unwrap();
    let mut options = ProxyOptions::default();
    options.dial = options.dial.with_tls(trust);
    let plain = RunningProxy::with(&format!("https://localhost:{}", secure.address.port()), options).await;
    let mut socket = WebSocket::connect(&plain.url("/echo"), &ConnectOptions::default()).await.unwrap();
    socket.send(Message::Binary(b"hello")).await.unwrap();
    assert_eq!(socket.recv().await, Some(OwnedMessage::Binary(b"hello".to_vec())));
    drop(socket);
    assert!(plain.ended().await.0.handshake.url.starts_with("wss://localhost:"));
    assert_eq!(secure.ended().await.0.end.unwrap().code, 1001);
}

#[tokio::test]
async fn cl_in5_the_end_is_told_when_the_proxy_stops() {
    let (listener, url) = listen().await;
    let recorder = Recorder::new(RecorderOptions::default());
    let proxy = Proxy::bind("127.0.0.1:0", url.parse().unwrap(), recorder.clone(), ProxyOptions::default());
    let proxy = proxy.await.unwrap();
    let url = format!("ws://{}/", proxy.local_addr());
    let ends = async { tokio::join!(open(&url), accept(&listener)) };
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let talking = async {
        let ends = ends.await;
        stop.send(()).unwrap();
        ends
    };
    let (_ends, ()) = tokio::join!(talking, proxy.serve_until(async { drop(stopped.await) }));
    let end = recorder.connections()[0].end.clone().unwrap();
    assert_eq!((end.code, end.cause.as_deref()), (1006, Some("the proxy has stopped")));
}
