//! A `Connection` after a pause of the process, on a slow link, and without a free stream.

use std::assert_matches;
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep};
use wingbeat_client::connection::{Connection, ConnectionOptions, Event, Lost, Protocols, State};
use wingbeat_client::{ConnectError, WebSocketOptions};

use super::dials::{in_time, open, open_http2, open_with, status};
use crate::pauses::pause;
use crate::support::read_request;

const SECOND: Duration = Duration::from_secs(1);
/// A SETTINGS frame without settings (RFC 9113 §6.5).
const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

#[tokio::test(start_paused = true)]
async fn a_response_that_arrived_during_a_pause_is_received() {
    let (connection, _events, mut dials) = open();
    let response = tokio::spawn(async move { connection.get("/").await });
    let mut stream = dials.accept().await;
    read_request(&mut stream).await;
    for part in ["HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", "ok"] {
        sleep(SECOND).await;
        pause(600 * SECOND).await;
        stream.write_all(part.as_bytes()).await.unwrap();
    }
    assert_eq!(response.await.unwrap().unwrap().body(), "ok");

    let (connection, _events, mut dials) = open_http2();
    let response = tokio::spawn(async move { connection.get("/").await });
    let mut server = dials.accept_http2().await;
    let (_request, mut respond) = server.next().await;
    pause(600 * SECOND).await;
    respond.send_response(status(204), true).unwrap();
    assert_eq!(response.await.unwrap().unwrap().status(), 204);
}

#[tokio::test(start_paused = true)]
async fn any_byte_answers_a_ping_of_http2() {
    let (connection, mut events, mut dials) = open_http2();
    let mut stream = dials.accept().await;
    assert!(matches!(events.recv().await, Some(Event::Up(_))));
    sleep(SECOND).await;
    pause(600 * SECOND).await;
    for byte in SETTINGS {
        stream.write_all(&[byte]).await.unwrap();
        sleep(15 * SECOND).await;
        assert_eq!(connection.info().state, State::Up);
    }
    let begin = Instant::now();
    assert!(matches!(events.recv().await, Some(Event::Down { reason: Lost::Silent, .. })));
    assert_eq!(begin.elapsed().as_secs(), 60 - 15);
}

#[tokio::test(start_paused = true)]
async fn an_upload_continues_while_the_server_reads() {
    const BYTES: usize = 1 << 20;
    let upload = |connection: Connection| async move {
        let mut exchange = connection.request_in_pieces(Request::post("/").body(()).unwrap()).await?;
        for _ in 0..8 {
            exchange.send(Bytes::from(vec![0; BYTES])).await?;
        }
        exchange.finish(None).await
    };
    let (connection, _events, mut dials) = open();
    let sent = tokio::spawn(upload(connection));
    let mut stream = dials.accept().await;
    while !sent.is_finished() {
        let _ = stream.read(&mut [0; 16 << 10]).await;
        sleep(SECOND).await;
    }
    sent.await.unwrap().unwrap();

    let (connection, _events, mut dials) = open_http2();
    let sent = tokio::spawn(upload(connection));
    let mut server = dials.accept_http2().await;
    let (request, _respond) = server.next().await;
    let mut body = request.into_body();
    while let Some(Ok(data)) = body.data().await {
        sleep(SECOND).await;
        let _ = body.flow_control().release_capacity(data.len());
    }
    sent.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_websocket_or_a_tunnel_does_not_wait_forever_for_a_free_stream() {
    let options = ConnectionOptions::default().with_protocols(Protocols::Http2).with_max_streams(1);
    let (connection, _events, mut dials) = open_with(options);
    let _server = dials.accept_http2().await;
    let _running = connection.request_in_pieces(Request::post("/").body(()).unwrap()).await.unwrap();
    let socket = in_time(connection.websocket("/", &WebSocketOptions::default())).await;
    assert_matches!(socket, Err(ConnectError::TimedOut { .. }));
    let tunnel = in_time(connection.tunnel(Request::connect("other.test:80").body(()).unwrap())).await;
    assert_matches!(tunnel, Err(ConnectError::TimedOut { .. }));
}
