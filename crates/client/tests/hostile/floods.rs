//! Servers that send without end or read nothing. The client must stop reading, limit its memory, and keep its
//! deadlines. A test named `cl_wx34_…` covers row WX34 of `conformance/protocols/rows`: `cargo xtask spec` looks for
//! this name.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, ReadBuf, duplex};
use wingbeat_client::{CloseCode, ConnectOptions, EndCause, Message, ProtocolError, WebSocket, WebSocketOptions};

use super::script::{ACCEPTED_HEAD, Kind, answer};
use crate::connection::dials::dials;

/// The limit for the stream's buffers in both directions and the client's own memory together.
const MAX_FLOOD_BYTES: usize = 32 << 20;

#[tokio::test(start_paused = true)]
async fn cl_gn17_wx34_a_client_stops_reading_pings_if_its_pongs_are_not_read() {
    let (dial, mut dials) = dials();
    let options = ConnectOptions::default().with_dial(dial);
    for kind in Kind::BOTH {
        let server = async {
            let mut stream = dials.accept().await;
            answer(&mut stream, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap();
            let (pings, mut count) = ([&b"\x89\x7D"[..], &[0; 125]].concat().repeat(100), 0);
            while stream.write_all(&pings).await.is_ok() {
                count += pings.len();
                assert!(count < MAX_FLOOD_BYTES, "{kind:?} reads on and on");
            }
        };
        let ((), outcome) = tokio::join!(server, kind.listen("ws://test", &options));
        assert!(matches!(&outcome.end, Ok(closed) if closed.cause == EndCause::Stalled), "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn cl_wx34_waiting_pongs_have_a_limit() {
    let (stream, mut other) = duplex(64 << 10);
    let server = async {
        answer(&mut other, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap();
        while other.write_all(&b"\x89\x00".repeat(5000)).await.is_ok() {}
    };
    let client = async {
        let mut socket = WebSocket::open(stream, "ws://test", &WebSocketOptions::default()).await.unwrap();
        let mut most = 0;
        while socket.ready().await {
            while socket.take_received().is_some() {}
            most = most.max(socket.waiting_bytes());
            // A Pong with its mask is three times as long as an empty Ping, and the client may answer one read buffer
            // beyond its limit.
            assert!(most < 512 << 10, "{most} bytes");
        }
        assert_eq!(socket.closed().await.cause, EndCause::Stalled);
        assert!(most > 64 << 10, "{most} bytes");
    };
    tokio::join!(server, client);
}

/// A stream that repeats one frame without end and is always ready to be read.
struct EndlessInput {
    frame: &'static [u8],
}

impl AsyncRead for EndlessInput {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while buffer.remaining() >= self.frame.len() {
            buffer.put_slice(self.frame);
        }
        Poll::Ready(Ok(()))
    }
}

#[tokio::test]
async fn cl_wx34_deadlines_apply_even_if_the_server_never_stops_sending() {
    let close: fn(&mut WebSocket) = |socket| socket.close(CloseCode::NORMAL, "");
    // This message is larger than the server's receive buffer, so writing it stalls.
    let feed: fn(&mut WebSocket) = |socket| socket.feed(Message::Text(&"x".repeat(10_000))).unwrap();
    for (frame, act, expected) in [
        (&b"\x82\x02hi"[..], close, EndCause::Local),
        (b"\x89\x00", close, EndCause::Local),
        (b"\x82\x02hi", feed, EndCause::Stalled),
        (b"\x83\x00", |_| {}, EndCause::Protocol(ProtocolError::ReservedOpcode(3))),
    ] {
        let (stream, mut other) = duplex(1000);
        let (reader, writer) = tokio::io::split(stream);
        let endless = EndlessInput { frame };
        let mut options = WebSocketOptions::default();
        (options.close_timeout, options.write_timeout) = (Duration::from_millis(50), Duration::from_millis(50));
        options.delivery_timeout = Some(Duration::from_millis(100));
        let server = async {
            answer(&mut other, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap();
            other.shutdown().await.unwrap();
        };
        let stream = tokio::io::join(reader.chain(endless), writer);
        let ((), socket) = tokio::join!(server, WebSocket::open(stream, "ws://test", &options));
        let mut socket = socket.unwrap();
        act(&mut socket);
        assert_eq!(socket.closed().await.cause, expected);
    }
}

/// The keep-alive timeout pauses while the client itself does not read.
#[tokio::test(start_paused = true)]
async fn cl_wx33_a_server_that_reads_a_long_message_slowly_is_not_disconnected() {
    let (stream, mut other) = duplex(1000);
    let server = async {
        answer(&mut other, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap();
        let (mut reader, mut writer) = tokio::io::split(other);
        // The server sends without end. Once the client's queue of unread messages is full, the client stops reading
        // while it writes.
        let talk = async { while writer.write_all(&[0x82, 0]).await.is_ok() {} };
        let listen = async {
            while matches!(reader.read(&mut [0; 1000]).await, Ok(1..)) {
                tokio::time::sleep(Duration::from_secs(5)).await;
            }
        };
        tokio::join!(talk, listen)
    };
    let client = async {
        let mut socket = WebSocket::open(stream, "ws://test", &WebSocketOptions::default()).await.unwrap();
        assert_eq!(socket.send(Message::Text(&"x".repeat(50_000))).await, Ok(()));
    };
    tokio::join!(server, client);
}
