//! An orderly end of a connection is no failure, and a server that ends every connection at once is not flooded.

use std::time::Duration;

use futures_util::FutureExt as _;
use http::Request;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep, timeout};
use wingbeat_client::connection::{Connection, ConnectionOptions, Event, Events, Protocols, Retry, State};
use wingbeat_client::{Backoff, CloseCode, OwnedMessage, WebSocketOptions};

use super::dials::{Dials, answer, in_time, open, open_http2, open_with};
use super::frames::{DATA, END_STREAM, Frames};
use crate::support::Peer;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    ConnectionClose,
    /// The body ends with the connection.
    BodyWithoutLength,
    /// The server closes after its response, without notice.
    Unannounced,
    GoAwayBeforeResponse,
    GoAwayAfterResponse,
    WebSocket,
}

/// Opens a connection that stops reconnecting after the second failure in a row.
fn open_impatient(is_http2: bool) -> (Connection, Events, Dials) {
    let protocols = if is_http2 { Protocols::Http2 } else { Protocols::Http1 };
    open_with(ConnectionOptions::default().with_protocols(protocols).with_retry(Retry::new(Backoff::DEFAULT, 1)))
}

async fn serve_once(dials: &mut Dials, end: End) {
    let mut stream = dials.accept().await;
    match end {
        End::ConnectionClose => {
            answer(&mut stream, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok").await;
        }
        End::BodyWithoutLength => _ = answer(&mut stream, "HTTP/1.1 200 OK\r\n\r\nok").await,
        End::Unannounced => _ = answer(&mut stream, "HTTP/1.1 204 No Content\r\n\r\n").await,
        End::GoAwayBeforeResponse | End::GoAwayAfterResponse => {
            let mut server = Frames::accept(stream).await;
            let id = server.request().await;
            if end == End::GoAwayBeforeResponse {
                server.go_away(id).await;
                tokio::task::yield_now().await;
            }
            server.respond(id, END_STREAM).await;
            server.go_away(id).await;
            while server.next().await.is_some() {}
        }
        End::WebSocket => _ = Peer::accept(stream).await.recv().await,
    }
}

#[tokio::test(start_paused = true)]
async fn after_an_orderly_end_the_next_request_gets_a_connection_at_once() {
    use End::*;
    for end in [ConnectionClose, BodyWithoutLength, Unannounced, GoAwayBeforeResponse, GoAwayAfterResponse, WebSocket] {
        let (connection, mut events, mut dials) =
            open_impatient(matches!(end, GoAwayBeforeResponse | GoAwayAfterResponse));
        let (begin, mut unread) = (Instant::now(), Vec::new());
        for _ in 0..20 {
            let client = async {
                if end == WebSocket {
                    let mut socket = connection.websocket("/", &WebSocketOptions::default()).await.unwrap();
                    socket.close(CloseCode::NORMAL, "");
                    socket.closed().await;
                } else {
                    unread.push(connection.request(Request::post("/").body("").unwrap()).await.unwrap());
                }
            };
            in_time(async { tokio::join!(serve_once(&mut dials, end), client) }).await;
        }
        assert_eq!(begin.elapsed(), Duration::ZERO, "{end:?}");
        for exchange in unread {
            exchange.response().await.unwrap();
        }
        while let Some(Some(event)) = tokio::task::unconstrained(events.recv()).now_or_never() {
            if let Event::Down { killed, retry_in, .. } = event {
                assert!(
                    killed.is_empty() && retry_in.unwrap() <= Backoff::DEFAULT.delay(1, 1.0),
                    "{end:?}: {retry_in:?}"
                );
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_closes_use_up_no_retry_and_delay_no_request() {
    for is_http2 in [false, true] {
        let (connection, mut events, mut dials) = open_impatient(is_http2);
        for _ in 0..8 {
            let _stream = in_time(dials.accept()).await;
            sleep(2 * SECOND).await;
        }
        for _ in 0..8 {
            while !matches!(events.recv().await.unwrap(), Event::Down { .. }) {}
        }
        let begin = Instant::now();
        tokio::select! {
            asked = connection.get("/") => panic!("{asked:?}"),
            _ = dials.next() => assert_eq!(begin.elapsed(), Duration::ZERO),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn delays_grow_while_the_server_ends_every_connection_at_once() {
    for case in ["closes", "sends GOAWAY", "answers and breaks HTTP"] {
        let (connection, _events, mut dials) = if case == "sends GOAWAY" { open_http2() } else { open() };
        let mut count = 0;
        let server = async {
            while count < 100 {
                let mut stream = dials.accept().await;
                count += 1;
                match case {
                    "closes" => {}
                    "sends GOAWAY" => {
                        let mut server = Frames::accept(stream).await;
                        server.go_away(0).await;
                        while server.next().await.is_some() {}
                    }
                    _ => {
                        answer(&mut stream, "HTTP/1.1 204 No Content\r\n\r\n").await;
                        stream.write_all(b"no HTTP\r\n\r\n").await.unwrap();
                        super::dials::read_to_end(&mut stream).await;
                    }
                }
            }
        };
        let client = async {
            loop {
                let _ = connection.get("/").await;
            }
        };
        let _ = timeout(20 * SECOND, async {
            tokio::select! { () = server => {}, () = client => {} }
        })
        .await;
        assert!((6..=9).contains(&count), "the server {case}: {count} connections in 20 s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_quiet_websocket_outlives_goaway() {
    let (connection, _events, mut dials) =
        open_with(ConnectionOptions::default().with_protocols(Protocols::Http2).with_retry(Retry::never()));
    let server = async {
        let mut server = Frames::accept(dials.accept().await).await;
        let id = server.open_stream().await;
        server.go_away(id).await;
        assert!(timeout(3600 * SECOND, server.next()).await.is_err(), "the stream has ended");
        server.send(DATA, 0, id, b"\x81\x04late").await;
        server
    };
    let options = WebSocketOptions::default();
    let (_server, socket) = tokio::join!(server, connection.websocket("/", &options));
    assert_eq!(socket.unwrap().recv().await, Some(OwnedMessage::Text("late".to_owned())));
}

#[tokio::test(start_paused = true)]
async fn the_smallest_frames_can_fill_the_window_of_an_unread_stream() {
    let options =
        ConnectionOptions::default().with_protocols(Protocols::Http2).with_max_streams(1).with_max_unread_bytes(2000);
    let (connection, _events, mut dials) = open_with(options);
    let server = async {
        let mut server = Frames::accept(dials.accept().await).await;
        let id = server.open_stream().await;
        for _ in 0..2000 {
            server.send(DATA, 0, id, b"x").await;
        }
        server.send(DATA, END_STREAM, id, b"").await;
        let _ = timeout(SECOND, server.next()).await;
        server
    };
    let (_server, exchange) = tokio::join!(server, connection.request(Request::get("/").body("").unwrap()));
    assert_eq!(connection.info().state, State::Up);
    assert_eq!(exchange.unwrap().response().await.unwrap().body().len(), 2000);
}
