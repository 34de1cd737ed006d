//! Closing handshakes with slow servers: messages before a Close frame are delivered, and so are the answers to them.
//! The tests that call `both` run with `WebSocket` and with the callback client.

use std::future::{pending, ready};
use std::time::Duration;

use bytes::Bytes;
use http::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use wingbeat_client::callback::{Client, ClientContext, End, Options, Reason, Target, start};
use wingbeat_client::connection::{Connection, ConnectionOptions};
use wingbeat_client::{
    ClientSendError, CloseCode, ConnectOptions, DialOptions, EndCause, Message, OwnedMessage, PersistentWebSocket,
    PingOptions, Received, WebSocket, WebSocketEnd, WebSocketOptions,
};

use crate::support::Peer;

const COUNT: usize = 40;
/// The server's delay for each message. All [`COUNT`] delays together are 20 times the default close timeout.
const PAUSE: Duration = Duration::from_millis(2500);

/// Dials in-memory connections that buffer `bytes` in each direction, and returns the receiver of their server ends.
fn dial(bytes: usize) -> (DialOptions, mpsc::UnboundedReceiver<DuplexStream>) {
    let (arrive, arrivals) = mpsc::unbounded_channel();
    let dial = DialOptions::default().with_connector(move || {
        let (ours, theirs) = duplex(bytes);
        let arrived = arrive.send(theirs).map_err(std::io::Error::other);
        ready(arrived.map(|()| ours))
    });
    (dial, arrivals)
}

/// A message of about 900 bytes.
fn line(number: usize) -> String {
    format!("{number:0900}")
}

/// A callback client that sends each `Info` as a message and reports what it receives.
struct Forwarder(mpsc::UnboundedSender<OwnedMessage>);

impl Client for Forwarder {
    type Info = String;

    fn handle_message(&mut self, message: Message<'_>, _: &mut ClientContext<'_>) {
        let _ = self.0.send(message.into());
    }

    fn handle_info(&mut self, line: String, cx: &mut ClientContext<'_>) {
        cx.send(Message::Text(&line)).unwrap();
    }
}

/// Sends all messages with a [`WebSocket`], closes, and counts the answers.
async fn drive(target: Target) -> (usize, WebSocketEnd) {
    let mut socket = WebSocket::connect(&target.url, &target.options).await.unwrap();
    for number in 0..COUNT {
        socket.feed(Message::Text(&line(number))).unwrap();
    }
    socket.close(CloseCode::NORMAL, "");
    let mut heard = 0;
    while socket.recv().await.is_some() {
        heard += 1;
    }
    (heard, socket.closed().await.clone())
}

/// Does the same as [`drive`] with the callback client.
async fn call_back(target: Target) -> (usize, WebSocketEnd) {
    let (forwarder, mut heard) = mpsc::unbounded_channel();
    let handle = start(Forwarder(forwarder), target, Options::default()).await.unwrap();
    for number in 0..COUNT {
        handle.info(line(number)).unwrap();
    }
    handle.close(CloseCode::NORMAL, "");
    let End::Stopped(Reason::Closed(closed)) = handle.ended().await else { panic!("no callback panics") };
    (std::iter::from_fn(|| heard.try_recv().ok()).count(), closed)
}

/// Runs both clients, one after the other, against the server `serve`.
async fn both<F: Future<Output = ()>>(
    bytes: usize,
    serve: impl Fn(Peer<DuplexStream>) -> F,
) -> [(usize, WebSocketEnd); 2] {
    let (dial, mut arrivals) = dial(bytes);
    let target = Target::new("ws://server.test/", ConnectOptions::default().with_dial(dial));
    let (driven, ()) = tokio::join!(drive(target.clone()), async {
        serve(Peer::accept(arrivals.recv().await.unwrap()).await).await;
    });
    let (called_back, ()) = tokio::join!(call_back(target), async {
        serve(Peer::accept(arrivals.recv().await.unwrap()).await).await;
    });
    [driven, called_back]
}

/// Waits, then reads the next message.
async fn receive_slowly(peer: &mut Peer<DuplexStream>, number: usize) {
    sleep(PAUSE).await;
    assert_eq!(peer.recv_text().await, line(number));
}

#[tokio::test(start_paused = true)]
async fn messages_before_a_close_reach_a_server_that_reads_slowly() {
    // The server answers only at the end. Until then, the client only notices that its buffer empties from time to
    // time.
    let fates = both(2000, |mut peer| async move {
        for number in 0..COUNT {
            receive_slowly(&mut peer, number).await;
        }
        peer.send_text("all of it").await;
        assert!(matches!(peer.recv().await, Some(Received::Close(Some(frame))) if frame.code() == CloseCode::NORMAL));
    });
    for (heard, closed) in fates.await {
        assert_eq!((heard, closed.code, closed.cause, closed.is_clean), (1, CloseCode::NORMAL, EndCause::Local, true));
    }
}

#[tokio::test(start_paused = true)]
async fn slow_answers_after_a_close_are_delivered() {
    // The buffer holds all messages. The client only notices the server's answers.
    let fates = both(1 << 20, |mut peer| async move {
        for number in 0..COUNT {
            receive_slowly(&mut peer, number).await;
            peer.send_text("heard").await;
        }
        assert!(matches!(peer.recv().await, Some(Received::Close(_))));
    });
    for (heard, closed) in fates.await {
        assert_eq!((heard, closed.code, closed.is_clean), (COUNT, CloseCode::NORMAL, true));
    }
}

#[tokio::test(start_paused = true)]
async fn without_a_close_of_the_server_the_code_is_1006() {
    let silent = both(1 << 20, |mut peer| async move {
        // The server reads everything, never answers, and keeps the connection open.
        while matches!(peer.stream.read(&mut [0; 1000]).await, Ok(1..)) {}
    });
    let gone = both(1 << 20, |peer| async move { drop(peer) });
    let (silent, gone) = (silent.await, gone.await);
    for (_, closed) in &silent {
        assert_eq!(closed.sent, Some(CloseCode::NORMAL));
    }
    for (_, closed) in silent.iter().chain(&gone) {
        assert_eq!((closed.code, closed.is_clean), (CloseCode::ABNORMAL, false), "{closed:?}");
        assert!(!closed.to_string().contains("1000"), "{closed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_close_of_the_server_before_all_was_sent_is_not_clean() {
    let fates = both(2000, |mut peer| async move {
        assert_eq!(peer.recv_text().await, line(0));
        peer.close(1000, "").await;
        drop(peer);
    });
    for (_, closed) in fates.await {
        assert_eq!((closed.code, closed.is_clean), (CloseCode::NORMAL, false));
    }
}

#[tokio::test(start_paused = true)]
async fn a_closing_handshake_has_a_limit_even_if_the_server_keeps_sending() {
    let (stream, other) = duplex(1 << 10);
    let mut options = WebSocketOptions::default();
    options.delivery_timeout = Some(Duration::from_secs(60));
    let server = async {
        let mut peer = Peer::accept(other).await;
        while peer.stream.write_all(b"\x81\x02hi").await.is_ok() {
            sleep(Duration::from_secs(1)).await;
        }
    };
    let client = async {
        let mut socket = WebSocket::open(stream, "ws://server.test/", &options).await.unwrap();
        let begin = Instant::now();
        socket.close(CloseCode::NORMAL, "");
        while socket.recv().await.is_some() {}
        assert_eq!((socket.closed().await.code, begin.elapsed().as_secs()), (CloseCode::ABNORMAL, 60));
    };
    tokio::join!(server, client);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_reads_slowly_is_not_disconnected() {
    let (stream, other) = duplex(2000);
    let mut options = WebSocketOptions::default();
    options.keep_alive = Some(PingOptions::new(Duration::from_secs(1), Duration::from_secs(1)));
    let server = async {
        let mut peer = Peer::accept(other).await;
        for number in 0..COUNT {
            receive_slowly(&mut peer, number).await;
        }
        // The client's Ping arrives after all messages.
        assert!(matches!(peer.recv().await, Some(Received::Ping(_))));
        peer.close(1000, "").await;
        peer.recv().await;
    };
    let client = async {
        let mut socket = WebSocket::open(stream, "ws://server.test/", &options).await.unwrap();
        for number in 0..COUNT {
            socket.feed(Message::Text(&line(number))).unwrap();
        }
        assert_eq!(socket.closed().await.cause, EndCause::Peer);
    };
    tokio::join!(server, client);
}

#[tokio::test(start_paused = true)]
async fn a_closed_connection_finishes_its_requests_while_data_moves() {
    let (dial, mut arrivals) = dial(1 << 16);
    let (connection, _events) =
        Connection::open("http://server.test", ConnectionOptions::default().with_dial(dial)).unwrap();
    let server = async {
        let mut stream = arrivals.recv().await.unwrap();
        crate::support::read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n").await.unwrap();
        for _ in 0..10 {
            sleep(Duration::from_secs(10)).await;
            stream.write_all(&[b'x'; 10]).await.unwrap();
        }
        pending::<()>().await;
    };
    let client = async {
        let exchange = connection.request(Request::get("/").body(Bytes::new()).unwrap()).await.unwrap();
        let (response, ()) = tokio::join!(exchange.response(), connection.close());
        assert_eq!(response.unwrap().body().len(), 100);
    };
    tokio::select! {
        () = server => {}
        () = client => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_slows_down_the_producer_of_infos_and_gets_them_all() {
    const INFOS: usize = 3000;

    let (dial, mut arrivals) = dial(1 << 16);
    // The queue of infos holds more than the output may, also when the client stops.
    let socket = WebSocketOptions::default().with_max_output_bytes(200_000);
    let target = Target::new("ws://server.test/", ConnectOptions::default().with_socket(socket).with_dial(dial));
    let server = async {
        let mut peer = Peer::accept(arrivals.recv().await.unwrap()).await;
        for number in 0..INFOS {
            sleep(Duration::from_millis(10)).await;
            assert_eq!(peer.recv_text().await, line(number));
        }
    };
    let client = async {
        let handle = start(Forwarder(mpsc::unbounded_channel().0), target, Options::default()).await.unwrap();
        for number in 0..INFOS {
            while handle.info(line(number)) == Err(ClientSendError::Full) {
                sleep(Duration::from_millis(10)).await;
            }
        }
        handle.stop();
    };
    tokio::join!(server, client);
}

#[tokio::test(start_paused = true)]
async fn stop_gives_up_a_server_that_does_not_read_and_says_so() {
    let (dial, mut arrivals) = dial(500);
    let target = Target::new("ws://server.test/", ConnectOptions::default().with_dial(dial));
    let client = start(Forwarder(mpsc::unbounded_channel().0), target, Options::default());
    let (handle, _peer) = tokio::join!(client, async { Peer::accept(arrivals.recv().await.unwrap()).await });
    let handle = handle.unwrap();
    handle.info(line(0)).unwrap();
    handle.stop();
    let End::Stopped(Reason::Closed(closed)) = handle.ended().await else { panic!("no callback panics") };
    assert_eq!((closed.is_clean, closed.timeout), (false, Some("write_timeout")));
}

/// The ways in which an application ends a connection without wanting the server's further messages.
#[derive(Clone, Copy, Debug)]
enum Goodbye {
    Stop,
    StopAfterNormalClose,
    DroppedGuard,
    CallbackClose,
    CloseAndReceive,
    NormalCloseAndDiscard,
    PersistentClose,
}

async fn say_goodbye(goodbye: Goodbye, target: Target) {
    match goodbye {
        Goodbye::Stop | Goodbye::StopAfterNormalClose | Goodbye::DroppedGuard | Goodbye::CallbackClose => {
            let handle = start(Forwarder(mpsc::unbounded_channel().0), target, Options::default()).await.unwrap();
            handle.send(Message::Text("subscribe")).await.unwrap();
            match goodbye {
                Goodbye::DroppedGuard => drop(handle.linked()),
                Goodbye::CallbackClose => handle.close(CloseCode::POLICY, ""),
                Goodbye::StopAfterNormalClose => {
                    handle.close(CloseCode::NORMAL, "");
                    handle.stop();
                }
                _ => handle.stop(),
            }
            handle.ended().await;
        }
        Goodbye::CloseAndReceive => {
            let mut socket = WebSocket::connect(&target.url, &target.options).await.unwrap();
            socket.close(CloseCode::GOING_AWAY, "");
            while socket.recv().await.is_some() {}
        }
        Goodbye::NormalCloseAndDiscard => {
            let mut socket = WebSocket::connect(&target.url, &target.options).await.unwrap();
            socket.close(CloseCode::NORMAL, "");
            socket.closed().await;
        }
        Goodbye::PersistentClose => {
            let mut socket = PersistentWebSocket::new(move || ready(Ok(target.clone())));
            socket.recv().await.unwrap();
            socket.send(Message::Text("subscribe")).await.unwrap();
            socket.close(CloseCode::GOING_AWAY, "");
            while socket.recv().await.is_some() {}
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_only_sends_does_not_hold_a_client_that_wants_no_more() {
    use Goodbye::*;

    // The server repeats a message, a Ping, or a fragment of a message that never ends.
    for (first, repeated) in [(&b""[..], &b"\x81\x02hi"[..]), (b"", b"\x89\x00"), (b"\x02\x01x", b"\x00\x01x")] {
        for goodbye in [
            Stop,
            StopAfterNormalClose,
            DroppedGuard,
            CallbackClose,
            CloseAndReceive,
            NormalCloseAndDiscard,
            PersistentClose,
        ] {
            let (dial, mut arrivals) = dial(1 << 16);
            let server = async {
                let mut peer = Peer::accept(arrivals.recv().await.unwrap()).await;
                peer.stream.write_all(first).await.unwrap();
                while peer.stream.write_all(repeated).await.is_ok() {
                    sleep(Duration::from_millis(500)).await;
                }
            };
            let client = async {
                let begin = Instant::now();
                say_goodbye(goodbye, Target::new("ws://server.test/", ConnectOptions::default().with_dial(dial))).await;
                assert_eq!(begin.elapsed().as_secs(), 5, "{goodbye:?} {repeated:?}");
            };
            tokio::join!(server, client);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_gets_the_end_of_an_upload_while_its_messages_are_discarded() {
    // The upload takes longer than each timeout, and the buffer holds all of it.
    for options in [WebSocketOptions::default(), WebSocketOptions::default().with_normal_close_timeout(6 * PAUSE)] {
        let (stream, other) = duplex(1 << 20);
        let server = async {
            let mut peer = Peer::accept(other).await;
            for number in 0..COUNT {
                for _ in 0..4 {
                    sleep(PAUSE).await;
                    peer.send_text("news").await;
                }
                receive_slowly(&mut peer, number).await;
            }
            peer.recv().await;
        };
        let client = async {
            let mut socket = WebSocket::open(stream, "ws://server.test/", &options).await.unwrap();
            for number in 0..COUNT {
                socket.feed(Message::Text(&line(number))).unwrap();
            }
            socket.close(CloseCode::NORMAL, "");
            assert!(socket.closed().await.is_clean);
        };
        tokio::join!(server, client);
    }
}
