//! Cookies of a `Connection`: which requests get them, and in which order. A test named `cl_gn19_…` covers row GN19 of
//! `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::sync::Arc;

use http::{HeaderMap, HeaderValue, Uri};
use tokio::io::DuplexStream;
use wingbeat_client::WebSocketOptions;
use wingbeat_client::connection::{ConnectionOptions, CookieJar, Cookies};

use super::dials::{answer, open_with};
use crate::support::Peer;

/// Answers a request with `response` and returns the request's cookies.
async fn shown(stream: &mut DuplexStream, response: &str) -> Option<String> {
    let request = answer(stream, response).await;
    request.headers().get("cookie").map(|cookies| cookies.to_str().unwrap().to_owned())
}

#[tokio::test(start_paused = true)]
async fn cl_gn19_cookies_go_out_on_the_next_request_and_on_the_upgrade() {
    let (connection, _events, mut dials) =
        open_with(ConnectionOptions::default().with_cookies(Arc::new(CookieJar::default())));
    let server = async {
        let mut stream = dials.accept().await;
        let early = "HTTP/1.1 103 Early Hints\r\nSet-Cookie: early=1\r\n\r\n\
                     HTTP/1.1 204 No Content\r\nSet-Cookie: a=1; Path=/live\r\nSet-Cookie: b=2; Secure\r\n\r\n";
        assert_eq!(shown(&mut stream, early).await, None);
        assert_eq!(shown(&mut stream, "HTTP/1.1 204 No Content\r\n\r\n").await.unwrap(), "early=1");
        let mut peer = Peer::accept(stream).await;
        peer.close(4000, "").await;
        peer.recv().await;
        peer.request.headers()["cookie"].to_str().unwrap().to_owned()
    };
    let client = async {
        connection.get("/").await.unwrap();
        connection.get("/elsewhere").await.unwrap();
        let mut socket = connection.websocket("/live/1", &WebSocketOptions::default()).await.unwrap();
        socket.closed().await;
    };
    let (on_upgrade, ()) = tokio::join!(server, client);
    assert_eq!(on_upgrade, "a=1; early=1", "the longer path comes first");
}

#[test]
fn cl_gn19_domain_path_and_secure_select_the_cookies() {
    let jar = CookieJar::default();
    let url = |url: &'static str| Uri::from_static(url);
    let lines =
        ["host=1", "all=2; Domain=example.org", "deep=3; Path=/deep", "safe=4; Secure", "else=5; Domain=example.net"];
    let headers = lines.map(|line| (http::header::SET_COOKIE, HeaderValue::from_static(line)));
    jar.handle_response(&url("https://www.example.org/"), &headers.into_iter().collect::<HeaderMap>());
    for (asked, expected) in [
        ("https://www.example.org/", &["all=2", "host=1", "safe=4"][..]),
        ("http://www.example.org/", &["all=2", "host=1"]),
        ("https://www.example.org/deep/er", &["all=2", "deep=3", "host=1", "safe=4"]),
        ("https://example.org/", &["all=2"]),
        ("https://example.net/", &[]),
    ] {
        let shown = jar.cookies(&url(asked)).map(|shown| shown.to_str().unwrap().to_owned()).unwrap_or_default();
        let mut shown: Vec<_> = shown.split("; ").filter(|cookie| !cookie.is_empty()).collect();
        shown.sort_unstable();
        assert_eq!(shown, expected, "{asked}");
    }
    // `Max-Age=0` deletes a cookie.
    let over = HeaderMap::from_iter([(http::header::SET_COOKIE, HeaderValue::from_static("host=1; Max-Age=0"))]);
    jar.handle_response(&url("https://www.example.org/"), &over);
    assert!(!jar.cookies(&url("https://www.example.org/")).unwrap().to_str().unwrap().contains("host"));
}

#[test]
fn cl_gn19_longer_paths_come_first_and_then_what_is_older() {
    let jar = CookieJar::default();
    let url = Uri::from_static("https://www.example.org/a/b/c");
    let set = |lines: &[String]| {
        let headers = lines.iter().map(|line| (http::header::SET_COOKIE, line.parse().unwrap()));
        jar.handle_response(&url, &headers.collect::<HeaderMap>());
    };
    let shown = || jar.cookies(&url).unwrap().to_str().unwrap().to_owned();
    let lines = ["z=1; Path=/", "y=2; Path=/a", "x=3; Path=/; Domain=example.org", "w=4; Path=/a/b", "v=5; Path=/"];
    set(&lines.map(str::to_owned));
    assert_eq!(shown(), "w=4; y=2; z=1; x=3; v=5");
    // A new value keeps the cookie's creation time, which decides about the order (RFC 6265 §5.3).
    set(&["z=6; Path=/".to_owned()]);
    assert_eq!(shown(), "w=4; y=2; z=6; x=3; v=5");
    // The jar is at its limit of 3000 cookies and drops the oldest ones.
    set(&(0..3000).map(|n| format!("n{n}=; Path=/")).collect::<Vec<_>>());
    assert!(shown().starts_with("n0=; n1=; "), "{:.20}", shown());
    assert_eq!(shown().split("; ").count(), 3000);
}
