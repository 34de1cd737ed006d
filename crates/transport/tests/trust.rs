//! How the server determines a client's address: from the socket, a PROXY header or a header field; and its limits per
//! address. `cargo xtask spec` finds the tests for `conformance/protocols/rows` by names such as `ws_l12_…`.

use std::io::{ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use axum::routing::any;
use wingbeat_testkit::frame::{TEXT, masked};
use wingbeat_testkit::{Folder, Identity, PATIENCE, Peer, block_on, dial, eventually, upgrade};
use wingbeat_transport::listen::{ForwardedFields, Listener, Network, TlsConfig};
use wingbeat_transport::mount::Request;
use wingbeat_transport::options::CheckOrigin;
use wingbeat_transport::{Cause, Config, Context, Handler, Message, Server, WebSocketUpgrade};
use wingbeat_websocket::CloseCode;

use crate::support::clock::PRECISION;
use crate::support::wire::{open, tls_config, unix};
use crate::support::{self, TestServer, config, options};

const ANY_PORT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

fn network(text: &str) -> Network {
    text.parse().expect(text)
}

/// The client's address, scheme and host, as a mount gets them with a request.
#[derive(Debug, PartialEq, Eq)]
struct Seen {
    address: Option<String>,
    scheme: String,
    host: String,
}

struct Quiet;

impl Handler for Quiet {
    fn handle_message(&mut self, _: Message<'_>, cx: &mut Context<'_>) {
        let address = cx.peer_addr().map(|address| address.to_string());
        let _ = cx.send(Message::Text(&format!("{address:?}")));
    }
}

fn server(config: Config) -> (TestServer, Receiver<Seen>) {
    let (seen, all_seen) = channel();
    let open = move |request: &Request| {
        let _ = seen.send(Seen {
            address: request.peer_addr.map(|address| address.to_string()),
            scheme: request.scheme.to_string(),
            host: request.header("host").unwrap_or_default().to_owned(),
        });
        Ok(Quiet)
    };
    let options = options().with_check_origin(CheckOrigin::SameOrigin);
    (TestServer::start(Server::new(config).handler("/", options, open)), all_seen)
}

#[track_caller]
fn expect(seen: &Receiver<Seen>, address: Option<&str>, scheme: &str, host: &str) {
    let expected = Seen { address: address.map(str::to_owned), scheme: scheme.into(), host: host.into() };
    assert_eq!(seen.recv_timeout(PATIENCE).expect("the mount is asked"), expected);
}

/// Connects, and sends `preamble` first.
fn proxied(addr: SocketAddr, preamble: &[u8]) -> std::net::TcpStream {
    let mut stream = dial(addr);
    stream.write_all(preamble).expect("space");
    stream
}

fn v2(client: [u8; 4], port: u16) -> Vec<u8> {
    let [high, low] = port.to_be_bytes();
    let mut header = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x0f".to_vec();
    header.extend(client);
    header.extend([127, 0, 0, 1, high, low, 0x01, 0xBB]);
    // A type-length-value entry, which the server must skip.
    header.extend([0x04, 0, 0]);
    header
}

#[test]
fn a_proxy_header_names_the_client() {
    let identity = Identity::localhost();
    let plain = Listener::tcp(ANY_PORT).with_proxy_protocol(Network::loopback());
    let config = config().with_listener(plain.clone()).with_listener(plain.with_tls(tls_config(&identity)));
    let (server, seen) = server(config);
    let [plain, encrypted] = *server.local_addrs() else { panic!("two addresses") };
    let line = b"PROXY TCP6 2001:db8::7 ::1 5555 80\r\n";
    let mut peer = open(proxied(plain, line), "/", "");
    expect(&seen, Some("[2001:db8::7]:5555"), "http", "127.0.0.1:80");
    peer.send_text("who am I?");
    assert_eq!(peer.recv_text(), "Some(\"[2001:db8::7]:5555\")", "the handler sees it, too");
    open(proxied(plain, &v2([192, 0, 2, 7], 99)), "/", "");
    expect(&seen, Some("192.0.2.7:99"), "http", "127.0.0.1:80");
    open(identity.encrypt(proxied(encrypted, &v2([192, 0, 2, 8], 98))), "/", "");
    expect(&seen, Some("192.0.2.8:98"), "https", "127.0.0.1:80");
    // A health check (LOCAL) keeps the proxy's own address.
    let stream = proxied(plain, b"\r\n\r\n\0\r\nQUIT\n\x20\x00\x00\x00");
    let own = stream.local_addr().expect("connected").to_string();
    open(stream, "/", "");
    expect(&seen, Some(&own), "http", "127.0.0.1:80");
    // Send the header and the request byte by byte.
    let mut stream = dial(plain);
    let request = upgrade("/", plain, "");
    for byte in [&v2([192, 0, 2, 9], 97)[..], request.as_bytes()].concat() {
        stream.write_all(&[byte]).expect("space");
    }
    assert_eq!(Peer::over(stream).response().status, 101);
    expect(&seen, Some("192.0.2.9:97"), "http", &plain.to_string());
}

#[test]
fn ws_sec_proxy_whoever_is_no_trusted_proxy_is_refused() {
    let strict = Listener::tcp(ANY_PORT).with_proxy_protocol([network("10.0.0.0/8")]);
    let open_to_us = Listener::tcp(ANY_PORT).with_proxy_protocol(Network::loopback());
    let config = config().with_handshake_timeout(Duration::from_millis(300));
    let (server, seen) = server(config.with_listener(strict).with_listener(open_to_us));
    let [strict, open_to_us] = *server.local_addrs() else { panic!("two addresses") };
    let is_cut = |addr, preamble: &[u8]| {
        let mut stream = dial(addr);
        let _ = stream.write_all(preamble);
        let _ = stream.write_all(upgrade("/", addr, "").as_bytes());
        // The connection ends or is reset, and the client gets no byte.
        matches!(stream.read(&mut [0; 9]), Ok(0) | Err(_))
    };
    assert!(is_cut(strict, b"PROXY TCP4 192.0.2.7 127.0.0.1 5555 443\r\n"));
    assert!(is_cut(open_to_us, b""), "a request without a header");
    assert!(is_cut(open_to_us, b"PROXY TCP4 192.0.2.7 127.0.0.1 5555 443 or so\r\n"));
    // A connection with an incomplete header is closed after the handshake timeout.
    let mut stream = proxied(open_to_us, b"PROXY TCP4 192.0.2.7");
    server.clock().advance_until_input(&Peer::over(stream.try_clone().expect("a second handle")));
    assert!(matches!(stream.read(&mut [0; 9]), Ok(0) | Err(_)));
    assert!(seen.try_recv().is_err(), "nobody got through");
    eventually("their seats are free", || server.connections() == 0);
}

#[test]
fn ws_sec_forwarded_header_fields_count_from_trusted_proxies_only() {
    let folder = Folder::new("forwarded");
    let path = folder.join("a.sock");
    let config = config()
        .with_listener(Listener::tcp(ANY_PORT).with_trusted_proxies(Network::loopback()))
        .with_listener(Listener::tcp(ANY_PORT).with_trusted_proxies([network("10.0.0.0/8")]))
        .with_listener(
            Listener::tcp(ANY_PORT)
                .with_trusted_proxies(Network::loopback())
                .with_forwarded_fields(ForwardedFields::Rfc7239),
        )
        .with_listener(
            Listener::tcp(ANY_PORT)
                .with_proxy_protocol(Network::loopback())
                .with_trusted_proxies([network("192.0.2.0/24")]),
        );
    let config = if cfg!(unix) { config.with_listener(Listener::unix(&path).with_trusted_proxies([])) } else { config };
    let (server, seen) = server(config);
    let addrs = server.local_addrs().to_vec();
    let fields = "X-Forwarded-For: 10.66.66.66, 198.51.100.7\r\nX-Forwarded-Proto: https\r\n\
                  X-Forwarded-Host: chat.example.com\r\nOrigin: https://chat.example.com\r\n";
    open(dial(addrs[0]), "/", fields);
    expect(&seen, Some("198.51.100.7:0"), "https", "chat.example.com");
    if cfg!(unix) {
        open(unix(&path), "/", fields);
        expect(&seen, Some("198.51.100.7:0"), "https", "chat.example.com");
    }
    open(dial(addrs[2]), "/", "Forwarded: for=198.51.100.8;proto=https;host=a.b\r\nOrigin: https://a.b\r\n");
    expect(&seen, Some("198.51.100.8:0"), "https", "a.b");
    // The address from the PROXY header must be a trusted proxy, otherwise the header fields are ignored.
    open(proxied(addrs[3], &v2([192, 0, 2, 1], 1)), "/", fields);
    expect(&seen, Some("198.51.100.7:0"), "https", "chat.example.com");
    for (addr, preamble) in [(addrs[1], vec![]), (addrs[3], v2([203, 0, 113, 1], 1))] {
        let mut peer = Peer::over(proxied(addr, &preamble));
        // The server ignores the fields, so the origin does not match the real host.
        let response = peer.ask(&upgrade("/", addr, fields));
        assert_eq!(response.status, 403, "{response:?}");
    }
    let stream = dial(addrs[1]);
    let own = stream.local_addr().expect("connected").to_string();
    open(stream, "/", "X-Forwarded-For: 127.0.0.1\r\nForwarded: for=127.0.0.1\r\nX-Forwarded-Proto: https\r\n");
    expect(&seen, Some(&own), "http", "127.0.0.1:80");
}

/// The `client` field of the response to a request over HTTP/2.
fn ask_over_http2(addr: SocketAddr, forwarded_for: &str) -> String {
    block_on(async {
        let stream = tokio::net::TcpStream::connect(addr).await.expect("someone listens");
        let (mut client, connection) = h2::client::handshake(stream).await.expect("HTTP/2");
        tokio::spawn(connection);
        let request = http::Request::get("http://localhost/").header("x-forwarded-for", forwarded_for).body(());
        let response = client.send_request(request.unwrap(), true).unwrap().0.await.expect("a response");
        response.headers()["client"].to_str().unwrap().to_owned()
    })
}

#[test]
fn axum_routes_get_the_same_address_as_mounts() {
    let config = config()
        .with_listener(Listener::tcp(ANY_PORT))
        .with_listener(Listener::tcp(ANY_PORT).with_trusted_proxies(Network::loopback()))
        .with_listener(Listener::tcp(ANY_PORT).with_trusted_proxies([network("10.0.0.0/8")]))
        .with_listener(Listener::tcp(ANY_PORT).with_proxy_protocol(Network::loopback()));
    let field = |ConnectInfo(client): ConnectInfo<SocketAddr>| [("client", client.to_string())];
    let socket = async move |info, upgrade: WebSocketUpgrade| (field(info), upgrade.on_upgrade(async |_| {}));
    let app: Router = Router::new().route("/", any(async move |info| field(info))).route("/ws", any(socket));
    let server = TestServer::of(Server::new(config).start(app).expect("it starts"));
    let addrs = server.local_addrs().to_vec();

    let fields = "X-Forwarded-For: 10.66.66.66, 198.51.100.7\r\n";
    for (addr, preamble, reported) in [
        (addrs[0], vec![], None),
        (addrs[1], vec![], Some("198.51.100.7:0")),
        (addrs[2], vec![], None),
        (addrs[3], v2([192, 0, 2, 1], 5555), Some("192.0.2.1:5555")),
    ] {
        for (request, status) in
            [(format!("GET / HTTP/1.1\r\nHost: h\r\n{fields}\r\n"), 200), (upgrade("/ws", addr, fields), 101)]
        {
            let stream = proxied(addr, &preamble);
            let own = stream.local_addr().expect("connected").to_string();
            let response = Peer::over(stream).ask(&request);
            assert_eq!((response.status, response.all("client")), (status, vec![reported.unwrap_or(&own)]));
        }
    }
    assert!(ask_over_http2(addrs[0], "198.51.100.7").starts_with("127.0.0.1:"));
    assert_eq!(ask_over_http2(addrs[1], "198.51.100.7"), "198.51.100.7:0");
}

#[test]
fn ws_l12_an_address_has_so_many_connections_and_no_more() {
    let identity = Identity::localhost();
    let config = config()
        .with_max_connections_per_address(Some(3))
        .with_listener(Listener::tcp(ANY_PORT))
        .with_listener(Listener::tcp(ANY_PORT).with_tls(tls_config(&identity)))
        .with_listener(Listener::tcp(ANY_PORT).with_proxy_protocol(Network::loopback()))
        .with_listener(Listener::tcp(ANY_PORT).with_trusted_proxies(Network::loopback()));
    let (server, _seen) = server(config);
    let addrs = server.local_addrs().to_vec();
    let mut peers: Vec<_> = (0..3).map(|_| open(dial(addrs[0]), "/", "")).collect();
    let mut refused = Peer::over(dial(addrs[0]));
    assert_eq!(refused.response().status, 429, "without being asked");
    let mut stream = identity.encrypt(dial(addrs[1]));
    let begun =
        stream.write_all(b"GET / HTTP/1.1\r\n").and_then(|()| stream.flush()).and_then(|()| stream.read(&mut [0; 1]));
    assert!(begun.is_err(), "before the handshake: {begun:?}");
    // The PROXY header has different client addresses, although all connections come from this machine.
    for client in [[192, 0, 2, 1], [192, 0, 2, 2]] {
        let mut same: Vec<_> = (0..3).map(|port| open(proxied(addrs[2], &v2(client, port)), "/", "")).collect();
        let mut refused = Peer::over(proxied(addrs[2], &v2(client, 9)));
        assert_eq!(refused.response().status, 429);
        same[0].close(1000, "");
        same[0].expect_close(1000);
        same[0].expect_fin();
        drop(same);
    }
    for client in ["192.0.2.4", "192.0.2.5"] {
        let field = format!("X-Forwarded-For: {client}\r\n");
        let same: Vec<_> = (0..3).map(|_| open(dial(addrs[3]), "/", &field)).collect();
        let response = Peer::over(dial(addrs[3])).ask(&upgrade("/", addrs[3], &field));
        assert_eq!((response.status, response.body.as_str()), (429, "too many connections from this address"));
        drop(same);
    }
    // A closed connection no longer counts.
    let mut leaving = peers.pop().expect("a peer");
    leaving.close(1000, "");
    leaving.expect_close(1000);
    leaving.expect_fin();
    drop(leaving);
    eventually("there is space again", || {
        let mut peer = Peer::over(dial(addrs[0]));
        peer.ask(&upgrade("/", addrs[0], "")).status == 101
    });
}

#[test]
fn certificates_are_replaced_at_run_time() {
    let folder = Folder::new("reload");
    let (first, second) = (Identity::localhost(), Identity::localhost());
    let [chain, key] = first.save(&folder);
    let tls = TlsConfig::from_pem_files(&chain, &key).expect("a pair");
    let (server, _seen) = server(config().with_listener(Listener::tcp(ANY_PORT).with_tls(tls.clone())));
    let addr = server.addr();
    let is_trusted = |identity: &Identity| {
        let mut stream = identity.encrypt(dial(addr));
        let hello = stream.write_all(b"GET / HTTP/1.1\r\n").and_then(|()| stream.flush());
        hello.is_ok()
    };
    let mut old = open(first.encrypt(dial(addr)), "/", "");
    std::fs::write(&chain, "not a certificate").expect("a file");
    let error = server.reload_tls().expect_err("a broken file").to_string();
    assert_eq!(error, format!("{}: there is no certificate in it", chain.display()));
    assert!(is_trusted(&first) && !is_trusted(&second), "what worked goes on working");
    second.save(&folder);
    server.reload_tls().expect("a pair");
    assert!(is_trusted(&second) && !is_trusted(&first));
    old.send_text("old ones live on");
    assert!(old.recv_text().starts_with("Some("));
    tls.replace((*first.server_config()).clone());
    assert!(is_trusted(&first));
}

#[test]
fn alpn_offers_what_the_listener_speaks() {
    let identity = Identity::localhost();
    let tls = Listener::tcp(ANY_PORT).with_tls(tls_config(&identity));
    let config = config().with_listener(tls.clone()).with_listener(tls.with_http2(false));
    let (server, _seen) = server(config);
    let [both, old] = *server.local_addrs() else { panic!("two addresses") };
    for (addr, offered, chosen) in [
        (both, &["h2", "http/1.1"][..], Some("h2")),
        (both, &["http/1.1"], Some("http/1.1")),
        (both, &[], None),
        (old, &["h2", "http/1.1"], Some("http/1.1")),
    ] {
        let mut stream = identity.encrypt_offering(dial(addr), offered);
        stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").expect("space");
        stream.flush().expect("space");
        let mut answer = [0; 9];
        stream.read_exact(&mut answer).expect("an answer");
        let protocol = stream.conn.alpn_protocol().map(|name| String::from_utf8_lossy(name).into_owned());
        assert_eq!(protocol.as_deref(), chosen, "{offered:?}");
        let is_settings = answer[3] == 4;
        assert_eq!(is_settings, addr == both, "{}", answer.escape_ascii());
    }
    let mut stream = identity.encrypt_offering(dial(both), &["spdy/3"]);
    assert!(stream.write_all(b"x").and_then(|()| stream.flush()).is_err(), "nothing in common");
}

#[test]
fn ws_sec5_a_slow_handshake_of_tls_is_cut_at_the_deadline() {
    let identity = Identity::localhost();
    let config = config().with_handshake_timeout(Duration::from_millis(300));
    let (server, seen) = server(config.with_listener(Listener::tcp(ANY_PORT).with_tls(tls_config(&identity))));
    let clock = server.clock();
    // Clients that send nothing, an incomplete TLS record, a TLS handshake without a request, and half a request head.
    let silent = dial(server.addr());
    let mut half = dial(server.addr());
    half.write_all(&[22, 3, 1, 2, 0, 1, 0, 1, 0xFC]).expect("space");
    let mut idle = identity.encrypt(dial(server.addr()));
    idle.conn.complete_io(&mut idle.sock).expect("a handshake");
    let mut slow = identity.encrypt(dial(server.addr()));
    slow.write_all(b"GET / HTTP/1.1\r\nHost: ").and_then(|()| slow.flush()).expect("space");
    clock.advance(Duration::from_millis(300) + PRECISION);
    let is_over = |mut stream: std::net::TcpStream| matches!(stream.read(&mut [0; 9]), Ok(0) | Err(_));
    assert!(is_over(silent) && is_over(half));
    assert!(matches!(idle.read(&mut [0; 9]), Ok(0) | Err(_)));
    let mut answer = [0; 12];
    slow.read_exact(&mut answer).expect("an answer");
    assert_eq!(&answer, b"HTTP/1.1 408");
    assert!(seen.try_recv().is_err());
    drop((idle, slow));
    eventually("their seats are free", || server.connections() == 0);
}

#[test]
fn ws_sec_tls_a_truncated_end_is_a_loss_and_half_a_request_is_none() {
    let identity = Identity::localhost();
    let (handler, events) = support::probe(support::echo);
    let config = config().with_listener(Listener::tcp(ANY_PORT).with_tls(tls_config(&identity)));
    let server = TestServer::start(Server::new(config).handler("/", options(), handler));
    let raw = dial(server.addr());
    let cut = raw.try_clone().expect("a second handle");
    let mut peer = open(identity.encrypt(raw), "/", "");
    events.opened();
    // Half a message, and then a FIN without a close_notify.
    peer.write(&masked(TEXT, b"transfer 100 to"));
    cut.shutdown(std::net::Shutdown::Write).expect("connected");
    let closed = events.until_closed();
    assert_eq!((closed.code, closed.cause), (CloseCode::ABNORMAL, Cause::Io(ErrorKind::UnexpectedEof)));
    // An incomplete request head opens no connection.
    let raw = dial(server.addr());
    let cut = raw.try_clone().expect("a second handle");
    let mut stream = identity.encrypt(raw);
    let request = upgrade("/", server.addr(), "");
    stream.write_all(&request.as_bytes()[..request.len() - 1]).and_then(|()| stream.flush()).expect("space");
    cut.shutdown(std::net::Shutdown::Write).expect("connected");
    assert!(stream.read(&mut [0; 9]).is_err(), "no answer, no close_notify");
    assert!(events.rest().is_empty());
}

/// A client behind a proxy may have sent much data before the worker reads for the first time.
#[test]
fn much_behind_a_proxy_header_is_taken_in_turn() {
    let identity = Identity::localhost();
    let listener = Listener::tcp(ANY_PORT).with_proxy_protocol(Network::loopback()).with_tls(tls_config(&identity));
    let (server, _seen) = server(config().with_listener(listener));
    let [addr] = *server.local_addrs() else { panic!("one address") };
    let (hold, held) = channel::<()>();
    let workers = server.workers();
    let worker = workers.ids().next().expect("one");
    workers.run(worker, move |_| held.recv().expect("it is told")).expect("a worker");
    let mut stream = proxied(addr, &[&v2([192, 0, 2, 7], 99)[..], &[0x16; 120_000]].concat());
    hold.send(()).expect("the worker waits");
    assert!(matches!(stream.read(&mut [0; 9]), Ok(_) | Err(_)), "an alert or an end");
    open(identity.encrypt(proxied(addr, &v2([192, 0, 2, 8], 98))), "/", "");
}

/// When a client is refused, its proxy can still use the same connection for the next client.
#[test]
fn a_proxys_connection_outlives_a_client_that_was_refused() {
    let listener = Listener::tcp(ANY_PORT).with_trusted_proxies(Network::loopback());
    let (server, _seen) = server(config().with_listener(listener).with_max_connections_per_address(Some(1)));
    let [addr] = *server.local_addrs() else { panic!("one address") };
    let client = |address: &str| upgrade("/", addr, &format!("X-Forwarded-For: {address}\r\n"));
    let mut first = Peer::over(dial(addr));
    assert_eq!(first.ask(&client("192.0.2.1")).status, 101);
    let mut kept = Peer::over(dial(addr));
    assert_eq!(kept.ask("GET /nowhere HTTP/1.1\r\nHost: h\r\n\r\n").status, 404);
    assert_eq!(kept.ask(&client("192.0.2.1")).status, 429);
    // The 429 has no `Connection: close`, so the server must keep the connection open.
    assert_eq!(server.connections(), 2, "it is still counted");
    assert_eq!(kept.ask(&client("192.0.2.2")).status, 101, "there is space for another");
}

/// If a long PROXY header arrives in two parts, the server must still read the whole request after it.
#[test]
fn a_proxy_header_in_two_parts() {
    let listener = Listener::tcp(ANY_PORT).with_proxy_protocol(Network::loopback());
    let (server, _seen) = server(config().with_listener(listener));
    let [addr] = *server.local_addrs() else { panic!("one address") };
    let mut header = b"\r\n\r\n\0\r\nQUIT\n\x21\x11".to_vec();
    header.extend((12_u16 + 1000).to_be_bytes());
    header.extend([192, 0, 2, 7, 127, 0, 0, 1, 1, 1, 1, 1]);
    header.extend(vec![0; 1000]);
    let mut stream = proxied(addr, &header[..900]);
    server.clock().advance_until("it is read by itself", || server.stats().bytes_received == 900);
    stream.write_all(&[&header[900..], upgrade("/", addr, "").as_bytes()].concat()).expect("space");
    assert_eq!(Peer::over(stream).response().status, 101);
}
