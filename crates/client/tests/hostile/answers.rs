//! Invalid answers to the opening handshake, and answers that accept something the client did not offer. Each is sent
//! at once, and byte by byte. A test named `cl_wx29_…` covers row WX29 of `conformance/protocols/rows`:
//! `cargo xtask spec` looks for this name.

use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, duplex};
use wingbeat_client::{ConnectError, ConnectOptions, DeflateConfig, EndCause, ResponseError, Step};

use super::script::{ACCEPTED_HEAD, Kind, Outcome, answer, listen_on};
use crate::connection::dials::{Dials, dials};
use crate::support::{listen, read_request};

/// The rest of a response after [`ACCEPTED_HEAD`], or a whole response if it starts with `HTTP`, and the expected
/// error.
const ANSWERS: &[(&str, Option<ResponseError>)] = &[
    ("\r\n", None),
    (
        "Sec-WebSocket-Protocol: b\r\nSec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover\r\n\r\n",
        None,
    ),
    ("HTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\n{agreed}\r\n", None),
    ("Sec-WebSocket-Protocol: c\r\n\r\n", Some(ResponseError::Subprotocol)),
    ("Sec-WebSocket-Protocol: a, b\r\n\r\n", Some(ResponseError::Subprotocol)),
    ("Sec-WebSocket-Protocol: a\r\nSec-WebSocket-Protocol: b\r\n\r\n", Some(ResponseError::Subprotocol)),
    ("Sec-WebSocket-Extensions: x-unheard-of\r\n\r\n", Some(ResponseError::Extension)),
    // The client asked for `server_no_context_takeover`, and the response lacks it.
    ("Sec-WebSocket-Extensions: permessage-deflate\r\n\r\n", Some(ResponseError::Deflate)),
    ("Sec-WebSocket-Extensions: permessage-deflate, permessage-deflate\r\n\r\n", Some(ResponseError::Extension)),
    ("Sec-WebSocket-Extensions: permessage-deflate; server_max_window_bits=77\r\n\r\n", Some(ResponseError::Deflate)),
    ("Sec-WebSocket-Accept: AAAAAAAAAAAAAAAAAAAAAAAAAAA=\r\n\r\n", Some(ResponseError::Accept)),
    (
        "HTTP/1.1 101 x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: AAAAAAAAAAAAAAAAAAAAAAAAAAA=\r\n\r\n",
        Some(ResponseError::Accept),
    ),
    ("HTTP/1.1 101 x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n", Some(ResponseError::Accept)),
    ("HTTP/1.1 101 x\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {accept}\r\n\r\n", Some(ResponseError::NoUpgrade)),
    (
        "HTTP/1.1 101 x\r\nUpgrade: h2c\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {accept}\r\n\r\n",
        Some(ResponseError::NoUpgrade),
    ),
    (
        "HTTP/1.1 101 x\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: {accept}\r\n\r\n",
        Some(ResponseError::NoConnectionUpgrade),
    ),
    (
        "HTTP/1.1 101 x\r\nUpgrade: websocket\r\nConnection: close\r\nSec-WebSocket-Accept: {accept}\r\n\r\n",
        Some(ResponseError::NoConnectionUpgrade),
    ),
    (
        "HTTP/1.0 101 x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: {accept}\r\n\r\n",
        Some(ResponseError::OldVersion),
    ),
    ("HTTP/2 101\r\n\r\n", Some(ResponseError::Malformed)),
    ("HTTP/1.1 what?\r\n\r\n", Some(ResponseError::Malformed)),
];

fn head(line: &str) -> String {
    if line.starts_with("HTTP") { line.replace("{agreed}", ACCEPTED_HEAD) } else { [ACCEPTED_HEAD, line].concat() }
}

fn options() -> ConnectOptions {
    ConnectOptions::default().with_subprotocols(["a", "b"]).with_deflate(DeflateConfig::DEFAULT)
}

fn check(outcome: &Outcome, expected: Option<&ResponseError>, told: &str) {
    let is_right = match (&outcome.end, expected) {
        (Ok(closed), None) => closed.cause == EndCause::Lost,
        (Err(error), Some(expected)) => {
            matches!(&**error, ConnectError::Response(error) if error == expected)
        }
        _ => false,
    };
    assert!(is_right, "{told}: {outcome:?}");
}

#[tokio::test]
async fn cl_wx29_an_invalid_response_gives_the_right_error() {
    let (listener, url) = listen().await;
    for (line, expected) in ANSWERS {
        for kind in Kind::BOTH {
            let options = options();
            let server = async { answer(&mut listener.accept().await.unwrap().0, &head(line), &[]).await.unwrap() };
            let ((), outcome) = tokio::join!(server, kind.listen(&url, &options));
            check(&outcome, expected.as_ref(), line);
        }
    }
}

#[tokio::test]
async fn cl_wx17_answers_may_come_byte_by_byte() {
    for (line, expected) in ANSWERS {
        let (stream, mut other) = duplex(1);
        let options = options().socket;
        // The client closes the connection at the first error, so writing may fail.
        let server = async { drop((answer(&mut other, &head(line), &[]).await, other)) };
        let ((), outcome) = tokio::join!(server, listen_on(stream, &options));
        check(&outcome, expected.as_ref(), line);
    }
}

/// Sends `head`, then one byte per second without end.
async fn drip(dials: &mut Dials, head: &[u8]) {
    let mut stream = dials.accept().await;
    read_request(&mut stream).await;
    stream.write_all(head).await.unwrap();
    while stream.write_all(b"x").await.is_ok() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn cl_wx17_slow_bytes_do_not_extend_the_deadline() {
    let (dial, mut dials) = dials();
    let options = ConnectOptions::default().with_dial(dial);
    for kind in Kind::BOTH {
        for (head, is_refusal) in [
            (&b"HTTP/1.1 101 x\r\nX: "[..], false),
            (b"HTTP/1.1 503 x\r\n\r\n", true),
            (b"HTTP/1.1 503 x\r\nTransfer-Encoding: chunked\r\n\r\nffff\r\n", true),
        ] {
            let begin = tokio::time::Instant::now();
            let ((), outcome) = tokio::join!(drip(&mut dials, head), kind.listen("ws://test", &options));
            let Err(error) = outcome.end else { panic!("{:?}", outcome.end) };
            match &*error {
                ConnectError::Refused(response) if is_refusal => {
                    assert!((29..=31).contains(&response.body().len()), "{response:?}");
                }
                ConnectError::TimedOut { step: Step::Handshake, .. } if !is_refusal => {}
                other => panic!("{other:?}"),
            }
            assert!((30..=32).contains(&begin.elapsed().as_secs()), "{:?}", begin.elapsed());
        }
    }
}

/// An overloaded server may send its refusal without reading the request.
#[tokio::test]
async fn a_refusal_is_reported_even_if_the_server_did_not_read_the_request() {
    let (listener, url) = listen().await;
    let address = url.trim_start_matches("ws://").trim_end_matches("/socket").to_owned();
    let (client, server) = tokio::join!(tokio::net::TcpStream::connect(address), listener.accept());
    let (client, mut server) = (client.unwrap(), server.unwrap().0);
    server.write_all(b"HTTP/1.1 503 Busy\r\nContent-Length: 5\r\n\r\nlater").await.unwrap();
    server.set_zero_linger().unwrap();
    drop(server);
    client.ready(tokio::io::Interest::ERROR).await.unwrap();
    let outcome = listen_on(client, &options().socket).await;
    let Err(error) = outcome.end else { panic!("{:?}", outcome.end) };
    let ConnectError::Refused(response) = &*error else { panic!("{error:?}") };
    assert_eq!((response.status().as_u16(), &response.body()[..]), (503, &b"later"[..]));
}
