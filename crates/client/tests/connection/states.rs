//! The timeouts and `close` of a `Connection` hold in each of its states.

use std::any::Any;
use std::future::pending;
use std::time::Duration;

use http::Request;
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, sleep};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols, RequestError, Retry, State};
use wingbeat_client::{Backoff, CloseCode, ConnectError, PingOptions, WebSocketOptions};

use super::dials::{Dials, answer, dials, in_time, open_with};
use super::frames::{DATA, END_STREAM, Frames};
use crate::support::Peer;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Situation {
    Connecting,
    TlsHandshake,
    WaitingToReconnect,
    /// An unanswered request occupies the only stream of the connection.
    BusyHttp1,
    BusyHttp2,
    /// Like `BusyHttp2`, but the server has sent GOAWAY, and the client is opening the next connection.
    Draining,
}

const SITUATIONS: [Situation; 6] = {
    use Situation::*;
    [Connecting, TlsHandshake, WaitingToReconnect, BusyHttp1, BusyHttp2, Draining]
};

/// Each delay before a reconnect is an hour.
fn slow_retry() -> Retry {
    Retry::new(Backoff::DEFAULT, 9).with_decision(|_| Some(HOUR))
}

/// Returns a connection in `situation`, and the values that the caller must keep so that the connection stays in that
/// situation.
async fn enter(situation: Situation) -> (Connection, Box<dyn Any>) {
    let (mut dial, mut dials) = dials();
    dial = dial.with_connect_timeout(HOUR).with_tls_timeout(HOUR);
    let is_http2 = matches!(situation, Situation::BusyHttp2 | Situation::Draining);
    let mut options = ConnectionOptions::default().with_dial(dial).with_retry(slow_retry());
    options = options.with_protocols(if is_http2 { Protocols::Http2 } else { Protocols::Http1 });
    options = options.with_max_streams(1).with_wait_timeout(7 * SECOND);
    let url = if situation == Situation::TlsHandshake { "https://test" } else { "http://test" };
    let connection = Connection::open(url, options).unwrap().0;
    let busy = async || connection.request(Request::get("/").body("").unwrap()).await.unwrap();
    let dial = dials.next().await;
    let held: Box<dyn Any> = match situation {
        Situation::Connecting => Box::new(dial),
        Situation::TlsHandshake => Box::new(dial.accept()),
        Situation::WaitingToReconnect => {
            dial.refuse();
            Box::new(())
        }
        Situation::BusyHttp1 => Box::new((dial.accept(), busy().await)),
        Situation::BusyHttp2 | Situation::Draining => {
            let mut server = Frames::accept(dial.accept()).await;
            let (id, exchange) = tokio::join!(server.request(), busy());
            if situation == Situation::Draining {
                server.go_away(id).await;
            }
            Box::new((server, exchange))
        }
    };
    sleep(SECOND).await;
    (connection, Box::new((held, dials)))
}

/// Makes a request of each kind at the same time, and returns their errors.
async fn ask_all(connection: &Connection) -> [ConnectError; 4] {
    let options = WebSocketOptions::default();
    let (get, pieces, socket, tunnel) = tokio::join!(
        connection.get("/"),
        connection.request_in_pieces(Request::post("/").body(()).unwrap()),
        connection.websocket("/", &options),
        connection.tunnel(Request::connect("other:1").body(()).unwrap()),
    );
    [get.unwrap_err().into(), pieces.unwrap_err().into(), socket.unwrap_err(), tunnel.unwrap_err()]
}

#[tokio::test(start_paused = true)]
async fn the_wait_timeout_holds_in_every_state() {
    for situation in SITUATIONS {
        let ((connection, _held), begin) = (enter(situation).await, Instant::now());
        for error in in_time(ask_all(&connection)).await {
            assert!(matches!(error, ConnectError::Stream(RequestError::NotUp(..))), "{situation:?}: {error}");
        }
        assert_eq!(begin.elapsed().as_secs(), 7, "{situation:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn close_ends_waiting_requests_at_once_and_running_ones_at_the_timeout() {
    for situation in SITUATIONS {
        let ((connection, _held), begin) = (enter(situation).await, Instant::now());
        let waiting = async { (ask_all(&connection).await, begin.elapsed().as_secs()) };
        let closing = async {
            sleep(SECOND).await;
            connection.close().await;
        };
        let ((errors, seconds), ()) = in_time(async { tokio::join!(waiting, closing) }).await;
        for error in errors.into_iter().chain(ask_all(&connection).await) {
            assert!(matches!(error, ConnectError::Stream(RequestError::Over(None))), "{situation:?}: {error}");
        }
        let is_busy = matches!(situation, Situation::BusyHttp1 | Situation::BusyHttp2 | Situation::Draining);
        assert_eq!((seconds, begin.elapsed().as_secs()), (1, if is_busy { 16 } else { 1 }), "{situation:?}");
        assert_eq!(connection.info().state, State::Over);
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_websocket_the_next_one_waits_for_the_new_connection() {
    let (connection, _events, mut dials) = open_with(ConnectionOptions::default());
    let options = WebSocketOptions::default().with_handshake_timeout(SECOND);
    let server = async {
        let first = Peer::accept(dials.accept().await).await;
        let dial = dials.next().await;
        sleep(5 * SECOND).await;
        (first, Peer::accept(dial.accept()).await)
    };
    let client = async {
        drop(connection.websocket("/", &options).await.unwrap());
        connection.websocket("/", &options).await.unwrap()
    };
    in_time(async { tokio::join!(server, client) }).await;
}

/// Accepts a connection and its first request, and then reads nothing.
async fn accept_and_stall(dials: &mut Dials, protocols: Protocols, is_tunnel: bool) {
    let mut stream = dials.accept().await;
    if protocols == Protocols::Http2 {
        let mut server = Frames::accept(stream).await;
        _ = if is_tunnel { server.open_stream().await } else { server.request().await };
        return pending().await;
    }
    answer(&mut stream, if is_tunnel { "HTTP/1.1 200 OK\r\n\r\n" } else { "" }).await;
    pending::<()>().await;
}

#[tokio::test(start_paused = true)]
async fn close_wakes_the_reader_of_a_tunnel() {
    for protocols in [Protocols::Http1, Protocols::Http2] {
        let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_protocols(protocols));
        tokio::spawn(async move { accept_and_stall(&mut dials, protocols, true).await });
        let mut tunnel = connection.tunnel(Request::connect("other:1").body(()).unwrap()).await.unwrap();
        let (reader, begin) = (tokio::spawn(async move { tunnel.read(&mut [0]).await }), Instant::now());
        connection.close().await;
        assert!(in_time(reader).await.unwrap().is_err(), "{protocols:?}");
        assert_eq!(begin.elapsed().as_secs(), 15, "{protocols:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_write_timeout_holds_for_every_body() {
    for protocols in [Protocols::Http1, Protocols::Http2] {
        for is_whole in [true, false] {
            let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_protocols(protocols));
            tokio::spawn(async move { accept_and_stall(&mut dials, protocols, false).await });
            let (body, begin) = (bytes::Bytes::from(vec![0; 1 << 20]), Instant::now());
            let error = if is_whole {
                let exchange = connection.request(Request::post("/").body(body).unwrap()).await.unwrap();
                exchange.response().await.unwrap_err()
            } else {
                let mut exchange = connection.request_in_pieces(Request::post("/").body(()).unwrap()).await.unwrap();
                in_time(exchange.send(body)).await.unwrap_err()
            };
            assert!(matches!(error, RequestError::TimedOut(_)), "{protocols:?}, {is_whole}: {error}");
            assert_eq!(begin.elapsed().as_secs(), 15, "{protocols:?}, {is_whole}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_that_the_server_has_answered_and_does_not_read_ends_the_connection() {
    let (connection, _events, mut dials) = open_with(ConnectionOptions::default());
    let server = async {
        let mut first = dials.accept().await;
        answer(&mut first, "HTTP/1.1 413 Content Too Large\r\ncontent-length: 0\r\n\r\n").await;
        let mut second = dials.accept().await;
        answer(&mut second, "HTTP/1.1 204 No Content\r\n\r\n").await;
        (first, second)
    };
    let client = async {
        let exchange = connection.request(Request::post("/").body(vec![0; 1 << 20]).unwrap()).await.unwrap();
        assert_eq!(exchange.response().await.unwrap().status(), 413);
        assert_eq!(connection.get("/").await.unwrap().status(), 204);
    };
    in_time(async { tokio::join!(server, client) }).await;
}

#[tokio::test(start_paused = true)]
async fn pings_do_not_prolong_the_close() {
    let options = ConnectionOptions::default()
        .with_protocols(Protocols::Http2)
        .with_keep_alive(Some(PingOptions::new(10 * SECOND, 5 * SECOND)));
    let (connection, _events, mut dials) = open_with(options);
    tokio::spawn(async move {
        let mut server = Frames::accept(dials.accept().await).await;
        while server.next().await.is_some() {}
    });
    let _unanswered = connection.request(Request::get("/").body("").unwrap()).await.unwrap();
    let begin = Instant::now();
    in_time(connection.close()).await;
    assert_eq!(begin.elapsed().as_secs(), 15);
}

#[tokio::test(start_paused = true)]
async fn a_whole_body_may_wait_while_the_server_reads_others() {
    const WINDOW_UPDATE: u8 = 8;
    let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_protocols(Protocols::Http2));
    tokio::spawn(async move {
        let mut server = Frames::accept(dials.accept().await).await;
        while let Some(frame) = server.next().await {
            if frame.kind == DATA {
                sleep(Duration::from_micros(40 * frame.payload.len() as u64)).await;
                server.send(WINDOW_UPDATE, 0, 0, &(frame.payload.len() as u32).to_be_bytes()).await;
            }
            if frame.flags & END_STREAM != 0 {
                server.respond(frame.id, END_STREAM).await;
            }
        }
    });
    let connection = &connection;
    let post = async || connection.request(Request::post("/").body(vec![0; 10_000]).unwrap()).await?.response().await;
    in_time(futures_util::future::try_join_all((0..60).map(|_| post()))).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_goes_on_sending_pings_over_http2() {
    let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_protocols(Protocols::Http2));
    let server = async {
        let mut server = Frames::accept(dials.accept().await).await;
        let id = server.open_stream().await;
        server.send(DATA, 0, id, &[0x81, 0].repeat(100)).await;
        for _ in 0..3 {
            assert_eq!(server.next().await.unwrap().payload[0], 0x89, "a Ping");
        }
    };
    let client = async {
        let mut socket = connection.websocket("/", &WebSocketOptions::default()).await.unwrap();
        for _ in 0..100 {
            socket.recv().await.unwrap();
            sleep(SECOND).await;
        }
    };
    tokio::select! {
        () = server => {}
        () = client => panic!("expected three Pings in 100 s"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_kept_websocket_stays_closed_in_every_state() {
    for state in ["open", "closed by the server", "waiting to reopen"] {
        for closes_connection in [false, true] {
            let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_retry(slow_retry()));
            let opening = connection.keep_websocket("/", WebSocketOptions::default(), |_, _| panic!("it reopened"));
            let (mut peer, kept) = tokio::join!(async { Peer::accept(dials.accept().await).await }, opening);
            let mut kept = kept.unwrap();
            if state != "open" {
                peer.close(1012, "").await;
            }
            let _peer = (state != "waiting to reopen").then_some(peer);
            assert!(tokio::time::timeout(SECOND, kept.recv()).await.is_err());
            if closes_connection {
                drop(connection);
            } else {
                kept.close(CloseCode::NORMAL, "");
            }
            assert_eq!(in_time(kept.recv()).await, None, "{state}, {closes_connection}");
        }
    }
}
