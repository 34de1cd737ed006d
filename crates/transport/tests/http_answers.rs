//! Requirements of RFC 9110, 9112 and 9113 for requests to mounts and for their responses. `cargo xtask spec` finds the
//! tests for `conformance/protocols/rows` by names such as `ws_s7_…`.

use std::time::SystemTime;

use http::StatusCode;
use wingbeat_testkit::upgrade;
use wingbeat_transport::mount::{Request, refuse};
use wingbeat_transport::{Context, Handler, Message, Server, SocketOptions};

use crate::frames::{DATA, HEADERS, Raw};
use crate::support::{TestServer, config, options};

/// The handler of requests that are always refused, so it is never called.
struct Never;

impl Handler for Never {
    fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
}

type Decision = Result<Never, http::Response<bytes::Bytes>>;

/// A server whose mount at `/` refuses all requests with the response from `answer`.
fn answering(answer: impl Fn(&Request) -> http::Response<bytes::Bytes> + Send + Sync + 'static) -> TestServer {
    let open = move |request: &Request| -> Decision { Err(answer(request)) };
    TestServer::start(Server::new(config()).handler("/", options(), open))
}

#[test]
fn an_answer_has_a_date() {
    let server = answering(|_| refuse(StatusCode::FORBIDDEN, "no"));
    let response = server.connect().ask(&upgrade("/", server.addr(), ""));
    let [date] = response.all("date")[..] else { panic!("one date: {response:?}") };
    let date = httpdate::parse_http_date(date).expect("the format of RFC 9110 §5.6.7");
    let age = SystemTime::now().duration_since(date).expect("not the future");
    assert!(age.as_secs() < 60, "{age:?}");
    // A date that the application has set does not change.
    let server = answering(|_| {
        let mut response = refuse(StatusCode::FORBIDDEN, "no");
        response.headers_mut().insert("date", http::HeaderValue::from_static("Sun, 06 Nov 1994 08:49:37 GMT"));
        response
    });
    let response = server.connect().ask(&upgrade("/", server.addr(), ""));
    assert_eq!(response.all("date"), ["Sun, 06 Nov 1994 08:49:37 GMT"]);
}

#[test]
fn an_answer_without_a_body_announces_none() {
    let server = answering(|_| refuse(StatusCode::NO_CONTENT, "never sent"));
    let mut peer = server.connect();
    let response = peer.ask(&upgrade("/", server.addr(), ""));
    assert_eq!((response.status, response.all("content-length")), (204, vec![]));
    peer.expect_fin();
    let server = answering(|_| refuse(StatusCode::NOT_MODIFIED, "never sent"));
    let mut peer = server.connect();
    let response = peer.ask(&upgrade("/", server.addr(), ""));
    assert_eq!((response.status, response.all("content-length")), (304, vec![]));
    peer.expect_fin();
}

/// A message with both fields can be used for request smuggling (RFC 9112 §6.1).
#[test]
fn a_refusal_has_a_length_and_no_transfer_coding() {
    let server = answering(|_| {
        let mut response = refuse(StatusCode::FORBIDDEN, "no");
        response.headers_mut().insert("transfer-encoding", http::HeaderValue::from_static("chunked"));
        response
    });
    let response = server.connect().ask(&upgrade("/", server.addr(), ""));
    assert_eq!((response.all("content-length"), response.all("transfer-encoding")), (vec!["2"], vec![]));
    assert_eq!(response.body, "no");
}

/// A host in the request target takes precedence over the `Host` field (RFC 9112 §3.2.2).
#[test]
fn ws_s7_origins_are_compared_with_the_host_of_an_absolute_target() {
    let server = Server::new(config()).handler("/", SocketOptions::default(), |_| Ok(Never));
    let server = TestServer::start(server);
    for (origin, status) in [("http://chat.example:81", 101), (&format!("http://{}", server.addr()), 403)] {
        let request = upgrade("http://Chat.example:81/", server.addr(), &format!("Origin: {origin}\r\n"));
        assert_eq!(server.connect().ask(&request).status, status, "{origin}");
    }
}

/// Over HTTP/2, browsers send each cookie in its own field. Applications expect only one field (RFC 9113 §8.2.3).
#[test]
fn ws_x3_cookies_of_http_2_are_one_field() {
    let server = answering(|request| {
        let fields: Vec<_> = request.head.headers.get_all("cookie").iter().collect();
        refuse(StatusCode::FORBIDDEN, &format!("{fields:?}"))
    });
    let mut client = Raw::connect(server.addr());
    let fields = [
        (":method", "CONNECT"),
        (":protocol", "websocket"),
        (":scheme", "http"),
        (":authority", "h"),
        (":path", "/"),
        ("sec-websocket-version", "13"),
        ("cookie", "a=1"),
        ("cookie", "session=x"),
        ("cookie", "c=3"),
    ];
    client.headers(1, &fields);
    client.until(HEADERS, 1);
    assert_eq!(client.until(DATA, 1).payload, br#"["a=1; session=x; c=3"]"#);
}
