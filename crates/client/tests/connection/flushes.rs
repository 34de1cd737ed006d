//! The byte streams under WebSockets and tunnels behave like TCP sockets: a flush hands the bytes to the operating
//! system, and a close is no reset.

use std::time::Duration;

use futures_util::FutureExt as _;
use http::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::runtime::Builder;
use tokio::time::timeout;
use wingbeat_client::connection::{Connection, Tunnel};
use wingbeat_client::{CloseCode, WebSocketOptions};

use super::dials::{Dials, answer, open, open_http2};
use super::frames::{DATA, END_STREAM, Frames, RST_STREAM};

async fn tunnel(connection: &Connection, dials: &mut Dials, is_http2: bool) -> (DuplexStream, Tunnel) {
    let server = async {
        let mut stream = dials.accept().await;
        if !is_http2 {
            answer(&mut stream, "HTTP/1.1 200 OK\r\n\r\n").await;
            return stream;
        }
        let mut server = Frames::accept(stream).await;
        server.open_stream().await;
        server.0
    };
    let (stream, tunnel) = tokio::join!(server, connection.tunnel(Request::connect("other:1").body(()).unwrap()));
    (stream, tunnel.unwrap())
}

#[test]
fn flushed_bytes_arrive_although_the_runtime_ends_at_once() {
    // h2 copies a small frame into its buffer, writes a larger one directly, and splits the largest.
    for (is_http2, bytes) in [(false, 1), (true, 1), (true, 2000), (true, 50_000)] {
        for shuts_down in [false, true] {
            let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
            let mut stream = runtime.block_on(async {
                let (connection, _events, mut dials) = if is_http2 { open_http2() } else { open() };
                let (stream, mut tunnel) = tunnel(&connection, &mut dials, is_http2).await;
                tunnel.write_all(&vec![7; bytes]).await.unwrap();
                if shuts_down {
                    tunnel.shutdown().await.unwrap();
                } else {
                    tunnel.flush().await.unwrap();
                }
                stream
            });
            drop(runtime);
            let mut received = Vec::new();
            if is_http2 {
                let (mut server, mut has_ended) = (Frames(stream), false);
                while let Some(frame) = server.next().now_or_never().flatten() {
                    has_ended = frame.flags == END_STREAM;
                    received.extend(frame.payload);
                }
                assert_eq!(has_ended, shuts_down, "{bytes} bytes");
            } else {
                stream.read_to_end(&mut received).now_or_never().unwrap().unwrap();
            }
            assert_eq!(received.len(), bytes, "HTTP/2: {is_http2}, shutdown: {shuts_down}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_flush_waits_for_a_full_socket_and_fails_if_the_bytes_are_lost() {
    let (connection, _events, mut dials) = open_http2();
    let (stream, mut tunnel) = tunnel(&connection, &mut dials, true).await;
    // Flow control allows 65,535 bytes. Together with the headers of their frames, they exceed the buffer of the
    // in-memory stream.
    tunnel.write_all(&vec![7; 65_535]).await.unwrap();
    assert!(timeout(Duration::from_secs(1), tunnel.flush()).await.is_err());
    drop(stream);
    assert!(tunnel.flush().await.is_err());
    assert!(tunnel.shutdown().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_closed_or_dropped_websocket_ends_its_stream_without_a_reset() {
    for (closes, server_ends) in [(true, "first"), (false, "second"), (false, "never")] {
        let (connection, _events, mut dials) = open_http2();
        let client = async {
            let mut socket = connection.websocket("/", &WebSocketOptions::default()).await.unwrap();
            if closes {
                socket.close(CloseCode::NORMAL, "");
                assert!(socket.closed().await.is_clean);
            }
        };
        let server = async {
            let mut server = Frames::accept(dials.accept().await).await;
            let id = server.open_stream().await;
            assert_eq!(server.next().await.unwrap().payload[0], 0x88, "a Close frame");
            if closes {
                server.send(DATA, END_STREAM, id, b"\x88\x02\x03\xe8").await;
            }
            let last = server.next().await.unwrap();
            assert_eq!((last.kind, last.flags), (DATA, END_STREAM), "{server_ends}");
            assert!(timeout(Duration::from_secs(1), server.next()).await.is_err(), "{server_ends}");
            if server_ends == "second" {
                server.send(DATA, END_STREAM, id, b"").await;
            }
            let after = timeout(Duration::from_secs(60), server.next()).await.ok().flatten();
            assert_eq!(after.map(|frame| frame.kind), (server_ends == "never").then_some(RST_STREAM));
        };
        tokio::join!(client, server);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_may_send_one_mib_in_each_round_trip() {
    let ((connection, _events, mut dials), options) = (open_http2(), WebSocketOptions::default());
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let (request, mut respond) = http2.next().await;
        (respond.send_response(http::Response::new(()), false).unwrap(), request, http2)
    };
    let ((mut output, _request, _http2), _socket) = tokio::join!(server, connection.websocket("/", &options));
    // The client reads nothing, so it never widens the window.
    output.reserve_capacity(2 << 20);
    let mut sent = 0;
    while let Ok(Some(Ok(count))) =
        timeout(Duration::from_secs(1), std::future::poll_fn(|cx| output.poll_capacity(cx))).await
    {
        output.send_data(vec![0; count].into(), false).unwrap();
        sent += count;
    }
    assert_eq!(sent, 1 << 20);
}
