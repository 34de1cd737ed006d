//! Credentials and cookies go only to the authority of the connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use http::{HeaderMap, HeaderValue, Request, Uri};
use wingbeat_client::connection::{Connection, ConnectionOptions, Cookies, Protocols, RequestError};
use wingbeat_client::{ConnectError, WebSocketOptions};

use super::dials::{answer, dials, open, status};

/// A cookie store that has a cookie for every URL, and records whether it got the headers of a response.
#[derive(Default)]
struct Store(AtomicBool);

impl Cookies for Store {
    fn cookies(&self, _: &Uri) -> Option<HeaderValue> {
        Some(HeaderValue::from_static("session=1"))
    }

    fn handle_response(&self, _: &Uri, _: &HeaderMap) {
        self.0.store(true, Relaxed);
    }
}

#[tokio::test(start_paused = true)]
async fn credentials_and_cookies_go_only_to_the_host_and_port_of_the_connection() {
    for (request, is_own) in [
        (Request::get("/"), true),
        (Request::get("http://TEST:80/"), true),
        (Request::get("/").header("host", "test"), true),
        (Request::get("http://other/"), false),
        (Request::get("http://test:81/"), false),
        (Request::get("/").header("host", "other"), false),
        (Request::get("http://test/").header("host", "other"), false),
        (Request::connect("other:80"), false),
    ] {
        let request = request.body(()).unwrap();
        for protocols in [Protocols::Http1, Protocols::Http2] {
            let ((dial, mut dials), store) = (dials(), Arc::new(Store::default()));
            let options = ConnectionOptions::default().with_dial(dial).with_protocols(protocols);
            let connection = Connection::open("http://ann:secret@test", options.with_cookies(store.clone())).unwrap().0;
            let server = async {
                if protocols == Protocols::Http1 {
                    return answer(&mut dials.accept().await, "HTTP/1.1 403 No\r\n\r\n").await.headers().clone();
                }
                let (request, mut respond) = dials.accept_http2().await.next().await;
                respond.send_response(status(403), true).unwrap();
                request.headers().clone()
            };
            let client = async {
                if request.method() == "CONNECT" {
                    connection.tunnel(request.clone()).await.unwrap_err();
                } else {
                    connection.request(request.clone().map(|()| "")).await.unwrap().response().await.unwrap();
                }
            };
            let (headers, ()) = tokio::join!(server, client);
            let shared = [headers.contains_key("authorization"), headers.contains_key("cookie"), store.0.load(Relaxed)];
            assert_eq!(shared, [is_own; 3], "{protocols:?}: {request:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_path_never_becomes_a_part_of_the_host() {
    let (connection, _events, _dials) = open();
    for path in ["live", ".example.org", ":81"] {
        let socket = connection.websocket(path, &WebSocketOptions::default()).await;
        assert!(matches!(socket, Err(ConnectError::Stream(RequestError::Invalid(_)))), "{path}: {socket:?}");
        let response = connection.get(path).await;
        assert!(matches!(response, Err(RequestError::Invalid(_))), "{path}: {response:?}");
    }
}
