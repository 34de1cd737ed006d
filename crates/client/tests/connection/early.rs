//! Responses that end before the body of their request is sent. These tests control the order and the timing of events,
//! which the real server in `recorded.rs` does not allow.

use std::time::Duration;

use bytes::Bytes;
use http::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep};
use wingbeat_client::connection::{Connection, ConnectionOptions, Exchange, Protocols, RequestError};

use super::dials::{Dials, in_time, open, open_http2, open_with, read_to_end, status};
use super::frames::{END_STREAM, Frames};
use crate::support::read_request;

const BYTES: usize = 1 << 20;
const ACCEPTED: &[u8] = b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n";

async fn upload(connection: &Connection) -> Exchange {
    connection.request(Request::post("/").body(vec![7; BYTES]).unwrap()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_response_with_connection_close_does_not_cut_the_body() {
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut stream = dials.accept().await;
        let (_, early) = read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 202 Accepted\r\nConnection: close\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        sleep(Duration::from_secs(1)).await;
        early.len() + read_to_end(&mut stream).await.len()
    };
    let (bytes, response) = tokio::join!(server, async { upload(&connection).await.response().await });
    assert_eq!((bytes, response.unwrap().status().as_u16()), (BYTES, 202));
}

#[tokio::test(start_paused = true)]
async fn a_success_is_an_error_if_the_server_then_stalls_or_vanishes() {
    for protocols in [Protocols::Http1, Protocols::Http2] {
        for vanishes in [false, true] {
            let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_protocols(protocols));
            let server = async {
                let mut stream = dials.accept().await;
                if protocols == Protocols::Http2 {
                    let mut frames = Frames::accept(stream).await;
                    let id = frames.request().await;
                    frames.respond(id, END_STREAM).await;
                    stream = frames.0;
                } else {
                    read_request(&mut stream).await;
                    stream.write_all(ACCEPTED).await.unwrap();
                }
                sleep(Duration::from_secs(1)).await;
                (!vanishes).then_some(stream)
            };
            let begin = Instant::now();
            let (_stream, response) = tokio::join!(server, async { upload(&connection).await.response().await });
            match (response, begin.elapsed().as_secs(), vanishes) {
                (Err(RequestError::TimedOut(_)), 15, false) | (Err(RequestError::Lost(_)), 1, true) => {}
                other => panic!("{protocols:?}: {other:?}"),
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_the_upload_is_cancel_safe_and_has_no_total_limit() {
    let (connection, _events, mut dials) = open_http2();
    let (mut http2, mut exchange) = tokio::join!(dials.accept_http2(), upload(&connection));
    let (request, mut respond) = http2.next().await;
    respond.send_response(status(202), true).unwrap();
    let server = async {
        let (mut body, mut bytes) = (request.into_body(), 0);
        while let Some(data) = body.data().await {
            sleep(Duration::from_secs(2)).await;
            let count = data.unwrap().len();
            let _ = body.flow_control().release_capacity(count);
            bytes += count;
        }
        bytes
    };
    let client = async move {
        while !matches!(tokio::time::timeout(Duration::from_secs(1), exchange.recv()).await, Ok(Ok(None))) {}
    };
    assert_eq!(in_time(async { tokio::join!(server, client) }).await.0, BYTES);
}

#[tokio::test(start_paused = true)]
async fn dropping_an_answered_exchange_ends_its_upload_at_once() {
    let (connection, _events, mut dials) = open();
    let (mut stream, mut exchange) = tokio::join!(dials.accept(), upload(&connection));
    read_request(&mut stream).await;
    stream.write_all(ACCEPTED).await.unwrap();
    exchange.recv().await.unwrap();
    drop(exchange);
    let begin = Instant::now();
    dials.accept().await;
    assert_eq!(begin.elapsed().as_secs(), 0);
    assert!(read_to_end(&mut stream).await.len() < BYTES / 2);
}

#[tokio::test(start_paused = true)]
async fn pieces_that_reach_their_length_need_no_finish() {
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut stream = dials.accept().await;
        let (_, early) = read_request(&mut stream).await;
        stream.write_all(ACCEPTED).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        stream.read_exact(&mut vec![0; 100_000 - early.len()]).await.unwrap();
    };
    let client = async {
        let request = Request::post("/").header("content-length", 100_000).body(()).unwrap();
        let mut exchange = connection.request_in_pieces(request).await?;
        exchange.send(Bytes::from(vec![7; 100_000])).await?;
        exchange.response().await
    };
    assert_eq!(tokio::join!(server, client).1.unwrap().status(), 202);
}

#[tokio::test(start_paused = true)]
async fn a_failed_exchange_has_no_response() {
    let (connection, _events, mut dials) = open_http2();
    let (_http2, exchange) =
        tokio::join!(dials.accept_http2(), connection.request_in_pieces(Request::post("/").body(()).unwrap()));
    let mut exchange = exchange.unwrap();
    exchange.send(Bytes::from(vec![7; BYTES])).await.unwrap_err();
    assert!(matches!(exchange.response().await, Err(RequestError::TimedOut(_))));

    let mut exchange = upload(&connection).await;
    exchange.cancel();
    assert!(matches!(exchange.response().await, Err(RequestError::Over(None))));
}

/// Answers the first request with 413, accepts none of its body, and keeps all connections open.
async fn refuse(mut dials: Dials, protocols: Protocols) {
    let mut stream = dials.accept().await;
    if protocols == Protocols::Http2 {
        let mut frames = Frames::accept(stream).await;
        let id = frames.request().await;
        frames.refuse(id).await;
        while frames.next().await.is_some() {}
    } else {
        read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        let _next = dials.accept().await;
        std::future::pending::<()>().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_upload_frees_the_connection_although_the_caller_keeps_the_exchange() {
    for protocols in [Protocols::Http1, Protocols::Http2] {
        for is_whole in [false, true] {
            let options = ConnectionOptions::default().with_protocols(protocols).with_max_streams(1);
            let (connection, _events, dials) = open_with(options);
            tokio::spawn(refuse(dials, protocols));
            let mut refused = match is_whole {
                true => upload(&connection).await,
                false => connection.request_in_pieces(Request::post("/").body(()).unwrap()).await.unwrap(),
            };
            while refused.recv().await.unwrap().is_some() {}
            let begin = Instant::now();
            let next = connection.request(Request::get("/").body("").unwrap()).await;
            assert_eq!(
                (next.err().map(|error| error.to_string()), begin.elapsed().as_secs()),
                (None, 0),
                "{protocols:?}"
            );
            refused.send(Bytes::from_static(b"more")).await.unwrap_err();
            assert_eq!(refused.response().await.unwrap().status(), 413);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_does_not_wait_for_pieces_that_have_reached_their_length() {
    let ((connection, _events, dials), begin) = (open(), Instant::now());
    tokio::spawn(refuse(dials, Protocols::Http1));
    let request = Request::post("/").header("content-length", BYTES).body(()).unwrap();
    let mut exchange = connection.request_in_pieces(request).await.unwrap();
    exchange.send(Bytes::from(vec![7; BYTES])).await.unwrap();
    assert_eq!((exchange.response().await.unwrap().status().as_u16(), begin.elapsed().as_secs()), (413, 0));
}

#[tokio::test(start_paused = true)]
async fn recv_waits_for_pieces_that_have_reached_their_length() {
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut stream = dials.accept().await;
        let (_, early) = read_request(&mut stream).await;
        stream.write_all(ACCEPTED).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        stream.read_exact(&mut vec![0; BYTES - early.len()]).await.unwrap();
    };
    let client = async {
        let request = Request::post("/").header("content-length", BYTES).body(()).unwrap();
        let mut exchange = connection.request_in_pieces(request).await.unwrap();
        exchange.send(Bytes::from(vec![7; BYTES])).await.unwrap();
        while exchange.recv().await.unwrap().is_some() {}
    };
    tokio::join!(server, client);
}
