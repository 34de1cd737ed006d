//! A request is sent again only if the server has not processed it.

use std::assert_matches;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use h2::Reason;
use http::Request;
use tokio::time::{Instant, timeout};
use wingbeat_client::connection::{Connection, ConnectionOptions, Event, ObserverEvent, Protocols, RequestError};
use wingbeat_client::{ConnectError, WebSocketOptions};

use super::dials::{in_time, open_http2, open_with};
use super::frames::{END_STREAM, Frames};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Get,
    Post,
    Pieces,
    WebSocket,
    Tunnel,
}

async fn ask(connection: &Connection, kind: Kind) -> Result<(), ConnectError> {
    match kind {
        Kind::Get => _ = connection.get("/").await?,
        Kind::Post => _ = connection.request(Request::post("/").body("onetwo").unwrap()).await?.response().await?,
        Kind::Pieces => {
            let mut exchange = connection.request_in_pieces(Request::post("/").body(()).unwrap()).await?;
            exchange.send(Bytes::from("one")).await?;
            exchange.send(Bytes::from("two")).await?;
            exchange.finish(None).await?;
            exchange.response().await?;
        }
        Kind::WebSocket => _ = connection.websocket("/", &WebSocketOptions::default()).await?,
        Kind::Tunnel => _ = connection.tunnel(Request::connect("other:1").body(()).unwrap()).await?,
    }
    Ok(())
}

/// Reads a request with its whole body, and returns its stream.
async fn read(server: &mut Frames, kind: Kind) -> u32 {
    let (id, mut body) = (server.request().await, Vec::new());
    let mut has_more = matches!(kind, Kind::Post | Kind::Pieces);
    let expected = if has_more { "onetwo" } else { "" };
    while has_more {
        let frame = server.next().await.unwrap();
        has_more = frame.flags != END_STREAM;
        body.extend(frame.payload);
    }
    assert_eq!(body, expected.as_bytes());
    id
}

#[tokio::test(start_paused = true)]
async fn over_http2_only_an_unprocessed_request_is_sent_again() {
    // Each case has the last stream ID of a GOAWAY, the code of a stream reset, whether the server closes the
    // connection, and whether the client must repeat the request. The request has the stream ID 1.
    for (last_id, reset, closes, is_repeated) in [
        (Some(0), None, false, true),
        (Some(0), None, true, true),
        (None, Some(Reason::REFUSED_STREAM), false, true),
        (Some(1), None, true, false),
        (Some(1), Some(Reason::CANCEL), false, false),
        (None, Some(Reason::NO_ERROR), false, false),
        (None, None, true, false),
    ] {
        for kind in [Kind::Get, Kind::Post, Kind::Pieces, Kind::WebSocket, Kind::Tunnel] {
            let (connection, _events, mut dials) = open_http2();
            let server = async {
                let mut server = Frames::accept(dials.accept().await).await;
                let id = read(&mut server, kind).await;
                if let Some(last_id) = last_id {
                    server.go_away(last_id).await;
                }
                if let Some(reason) = reset {
                    server.reset(id, reason).await;
                }
                let _open = match (closes, last_id) {
                    (false, None) => None,
                    _ => {
                        let old = (!closes).then_some(server);
                        server = Frames::accept(dials.accept().await).await;
                        old
                    }
                };
                let Ok(id) = timeout(Duration::from_secs(60), read(&mut server, kind)).await else { return None };
                server.respond(id, END_STREAM).await;
                Some(server)
            };
            let (server, asked) = in_time(async { tokio::join!(server, ask(&connection, kind)) }).await;
            let case = format!("{kind:?}, {last_id:?}, {reset:?}, {closes}: {asked:?}");
            assert_eq!((server.is_some(), asked.is_ok()), (is_repeated, is_repeated), "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_refuses_every_stream_is_asked_with_growing_delays() {
    let options = ConnectionOptions::default().with_protocols(Protocols::Http2).with_response_timeout(Duration::MAX);
    let (connection, _events, mut dials) = open_with(options);
    let (mut count, begin) = (0, Instant::now());
    let server = async {
        let mut server = Frames::accept(dials.accept().await).await;
        while count < 100 {
            let id = server.request().await;
            server.reset(id, Reason::REFUSED_STREAM).await;
            count += 1;
        }
    };
    tokio::select! {
        () = server => panic!("the client does not pause"),
        asked = connection.get("/") => assert_matches!(asked, Err(RequestError::NotUp(..))),
    }
    assert_eq!(begin.elapsed().as_secs(), 30);
    assert!((8..=12).contains(&count), "{count}");
}

#[tokio::test(start_paused = true)]
async fn a_body_whose_first_pieces_are_gone_is_not_sent_again() {
    let (connection, _events, mut dials) = open_http2();
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let (request, mut respond) = http2.next().await;
        let mut body = request.into_body();
        while let Some(data) = body.data().await {
            body.flow_control().release_capacity(data.unwrap().len()).unwrap();
        }
        respond.send_reset(Reason::REFUSED_STREAM);
        http2
    };
    let client = async {
        let mut exchange = connection.request_in_pieces(Request::post("/").body(()).unwrap()).await?;
        exchange.send(Bytes::from(vec![0; 2 << 20])).await?;
        exchange.finish(None).await?;
        exchange.response().await
    };
    let (_http2, asked) = tokio::join!(server, client);
    assert_matches!(asked, Err(RequestError::Reset(Reason::REFUSED_STREAM)));
}

/// When the server closes an HTTP/1.1 connection without a response.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Closes {
    /// The server closes before the request is made, and the client's runtime has had no time to notice.
    Before,
    OnTheWay,
    /// The server closes while the request is unread in its TCP socket.
    Unread,
    /// Like `Unread`, and the server closes the next connection in the same way.
    UnreadTwice,
    /// The server closes after it has read the request.
    Read,
    /// The server sends the first byte of a response, and closes while the request is unread in its TCP socket.
    Answering,
}

/// Closes `first` as `closes` says, and answers on the next connection.
fn serve(listener: &TcpListener, first: Option<TcpStream>, closes: Closes) {
    if let Some(mut first) = first {
        first.peek(&mut [0]).unwrap();
        match closes {
            Closes::Read => _ = first.read(&mut [0; 1000]).unwrap(),
            Closes::Answering => first.write_all(b"H").unwrap(),
            _ => {}
        }
    }
    if closes == Closes::UnreadTwice {
        let _ = listener.accept().unwrap().0.peek(&mut [0]);
    }
    let mut next = listener.accept().unwrap().0;
    if next.read(&mut [0; 1000]).is_ok_and(|count| count > 0) {
        next.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").unwrap();
    }
}

/// The test needs a close on loopback to reach the peer before `close` returns, which only Linux is known to do.
#[cfg_attr(not(target_os = "linux"), ignore = "depends on the timing of loopback")]
#[tokio::test]
async fn over_http1_only_an_unsent_request_or_a_safe_one_that_was_reset_goes_to_the_next_connection() {
    for (closes, answered) in [
        (Closes::Before, &[Kind::Get, Kind::Post][..]),
        (Closes::OnTheWay, &[Kind::Get]),
        (Closes::Unread, &[Kind::Get]),
        (Closes::UnreadTwice, &[]),
        (Closes::Read, &[]),
        (Closes::Answering, &[]),
    ] {
        for kind in [Kind::Get, Kind::Post] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let (address, on_the_way) = (listener.local_addr().unwrap(), Arc::new(Mutex::new(None)));
            let options = ConnectionOptions::default().with_observer({
                let stream = on_the_way.clone();
                move |event| drop(stream.lock().unwrap().take_if(|_| matches!(event, ObserverEvent::Request(..))))
            });
            let (connection, mut events) = Connection::open(&format!("http://{address}"), options).unwrap();
            assert!(matches!(events.recv().await, Some(Event::Up(_))));
            let mut first = Some(listener.accept().unwrap().0);
            *on_the_way.lock().unwrap() = first.take_if(|_| closes == Closes::OnTheWay);
            first.take_if(|_| closes == Closes::Before);
            let server = std::thread::spawn(move || serve(&listener, first, closes));
            let asked = ask(&connection, kind).await;
            assert_eq!(asked.is_ok(), answered.contains(&kind), "{closes:?}, {kind:?}: {asked:?}");
            connection.close().await;
            // The server's thread may still wait in `accept`, so connect to let it finish.
            (0..2).for_each(|_| drop(TcpStream::connect(address)));
            server.join().unwrap();
        }
    }
}
