//! No error, log line or `Debug` output shows a secret. The tests put the same text, `MARKER`, into each place that can
//! hold a secret.

use std::fmt::{Debug, Write as _};
use std::sync::{Arc, Mutex};

use http::{HeaderMap, HeaderName, HeaderValue, Request};
use tokio::io::{AsyncWriteExt as _, duplex};
use tracing::Level;
use wingbeat_client::callback::Target;
use wingbeat_client::connection::{Connection, ConnectionOptions};
use wingbeat_client::{ClientOptions, ConnectOptions, DialOptions, Proxy, WebSocket, WebSocketOptions};
use wingbeat_websocket::handshake::{
    ClientConnect, ClientHandshake, HeadLimits, UpgradeRequest, WebSocketUri, parse_head, write_response_head,
};

use crate::support::{Log, read_request};

const MARKER: &str = "hunter2";
const PATH: &str = "/chat?token=hunter2&apikey=hunter2&hunter2";
const URL: &str = "ws://hunter2:hunter2@test/chat?token=hunter2&apikey=hunter2&hunter2";
const REDIRECT: &str = "HTTP/1.1 302 Found\r\nLocation: wss://ann:hunter2@other/?code=hunter2#hunter2\r\n\
    Set-Cookie: id=hunter2\r\nX-Auth-Token: hunter2\r\nContent-Length: 0\r\n\r\n";

/// Everything that was printed.
#[derive(Clone, Default)]
struct Printed(Arc<Mutex<String>>);

impl Printed {
    fn add(&self, value: &dyn Debug) {
        writeln!(self.0.lock().unwrap(), "{value:?}").unwrap();
    }

    /// Checks that the output does not contain `MARKER`: not as text, as bytes, or in the base64 of `Authorization`.
    /// Also checks that the output contains each text in `useful`.
    #[track_caller]
    fn check(&self, useful: &[&str]) {
        let text = self.0.lock().unwrap();
        for form in [MARKER, "104, 117, 110, 116", "aHVudGVy"] {
            assert_eq!(text.lines().filter(|line| line.contains(form)).collect::<Vec<_>>(), [""; 0]);
        }
        for useful in useful {
            assert!(text.contains(useful), "{useful} is not in {text}");
        }
    }
}

fn request() -> ClientOptions {
    let names = ["authorization", "cookie", "proxy-authorization", "apikey", "x-anything"];
    let headers: HeaderMap =
        names.into_iter().map(|name| (HeaderName::from_static(name), HeaderValue::from_static(MARKER))).collect();
    ClientOptions::default().with_headers(headers).with_subprotocols(["chat", "base64url.bearer.phx.hunter2"])
}

fn options() -> WebSocketOptions {
    WebSocketOptions::default().with_request(request())
}

/// A server that redirects, or accepts everything with a cookie and with the token as its subprotocol.
fn server(redirects: bool) -> DialOptions {
    DialOptions::default().with_connector(move || async move {
        let (ours, mut theirs) = duplex(1 << 16);
        tokio::spawn(async move {
            let head = read_request(&mut theirs).await.0.into_parts().0;
            let mut answer = Vec::new();
            match UpgradeRequest::parse(&head) {
                _ if redirects => answer.extend(REDIRECT.bytes()),
                Ok(upgrade) => {
                    write_response_head(&upgrade.accept(Some("base64url.bearer.phx.hunter2")).unwrap(), &mut answer);
                }
                Err(_) => answer.extend(b"HTTP/1.1 200 OK\r\nSet-Cookie: id=hunter2\r\nContent-Length: 0\r\n\r\n"),
            }
            theirs.write_all(&answer).await.unwrap();
            std::future::pending::<()>().await;
        });
        Ok(ours)
    })
}

#[test]
fn options_and_handshakes_show_no_secret() {
    let printed = Printed::default();
    let proxy = Proxy::parse("http://hunter2:hunter2@proxy").unwrap();
    printed.add(&Target::new(URL, ConnectOptions::default().with_socket(options()).with_proxy(proxy)));
    printed.add(&Proxy::parse("ftp://ann:hunter2@proxy"));
    let uri = WebSocketUri::parse(&format!("ws://test{PATH}")).unwrap();
    let handshake = ClientHandshake::new(&uri, [0; 16], request()).unwrap();
    let head = parse_head(handshake.request(), HeadLimits::DEFAULT).unwrap().unwrap().0.into_parts().0;
    let upgrade = UpgradeRequest::parse(&head).unwrap();
    let mut accepted = upgrade.clone().accept(Some("base64url.bearer.phx.hunter2")).unwrap();
    accepted.headers_mut().insert("set-cookie", HeaderValue::from_static(MARKER));
    printed.add(&(&uri, &handshake, upgrade, ClientConnect::new(&uri, request(), true).unwrap()));
    printed.add(&(handshake.handle_response(accepted), handshake.handle_input(REDIRECT.as_bytes())));
    for subprotocols in [&["Bearer hunter2"][..], &["token.hunter2", "token.hunter2"]] {
        let error =
            ClientHandshake::new(&uri, [0; 16], request().with_subprotocols(subprotocols.to_vec())).unwrap_err();
        printed.add(&(error.to_string(), error));
    }
    printed.check(&["test/chat?token=***", r#""cookie": "***""#, r#"["chat", "***"]"#, "Accepted"]);
}

#[tokio::test]
async fn websockets_their_errors_and_the_log_show_no_secret() {
    let (printed, log) = (Printed::default(), Log::default());
    let _listening = log.listen(Level::TRACE);
    for url in [URL, "ws://ann:hunter2/@test", "ws://test/?token=hunter2 "] {
        for redirects in [false, true] {
            let options = ConnectOptions::default().with_socket(options()).with_dial(server(redirects));
            printed.add(&WebSocket::connect_with_observer(url, &options, &|event| printed.add(&event)).await);
        }
    }
    printed.add(&log.text());
    printed.check(&["GET /chat?token=***", "redirects to wss://***@other/?code=***", "a WebSocket is open"]);
}

#[tokio::test]
async fn connections_their_events_and_the_log_show_no_secret() {
    let (printed, log) = (Printed::default(), Log::default());
    let _listening = log.listen(Level::TRACE);
    for redirects in [false, true] {
        let observed = printed.clone();
        let settings = ConnectionOptions::default().with_dial(server(redirects));
        let settings = settings.with_observer(move |event| observed.add(event));
        let jar = Arc::new(wingbeat_client::connection::CookieJar::default());
        let settings = settings.with_cookies(jar.clone());
        let open = || Connection::open("http://hunter2:hunter2@test", settings.clone()).unwrap().0;
        let connection = open();
        let get = Request::get(PATH).header("cookie", MARKER).body("").unwrap();
        let mut exchange = connection.request(get).await.unwrap();
        printed.add(&(exchange.recv().await, &exchange, &connection, &settings));
        printed.add(&open().keep_websocket(PATH, options(), |_, _| {}).await);
        printed.add(&open().tunnel(Request::connect("ann:hunter2@other:80").body(()).unwrap()).await);
        printed.add(&jar);
    }
    printed.add(&log.text());
    printed.check(&["GET /chat?token=***", r#""set-cookie": "***""#, "ReconnectingWebSocket", "Tunnel"]);
}
