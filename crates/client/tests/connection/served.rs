//! `Connection` against the Wingbeat server: TLS, ALPN, and several WebSockets on one connection. A test named
//! `cl_gn15_…` covers row GN15 of `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::assert_matches;

use wingbeat_client::connection::{Connection, ConnectionOptions, ConnectionStatus, Event, Protocol, Retry, State};
use wingbeat_client::{
    ClientOptions, CloseCode, Compression, ConnectError, DeflateConfig, Message, OwnedMessage, Step, TlsOptions,
    WebSocketOptions,
};
use wingbeat_testkit::Identity;
use wingbeat_transport::listen::{Listener, TlsConfig};
use wingbeat_transport::options::CheckOrigin;
use wingbeat_transport::service::Http2Config;
use wingbeat_transport::{Config, Context, Handler, Running, Server, SocketOptions, not_found};

/// Echoes all messages.
struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: wingbeat_transport::Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

/// Starts a server with an echo at `/ws`. Returns its URL and TLS options that trust it.
fn serve(http2: Http2Config) -> (Running, String, TlsOptions) {
    let Identity { certificate, key } = Identity::localhost();
    let tls = TlsConfig::from_pem(certificate.as_bytes(), key.as_bytes()).unwrap();
    let listener = Listener::tcp(([127, 0, 0, 1], 0).into()).with_tls(tls);
    let config = Config::default().with_listener(listener).with_threads(1).with_http2(http2);
    let options = SocketOptions::default().with_check_origin(CheckOrigin::Any).with_deflate(DeflateConfig::DEFAULT);
    let running = Server::new(config).handler("/ws", options, |_| Ok(Echo)).start(not_found()).unwrap();
    let url = format!("https://localhost:{}", running.local_addr().port());
    (running, url, TlsOptions::system().with_authorities_pem(certificate.as_bytes()).unwrap())
}

fn options(running: &Running, tls: TlsOptions) -> ConnectionOptions {
    // `localhost` could resolve to an address at which the server does not listen.
    let dial = wingbeat_client::DialOptions::default().with_tls(tls).with_addresses([running.local_addr()]);
    ConnectionOptions::default().with_dial(dial).with_retry(Retry::never())
}

#[tokio::test]
async fn cl_gn15_gn32_gn37_websockets_and_requests_share_a_connection() {
    let (running, url, tls) = serve(Http2Config::default());
    let (connection, mut events) = Connection::open(&url, options(&running, tls)).unwrap();
    let mut options = WebSocketOptions::default();
    options.request = ClientOptions::default().with_deflate(DeflateConfig::DEFAULT);
    let mut first = connection.websocket("/ws", &options).await.unwrap();
    let mut second = connection.websocket("/ws", &options).await.unwrap();
    assert!(matches!(events.recv().await, Some(Event::Up(Protocol::Http2))));
    assert!(first.deflate().is_some());
    assert_eq!(connection.info().takes_websockets, Some(true));
    // This message exceeds the HTTP/2 window in both directions.
    let large = "large ".repeat(100_000);
    second.feed_with(Message::Text(&large), Compression::Never).unwrap();
    first.send(Message::Text("small")).await.unwrap();
    assert_eq!(connection.get("/elsewhere").await.unwrap().status(), 404);
    assert_eq!(first.recv().await, Some(OwnedMessage::Text("small".to_owned())));
    assert_eq!(second.recv().await, Some(OwnedMessage::Text(large)));
    assert_matches!(connection.info(), ConnectionStatus { state: State::Up, streams: 2, .. });
    first.close(CloseCode::NORMAL, "");
    assert_eq!(first.closed().await.code, CloseCode::NORMAL);
    // Closing the connection also closes the other WebSocket.
    let ((), ended) = tokio::join!(connection.close(), second.recv());
    assert_eq!((ended, second.outcome().unwrap().code), (None, CloseCode::GOING_AWAY));
    running.shutdown(CloseCode::GOING_AWAY, "", std::time::Duration::ZERO).await;
}

#[tokio::test]
async fn cl_gn15_a_server_without_http2_is_used_over_http1() {
    let (running, url, tls) = serve(Http2Config::default().with_enabled(false));
    let (connection, mut events) = Connection::open(&url, options(&running, tls)).unwrap();
    assert_eq!(connection.get("/elsewhere").await.unwrap().status(), 404);
    assert!(matches!(events.recv().await, Some(Event::Up(Protocol::Http1))));
    let mut socket = connection.websocket("/ws", &WebSocketOptions::default()).await.unwrap();
    socket.send(Message::Text("hi")).await.unwrap();
    assert_eq!(socket.recv().await, Some(OwnedMessage::Text("hi".to_owned())));
    running.shutdown(CloseCode::GOING_AWAY, "", std::time::Duration::ZERO).await;
}

#[tokio::test]
async fn cl_gn18_untrusted_certificates_are_refused() {
    let (running, url, _) = serve(Http2Config::default());
    let (_, _, tls) = serve(Http2Config::default());
    let (connection, _events) = Connection::open(&url, options(&running, tls.clone())).unwrap();
    let error = connection.closed().await.expect("a reason");
    assert!(matches!(*error, ConnectError::Io { step: Step::Tls, .. }), "{error}");
    assert!(error.to_string().contains("certificate"), "{error}");
    // A trusted certificate for another name is rejected, too.
    let (running, _, tls) = serve(Http2Config::default());
    let (connection, _events) = Connection::open("https://elsewhere", options(&running, tls)).unwrap();
    let error = connection.closed().await.expect("a reason");
    assert!(error.to_string().contains("not valid for name"), "{error}");
}
