//! The tap: a recorder inside a Wingbeat server. It must record the same as a proxy in front of the server.
//!
//! A test called `cl_in1_..` covers row IN1 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by
//! name.

use std::sync::Arc;

use crate::record::{Connection, Frame, Side, Timestamp};
use crate::recorder::{Recorder, RecorderOptions};
use crate::tap::Tap;
use crate::view::Watcher;
use http::{Method, Request};
use wingbeat_client::{CloseCode, ConnectOptions, Message, WebSocket};
use wingbeat_transport::{Config, Context, DeflateConfig, Handler, Running, Server, SocketOptions, not_found};

use crate::tests::proxy::support::RunningProxy;

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

fn serve() -> (Running, Recorder) {
    let recorder = Recorder::new(RecorderOptions::default());
    let options = SocketOptions::default().with_deflate(DeflateConfig::default());
    let config = Config::default().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let server = Server::new(config).handler("/echo", options, |_| Ok(Echo));
    let server = server.with_observer(Arc::new(Tap::new(recorder.clone(), None)));
    (server.start(not_found()).unwrap(), recorder)
}

/// Waits until the only connection has ended. Returns it with all its frames.
async fn ended(recorder: &Recorder) -> (Connection, Vec<Frame>) {
    let mut follower = recorder.follow();
    loop {
        if let Some(connection) = recorder.connections().pop().filter(|connection| connection.end.is_some()) {
            let frames = recorder.frames(connection.id, 1, usize::MAX);
            return (connection, frames);
        }
        follower.ready().await;
        follower.take(usize::MAX);
    }
}

/// A proxy and a tap record the same session with the same frames, masks and end.
#[tokio::test]
async fn cl_in1_a_proxy_and_a_look_from_inside_see_the_same() {
    let (running, inside) = serve();
    let proxy = RunningProxy::to(&format!("ws://{}", running.local_addr())).await;
    let options = ConnectOptions::default().with_deflate(DeflateConfig::default());
    let mut client = WebSocket::connect(&proxy.url("/echo"), &options).await.unwrap();
    let long = "over and over ".repeat(100);
    for text in ["hello", &long, "{\"token\":\"abc\"}"] {
        client.send(Message::Text(text)).await.unwrap();
        assert_eq!(client.recv().await.unwrap().as_message(), Message::Text(text));
    }
    client.close(CloseCode::NORMAL, "done");
    assert_eq!(client.recv().await, None);
    let (seen, frames) = proxy.ended().await;
    let (seen_inside, frames_inside) = ended(&inside).await;

    let timeless = |frames: Vec<Frame>| -> Vec<_> {
        frames.into_iter().map(|frame| Frame { at: Timestamp::default(), ..frame }).collect()
    };
    let (frames, frames_inside) = (timeless(frames), timeless(frames_inside));
    assert_eq!(frames, frames_inside);
    assert_eq!(frames.len(), 8);
    let compressed = frames.iter().find(|frame| frame.reserved == 4).expect("the long one is compressed");
    let message = compressed.message.as_ref().unwrap();
    assert_eq!((&message.payload[..], message.message_bytes), (long.as_bytes(), long.len() as u64));
    assert!(message.wire_bytes < 200);
    let end = |connection: Connection| connection.end.map(|end| (end.by, end.code, end.reason, end.is_clean)).unwrap();
    assert_eq!(end(seen), (Some(Side::Client), 1000, "done".to_owned(), true));
    assert_eq!(end(seen_inside), (Some(Side::Client), 1000, "done".to_owned(), true));
}

/// A WebSocket over HTTP/2 (RFC 8441) is recorded like any other.
#[tokio::test]
async fn cl_in19_a_stream_of_http2_is_shown_as_a_socket() {
    let (running, recorder) = serve();
    let stream = tokio::net::TcpStream::connect(running.local_addr()).await.unwrap();
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let mut client = client.ready().await.unwrap();
    // Wait for the server's SETTINGS frame, which allows extended CONNECT.
    while !client.is_extended_connect_protocol_enabled() {
        tokio::task::yield_now().await;
    }
    let request = Request::builder().method(Method::CONNECT).uri(format!("http://{}/echo", running.local_addr()));
    let request = request.extension(h2::ext::Protocol::from_static("websocket")).header("sec-websocket-version", "13");
    let (answer, mut say) = client.send_request(request.body(()).unwrap(), false).unwrap();
    let answer = answer.await.unwrap();
    assert_eq!(answer.status(), 200);
    say.send_data((&b"\x81\x82\0\0\0\0hi\x88\x80\0\0\0\0"[..]).into(), true).unwrap();
    let (connection, frames) = ended(&recorder).await;
    let handshake = &connection.handshake;
    assert_eq!((&*handshake.method, &*handshake.version, handshake.status), ("CONNECT", "HTTP/2.0", 200));
    assert_eq!(frames.len(), 4);
    let rows = Watcher::new(&recorder, "".parse().unwrap(), None).take(100);
    assert!(rows[0].preview.starts_with("CONNECT ws://") && !rows[0].is_error, "{}", rows[0].preview);
}

#[tokio::test]
async fn cl_in4_a_refusal_is_shown_with_what_it_says() {
    let (running, recorder) = serve();
    let url = format!("ws://{}/echo?token=abc", running.local_addr());
    let foreign = "http://evil.example".parse().unwrap();
    let mut options = ConnectOptions::default();
    options.socket.request = options.socket.request.with_origin(foreign);
    WebSocket::connect(&url, &options).await.expect_err("the origin is a foreign one");
    let (connection, frames) = ended(&recorder).await;
    assert_eq!((connection.handshake.status, frames.len()), (403, 0));
    assert!(connection.handshake.url.ends_with("/echo?token=***"), "{}", connection.handshake.url);
    assert!(!connection.handshake.body.is_empty());
    let rows = Watcher::new(&recorder, "".parse().unwrap(), None).take(100);
    assert_eq!(rows.last().unwrap().preview, "refused with 403");
}
