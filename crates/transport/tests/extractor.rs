//! The extractor `WebSocketUpgrade` follows the rules of the mounts, whether Wingbeat or axum listens.

use std::net::SocketAddr;
use std::sync::{Arc, mpsc};

use axum::Router;
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use wingbeat_testkit::{Background, PATIENCE, Peer, block_on, eventually, upgrade};
use wingbeat_transport::listen::{Listener, Network};
use wingbeat_transport::mount::StatusCode;
use wingbeat_transport::observer::{Exchange, Observer};
use wingbeat_transport::options::{CheckOrigin, Limits};
use wingbeat_transport::service::WebSocketUpgradeRejection;
use wingbeat_transport::{Config, Drain, Message, Server, WebSocket, WebSocketUpgrade};

use crate::mounted::{axum_server, over_http2};
use crate::support::{TestServer, config, options};

const FOREIGN: &str = "Origin: http://elsewhere\r\n";

async fn echo(mut socket: WebSocket) {
    if let Some(subprotocol) = socket.subprotocol() {
        let _ = socket.send(Message::Text(subprotocol)).await;
    }
    while let Some(message) = socket.recv().await {
        let _ = socket.send(message.as_message()).await;
    }
}

fn application() -> Router {
    let plain = any(async |upgrade: WebSocketUpgrade| upgrade.on_upgrade(echo));
    let special = async |upgrade: WebSocketUpgrade| {
        let options = options().with_check_origin(CheckOrigin::Any);
        let options = options.with_limits(Limits::DEFAULT.with_max_message_bytes(4));
        upgrade.with_options(options).protocols(["v3", "v2", "v1"]).on_upgrade(echo)
    };
    let either = async |upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>| match upgrade {
        Ok(upgrade) => upgrade.on_upgrade(echo),
        Err(rejection) => format!("a page instead of {}", rejection.status().as_u16()).into_response(),
    };
    let set_cookie = map_response(async |response: Response| ([("set-cookie", "seen=1")], response));
    let overrule = map_response(async |response: Response| (StatusCode::UNAUTHORIZED, response));
    Router::new()
        .route("/ws", plain.clone())
        .route("/special", any(special))
        .route("/either", any(either))
        .route("/overruled", plain.clone().layer(overrule))
        .nest("/nested", Router::new().route("/{group}/{token}", plain).layer(set_cookie))
}

/// Reports each handshake as a line.
struct Handshakes(mpsc::Sender<String>);

impl Observer for Handshakes {
    fn handle_open(&self, exchange: &Exchange<'_>) {
        let _ = self.0.send(format!("opened {}", exchange.request.expect("a request").target));
    }

    fn handle_refusal(&self, exchange: &Exchange<'_>) {
        let _ = self.0.send(format!("{}: {}", exchange.status.as_u16(), exchange.body.escape_ascii()));
    }
}

struct Site {
    addr: SocketAddr,
    server: TestServer,
    handshakes: mpsc::Receiver<String>,
    _axum: Option<Background>,
}

impl Site {
    fn of_wingbeat(config: Config) -> Self {
        let (sender, handshakes) = mpsc::channel();
        let server = Server::new(config).with_observer(Arc::new(Handshakes(sender)));
        let server = TestServer::of(server.start(application()).expect("a loopback port"));
        Self { addr: server.addr(), server, handshakes, _axum: None }
    }

    fn of_axum(config: Config) -> Self {
        let (sender, handshakes) = mpsc::channel();
        let server = Server::new(config).with_observer(Arc::new(Handshakes(sender)));
        let (mounted, running) = server.into_service().expect("workers");
        let app = mounted.attach(application()).into_make_service_with_connect_info::<SocketAddr>();
        let (addr, axum) =
            Background::listen(|listener| async { axum::serve(listener, app).await.expect("it serves") });
        Self { addr, server: TestServer::of(running), handshakes, _axum: Some(axum) }
    }

    fn both() -> [Self; 2] {
        [Self::of_wingbeat(config()), Self::of_axum(config())]
    }

    #[track_caller]
    fn ask(&self, path: &str, fields: &str, status: u16) -> Peer {
        let mut peer = Peer::connect(self.addr);
        assert_eq!(peer.ask(&upgrade(path, self.addr, fields)).status, status);
        peer
    }

    fn observed(&self) -> String {
        self.handshakes.recv_timeout(PATIENCE).expect("a handshake")
    }
}

#[test]
fn a_nested_route_opens_behind_its_layer_and_its_secret_is_masked() {
    for site in Site::both() {
        for path in ["/nested/7/secret", "/nested/7/secret%3D"] {
            let mut peer = Peer::connect(site.addr);
            assert_eq!(peer.ask(&upgrade(path, site.addr, "")).all("set-cookie"), ["seen=1"]);
            peer.send_text("hello");
            assert_eq!(peer.recv_text(), "hello");
            assert_eq!(site.observed(), "opened /7/***");
        }
    }
}

#[test]
fn a_websocket_opens_over_http2() {
    for site in Site::both() {
        assert_eq!(block_on(over_http2(site.addr, "hello")), "hello");
    }
}

#[test]
fn a_foreign_origin_is_refused_and_reported() {
    for site in Site::both() {
        site.ask("/ws", FOREIGN, 403);
        assert_eq!(site.observed(), "403: this origin may not connect");
        site.ask("/ws", &format!("Origin: http://{}\r\n", site.addr), 101);
        assert_eq!(site.observed(), "opened /ws");
    }
}

#[test]
fn options_and_subprotocols_apply() {
    for site in Site::both() {
        let mut peer = site.ask("/special", &format!("{FOREIGN}Sec-WebSocket-Protocol: v1, v2\r\n"), 101);
        assert_eq!(peer.recv_text(), "v2");
        peer.send_text("too long");
        peer.expect_close(1009);
    }
}

#[test]
fn a_handler_may_answer_other_requests_with_a_page() {
    for site in Site::both() {
        let mut peer = Peer::connect(site.addr);
        assert_eq!(peer.ask("GET /ws HTTP/1.1\r\nHost: h\r\n\r\n").status, 426);
        assert_eq!(peer.ask("GET /either HTTP/1.1\r\nHost: h\r\n\r\n").body, "a page instead of 426");
        assert_eq!(peer.ask("GET /either HTTP/1.1\r\nHost: h\r\nUpgrade: h2c\r\n\r\n").status, 200);
        assert_eq!(peer.ask(&upgrade("/either", site.addr, "")).status, 101);
        assert_eq!(site.observed(), "opened /either", "a page is not a refusal");
    }
}

#[test]
fn nothing_opens_if_a_layer_replaces_the_response() {
    for site in Site::both() {
        site.ask("/overruled", "Connection: close\r\n", 401).expect_fin();
        let mut peer = site.ask("/overruled", "", 401);
        assert_eq!(peer.ask(&upgrade("/ws", site.addr, "")).status, 101, "the connection has kept its permit");
        assert_eq!([site.observed(), site.observed(), site.observed()], ["401: ", "401: ", "opened /ws"]);
    }
}

#[test]
fn a_full_server_refuses_until_a_connection_ends() {
    for start in [Site::of_wingbeat, Site::of_axum] {
        let site = start(config().with_max_connections(1));
        let first = site.ask("/ws", "", 101);
        site.ask("/ws", "", 503);
        drop(first);
        eventually("the connection has ended", || site.server.connections() == 0);
        site.ask("/ws", "", 101);
    }
}

#[test]
fn the_limit_per_address_counts_the_clients_of_a_trusted_proxy() {
    let listener = Listener::tcp(SocketAddr::from(([127, 0, 0, 1], 0))).with_trusted_proxies(Network::loopback());
    let site = Site::of_wingbeat(config().with_listener(listener).with_max_connections_per_address(Some(1)));
    let _first = site.ask("/ws", "X-Forwarded-For: 203.0.113.1\r\n", 101);
    assert_eq!(site.observed(), "opened /ws");
    site.ask("/ws", "X-Forwarded-For: 203.0.113.1\r\n", 429);
    assert_eq!(site.observed(), "429: too many connections from this address");
    site.ask("/ws", "X-Forwarded-For: 203.0.113.2\r\n", 101);
}

#[test]
fn the_limit_per_address_counts_the_peers_of_axum() {
    let config = config().with_max_connections_per_address(Some(1)).with_private_addresses_exempt(false);
    let site = Site::of_axum(config);
    let _first = site.ask("/ws", "", 101);
    site.ask("/ws", "", 429);
}

#[test]
fn a_drain_closes_the_websockets_and_no_other_opens() {
    let [_, of_axum] = Site::both().map(|mut site| {
        let mut peer = site.ask("/ws", "", 101);
        assert_eq!(site.observed(), "opened /ws");
        let clock = site.server.clock();
        clock.finish(site.server.drain(Drain::default()));
        assert_eq!(peer.frame().1[..2], 1012_u16.to_be_bytes());
        site
    });
    of_axum.ask("/ws", "", 503);
    assert_eq!(of_axum.observed(), "503: the server is going down");
}

#[test]
fn without_the_setup_the_error_names_the_missing_line() {
    let (addr, _axum) = axum_server(application());
    let response = Peer::connect(addr).ask(&upgrade("/ws", addr, ""));
    assert_eq!(response.status, 500);
    assert!(response.body.contains("`let (app, running) = endpoint.attach(app)?;`"), "{}", response.body);
}

#[test]
fn a_callback_that_owns_the_extensions_is_dropped_when_the_client_leaves() {
    let (sender, callbacks) = mpsc::channel();
    let hang = move |upgrade: WebSocketUpgrade, extensions: http::Extensions| async move {
        let (alive, dropped) = mpsc::channel::<()>();
        let _response = upgrade.on_upgrade(async move |_| drop((alive, extensions)));
        sender.send(dropped).expect("the test waits");
        std::future::pending::<()>().await;
    };
    let server = TestServer::of(Server::new(config()).start(Router::new().route("/", any(hang))).expect("a port"));
    let mut peer = server.connect();
    peer.write(upgrade("/", server.addr(), "").as_bytes());
    let dropped = callbacks.recv_timeout(PATIENCE).expect("the handler runs");
    peer.reset();
    assert_eq!(dropped.recv_timeout(PATIENCE), Err(mpsc::RecvTimeoutError::Disconnected));
}
