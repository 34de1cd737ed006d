//! Requests of a `Connection`: responses, limits, timeouts and errors. A test named `cl_gn23_…` covers row GN23 of
//! `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::assert_matches;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;
use wingbeat_client::PingOptions;
use wingbeat_client::connection::{
    Connection, ConnectionOptions, Event, Exchange, Lost, Part, Protocols, RequestError, State,
};

use super::dials::{answer, in_time, open, open_http2, open_with, status};

async fn ask(connection: &Connection, path: &str) -> Exchange {
    connection.request(Request::get(path).body(Bytes::new()).unwrap()).await.unwrap()
}

fn trailers(value: &str) -> HeaderMap {
    HeaderMap::from_iter([(HeaderName::from_static("x-sum"), HeaderValue::from_str(value).unwrap())])
}

/// Returns one line for each part of a response.
async fn parts(mut exchange: Exchange) -> Vec<String> {
    let mut parts = Vec::new();
    while let Some(part) = exchange.recv().await.unwrap() {
        parts.push(match part {
            Part::Interim(head) => format!("interim {} {:?}", head.status().as_u16(), head.headers()["link"]),
            Part::Head(head) => format!("head {}", head.status().as_u16()),
            Part::Data(data) => format!("data {}", data.escape_ascii()),
            Part::Trailers(trailers) => format!("trailers {:?}", trailers["x-sum"]),
        });
    }
    parts
}

const PARTS: [&str; 5] = ["interim 103 \"a\"", "head 200", "data one", "data two", "trailers \"7\""];

#[tokio::test(start_paused = true)]
async fn cl_gn23_gn25_all_parts_of_a_response_come_in_their_order_over_http1() {
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut stream = dials.accept().await;
        let early = "HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n";
        let request = answer(&mut stream, early).await;
        assert_eq!(request.headers()["te"], "trailers");
        stream.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTrailer: x-sum\r\n\r\n").await.unwrap();
        stream.write_all(b"3\r\none\r\n3\r\ntwo\r\n0\r\nX-Sum: 7\r\n\r\n").await.unwrap();
        stream
    };
    let client = async {
        let request = Request::get("/").header("te", "trailers").body(Bytes::new()).unwrap();
        parts(connection.request(request).await.unwrap()).await
    };
    let (_stream, parts) = tokio::join!(server, client);
    assert_eq!(parts, PARTS);
}

#[tokio::test(start_paused = true)]
async fn cl_gn23_gn25_all_parts_of_a_response_come_in_their_order_over_http2() {
    let (connection, _events, mut dials) = open_http2();
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let (_, mut respond) = http2.next().await;
        let mut early = status(103);
        early.headers_mut().insert("link", HeaderValue::from_static("a"));
        respond.send_informational(early).unwrap();
        let mut body = respond.send_response(status(200), false).unwrap();
        body.send_data(Bytes::from_static(b"one"), false).unwrap();
        body.send_data(Bytes::from_static(b"two"), false).unwrap();
        body.send_trailers(trailers("7")).unwrap();
        http2
    };
    let client = async {
        let (first, second) = (ask(&connection, "/").await, async { parts(ask(&connection, "/").await).await });
        drop(second);
        assert_ne!(first.id(), ask(&connection, "/").await.id());
        parts(first).await
    };
    let (_http2, parts) = tokio::join!(server, client);
    assert_eq!(parts, PARTS);
}

#[tokio::test(start_paused = true)]
async fn cl_gn24_each_response_goes_to_its_request() {
    let (connection, _events, mut dials) = open_http2();
    let ask = |path: &'static str| {
        let connection = connection.clone();
        tokio::spawn(async move { connection.get(path).await.unwrap().into_body() })
    };
    let (first, second) = (ask("/1"), ask("/2"));
    let mut http2 = dials.accept_http2().await;
    let mut asked = [http2.next().await, http2.next().await];
    asked.reverse();
    for (request, respond) in &mut asked {
        let mut body = respond.send_response(status(200), false).unwrap();
        body.send_data(Bytes::copy_from_slice(request.uri().path().as_bytes()), true).unwrap();
    }
    assert_eq!((first.await.unwrap(), second.await.unwrap()), (Bytes::from("/1"), Bytes::from("/2")));
}

#[tokio::test(start_paused = true)]
async fn cl_gn25_the_body_of_a_request_goes_in_pieces_with_trailers() {
    let send = async |connection: &Connection| {
        let request = Request::post("/up").header("trailer", "x-sum").body(()).unwrap();
        let mut exchange = connection.request_in_pieces(request).await.unwrap();
        exchange.send(Bytes::from_static(b"one")).await.unwrap();
        exchange.send(Bytes::from_static(b"two")).await.unwrap();
        exchange.finish(Some(trailers("7"))).await.unwrap();
        assert!(exchange.send(Bytes::from_static(b"more")).await.is_err());
        exchange
    };
    let (connection, _events, mut dials) = open();
    let server = async {
        let (mut stream, mut body) = (dials.accept().await, Vec::new());
        while !body.ends_with(b"x-sum: 7\r\n\r\n") && !body.ends_with(b"X-Sum: 7\r\n\r\n") {
            assert!(stream.read_buf(&mut body).await.unwrap() > 0);
        }
        String::from_utf8(body).unwrap()
    };
    let (body, _exchange) = tokio::join!(server, send(&connection));
    assert!(body.contains("\r\n\r\n3\r\none\r\n3\r\ntwo\r\n0\r\n"), "{body}");

    let (connection, _events, mut dials) = open_http2();
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let (request, respond) = http2.next().await;
        let (mut input, mut body) = (request.into_body(), Vec::new());
        while let Some(data) = input.data().await {
            body.extend_from_slice(&data.unwrap());
        }
        (body, input.trailers().await.unwrap(), respond, http2)
    };
    let ((body, sum, ..), _exchange) = tokio::join!(server, send(&connection));
    assert_eq!((&body[..], sum), (&b"onetwo"[..], Some(trailers("7"))));
}

#[tokio::test(start_paused = true)]
async fn cl_gn28_a_cancelled_body_does_not_look_complete() {
    let (connection, mut events, mut dials) = open();
    let client = async {
        let mut exchange = connection.request_in_pieces(Request::post("/up").body(()).unwrap()).await.unwrap();
        exchange.send(Bytes::from_static(b"half")).await.unwrap();
        exchange
    };
    let (mut stream, exchange) = tokio::join!(dials.accept(), client);
    let mut body = Vec::new();
    while !body.ends_with(b"half\r\n") {
        assert!(stream.read_buf(&mut body).await.unwrap() > 0);
    }
    drop(exchange);
    assert_eq!(super::dials::read_to_end(&mut stream).await, b"");
    assert!(matches!(events.recv().await, Some(Event::Up(_))));
    assert!(matches!(events.recv().await, Some(Event::Down { reason: Lost::Cancelled, .. })));
    // A cancelled request is not a failure, so the client reconnects without a delay.
    let begin = Instant::now();
    dials.accept().await;
    assert!(begin.elapsed() < Duration::from_millis(2));
}

#[tokio::test(start_paused = true)]
async fn cl_gn28_over_http2_a_cancelled_request_resets_only_its_stream() {
    let (connection, _events, mut dials) = open_http2();
    let (mut http2, first) = tokio::join!(dials.accept_http2(), ask(&connection, "/1"));
    let second = ask(&connection, "/2").await;
    let ((_, mut cancelled), (_, mut respond)) = (http2.next().await, http2.next().await);
    drop(first);
    let reason = std::future::poll_fn(|cx| cancelled.poll_reset(cx)).await.unwrap();
    assert_eq!(reason, h2::Reason::CANCEL);
    respond.send_response(status(200), true).unwrap();
    assert_eq!(second.response().await.unwrap().status(), 200);
    assert_eq!(connection.info().state, State::Up);
}

#[tokio::test(start_paused = true)]
async fn cl_gn27_an_unread_stream_does_not_block_others() {
    let mut options = ConnectionOptions::default().with_protocols(Protocols::Http2);
    // The three streams together exceed the default window of an HTTP/2 connection.
    options = options.with_max_streams(3).with_max_unread_bytes(50_000);
    let (connection, _events, mut dials) = open_with(options);
    let (mut http2, unread) = tokio::join!(dials.accept_http2(), ask(&connection, "/1"));
    let also_unread = ask(&connection, "/2").await;
    let read = ask(&connection, "/3").await;
    let mut bodies = Vec::new();
    for _ in 0..3 {
        let mut body = http2.next().await.1.send_response(status(200), false).unwrap();
        body.reserve_capacity(100_000);
        bodies.push(body);
    }
    // The server fills the windows that the client grants.
    for body in &mut bodies[..2] {
        while body.capacity() < 50_000 {
            in_time(std::future::poll_fn(|cx| body.poll_capacity(cx))).await.unwrap().unwrap();
        }
        assert_eq!(body.capacity(), 50_000);
        body.send_data(Bytes::from(vec![0; 50_000]), false).unwrap();
    }
    let mut last = bodies.pop().unwrap();
    let (response, ()) = tokio::join!(read.response(), async {
        last.send_data(Bytes::from(vec![0; 100_000]), true).unwrap();
    });
    assert_eq!(response.unwrap().body().len(), 100_000);
    assert_eq!(bodies[0].capacity(), 0);
    // The limit is three streams, and two are open.
    let (fourth, fifth) = tokio::join!(ask(&connection, "/4"), async {
        let request = Request::get("/5").body(Bytes::new()).unwrap();
        connection.request(request).await
    });
    assert_matches!(fifth, Err(RequestError::NotUp(..)));
    drop((unread, also_unread, fourth));
}

#[tokio::test(start_paused = true)]
async fn cl_gn26_a_request_without_a_response_times_out() {
    for protocol in [Protocols::Http1, Protocols::Http2] {
        // Turn off Pings, which would close the connection before the request times out.
        let options = ConnectionOptions::default().with_protocols(protocol).with_keep_alive(None);
        let (connection, _events, mut dials) = open_with(options);
        let server = async {
            match protocol {
                Protocols::Http2 => (None, Some(dials.accept_http2().await)),
                _ => (Some(dials.accept().await), None),
            }
        };
        let (_server, mut exchange) = tokio::join!(server, ask(&connection, "/"));
        // The response timeout keeps running although the caller drops the future of `recv` every second.
        let begin = Instant::now();
        let failed = loop {
            tokio::select! {
                received = exchange.recv() => break received.unwrap_err(),
                () = tokio::time::sleep(Duration::from_secs(1)) => assert!(begin.elapsed().as_secs() < 60),
            }
        };
        assert!(matches!(failed, RequestError::TimedOut(_)), "{failed}");
        assert_eq!(begin.elapsed().as_secs(), 30);
        assert!(matches!(exchange.recv().await, Ok(None)));
    }
}

#[tokio::test(start_paused = true)]
async fn cl_gn17_a_body_that_the_server_does_not_read_times_out() {
    let (connection, _events, mut dials) = open_http2();
    let begin = Instant::now();
    let client = async {
        let mut exchange = connection.request_in_pieces(Request::post("/").body(()).unwrap()).await.unwrap();
        exchange.send(Bytes::from(vec![0; 100_000])).await
    };
    let (http2, sent) = tokio::join!(dials.accept_http2(), client);
    assert_matches!(sent, Err(RequestError::TimedOut(_)));
    assert_eq!(begin.elapsed().as_secs(), 15);
    drop(http2);
}

#[tokio::test(start_paused = true)]
async fn cl_gn20_heads_and_bodies_have_limits() {
    let options = ConnectionOptions::default().with_max_head_bytes(10_000).with_max_body_bytes(4);
    let (connection, _events, mut dials) = open_with(options.clone());
    let server = async {
        let mut stream = dials.accept().await;
        answer(&mut stream, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello").await;
        answer(&mut stream, &format!("HTTP/1.1 200 OK\r\nX: {}\r\n\r\n", "x".repeat(20_000))).await;
    };
    let client = async {
        let too_large = connection.get("/").await;
        assert_matches!(too_large, Err(RequestError::TooLarge(4)));
        let too_large = connection.get("/").await;
        assert_matches!(too_large, Err(RequestError::Lost(_)));
    };
    tokio::join!(server, client);

    let (connection, _events, mut dials) = open_with(options.with_protocols(Protocols::Http2));
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let mut response = status(200);
        response.headers_mut().insert("x", "x".repeat(12_000).parse().unwrap());
        http2.next().await.1.send_response(response, true).unwrap();
        http2
    };
    let (_http2, too_large) = tokio::join!(server, connection.get("/"));
    assert!(too_large.is_err(), "{too_large:?}");
}

#[tokio::test(start_paused = true)]
async fn cl_gn29_gn42_pings_detect_a_silent_server() {
    let options = ConnectionOptions::default()
        .with_protocols(Protocols::Http2)
        .with_keep_alive(Some(PingOptions::new(Duration::from_secs(10), Duration::from_secs(3))));
    let (connection, mut events, mut dials) = open_with(options);
    assert_eq!(connection.ping().await, None);
    let http2 = dials.accept_http2().await;
    assert!(matches!(events.recv().await, Some(Event::Up(_))));
    assert!(connection.ping().await.unwrap() < Duration::from_secs(1));
    assert!(connection.info().rtt.is_some());
    // The server keeps the socket open, but neither reads nor writes.
    let (stream, begin) = (http2.freeze(), Instant::now());
    assert!(matches!(in_time(events.recv()).await, Some(Event::Down { reason: Lost::Silent, .. })));
    assert_eq!(begin.elapsed().as_secs(), 13);
    drop(stream);
}

#[tokio::test(start_paused = true)]
async fn cl_gn31_headers_cannot_contain_line_breaks() {
    assert!(Request::get("/").header("x", "a\r\nb: c").body(()).is_err());
    assert!(Request::get("/a b").body(()).is_err());
    let (connection, _events, mut dials) = open_http2();
    let request = Request::get("/").header("connection", "close").body(Bytes::new()).unwrap();
    let (_http2, refused) = tokio::join!(dials.accept_http2(), connection.request(request));
    assert_matches!(refused, Err(RequestError::Invalid(_)));
}

#[tokio::test(start_paused = true)]
async fn user_and_password_are_an_authorization_and_no_part_of_the_host() {
    let (dial, mut dials) = super::dials::dials();
    let options = ConnectionOptions::default().with_dial(dial);
    let (connection, _events) = Connection::open("http://ann:secret@test:81", options.clone()).unwrap();
    let server = async {
        let mut stream = dials.accept().await;
        let mut seen = Vec::new();
        for _ in 0..4 {
            let headers = answer(&mut stream, "HTTP/1.1 204 No Content\r\n\r\n").await.into_parts().0.headers;
            let text = |name: &str| headers.get(name).map_or("", |value| value.to_str().unwrap()).to_owned();
            seen.push([text("host"), text("authorization"), text("user-agent")]);
        }
        seen
    };
    let client = async {
        let own = Request::get("/").header("authorization", "Bearer x").header("user-agent", "mine");
        for request in [Request::get("/"), Request::get("http://bob:pw@other/"), Request::get("http://other/"), own] {
            connection.request(request.body(Bytes::new()).unwrap()).await.unwrap().response().await.unwrap();
        }
    };
    let (seen, ()) = tokio::join!(server, client);
    let agent = concat!("wingbeat/", env!("CARGO_PKG_VERSION"));
    let expected = [
        ["test:81", "Basic YW5uOnNlY3JldA==", agent],
        ["other", "Basic Ym9iOnB3", agent],
        ["other", "", agent],
        ["test:81", "Bearer x", "mine"],
    ];
    assert_eq!(seen, expected);

    let (connection, _events) =
        Connection::open("http://ann:secret@test", options.with_protocols(Protocols::Http2)).unwrap();
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let (request, mut respond) = http2.next().await;
        respond.send_response(status(204), true).unwrap();
        (request.uri().clone(), request.headers()["authorization"].clone(), http2)
    };
    let ((uri, authorization, _http2), response) = tokio::join!(server, connection.get("/"));
    assert_eq!(
        (uri.to_string(), authorization),
        ("http://test/".to_owned(), "Basic YW5uOnNlY3JldA==".parse().unwrap())
    );
    response.unwrap();
}
