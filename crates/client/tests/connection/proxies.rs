//! `Connection` through HTTP and SOCKS proxies, with and without TLS. A test named `cl_gn47_…` covers row GN47 of
//! `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use http::Request;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio_rustls::TlsAcceptor;
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols, Retry, State};
use wingbeat_client::{ConnectError, DialOptions, OwnedMessage, Proxy, ProxyRefusal, TlsOptions, WebSocketOptions};
use wingbeat_testkit::Identity;

use super::dials::{Dials, answer, dials, status};
use crate::support::{Peer, read_request};

fn open(url: &str, tls: TlsOptions, proxies: &[&str]) -> (Connection, Dials) {
    let (dial, dials) = dials();
    let proxies = proxies.iter().map(|proxy| Proxy::parse(proxy).unwrap());
    let dial = proxies.fold(dial.with_tls(tls), DialOptions::with_proxy);
    let options = ConnectionOptions::default().with_dial(dial).with_retry(Retry::never());
    (Connection::open(url, options).unwrap().0, dials)
}

/// Accepts a CONNECT request. Returns its target and its `Proxy-Authorization`.
async fn accept_connect(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> (String, Option<String>) {
    let (request, _) = read_request(stream).await;
    assert_eq!(request.method(), "CONNECT");
    stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
    let credentials = request.headers().get("proxy-authorization").map(|value| value.to_str().unwrap().to_owned());
    (request.uri().to_string(), credentials)
}

/// A self-signed certificate for all names of these tests, and options that trust it.
fn tls() -> (TlsAcceptor, TlsOptions) {
    let identity = Identity::new(&["proxy", "origin"]);
    let trusted = TlsOptions::system().with_authorities_pem(identity.certificate.as_bytes()).unwrap();
    (identity.server_config().into(), trusted)
}

#[tokio::test]
async fn cl_gn30_gn47_gn48_a_websocket_through_two_proxies_with_tls_within_tls() {
    let (acceptor, trusted) = tls();
    let (connection, mut dials) = open("https://origin", trusted, &["http://first:3128", "https://ann:secret@proxy"]);
    let server = async {
        let mut stream = dials.accept().await;
        assert_eq!(accept_connect(&mut stream).await, ("proxy:443".to_owned(), None));
        let mut stream = acceptor.accept(stream).await.unwrap();
        assert_eq!(
            accept_connect(&mut stream).await,
            ("origin:443".to_owned(), Some("Basic YW5uOnNlY3JldA==".to_owned()))
        );
        let mut peer = Peer::accept(acceptor.accept(stream).await.unwrap()).await;
        assert_eq!(peer.request.headers()["host"], "origin");
        peer.send_text("through").await;
        peer
    };
    let client = async {
        let mut socket = connection.websocket("/", &WebSocketOptions::default()).await.unwrap();
        assert_eq!(connection.info().proxies, ["first:3128", "proxy:443"]);
        socket.recv().await
    };
    let (_peer, received) = tokio::join!(server, client);
    assert_eq!(received, Some(OwnedMessage::Text("through".to_owned())));
}

#[tokio::test]
async fn cl_gn47_a_proxy_that_needs_credentials_is_an_error() {
    let (connection, mut dials) = open("http://origin", TlsOptions::system(), &["http://proxy"]);
    let server = async {
        let mut stream = dials.accept().await;
        read_request(&mut stream).await;
        stream.write_all(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n").await.unwrap();
    };
    let ((), error) = tokio::join!(server, connection.closed());
    let error = error.expect("a reason");
    assert!(
        matches!(&*error, ConnectError::Proxy { reason: ProxyRefusal::Status(status), .. } if *status == 407),
        "{error}"
    );
}

#[tokio::test]
async fn cl_gn49_socks_looks_up_the_name_and_checks_the_password() {
    for (verdict, is_let_through) in [(0, true), (1, false)] {
        let (connection, mut dials) = open("http://origin:81", TlsOptions::system(), &["socks5://ann:secret@proxy"]);
        let server = async {
            let mut stream = dials.accept().await;
            let mut greeting = [0; 2];
            stream.read_exact(&mut greeting).await.unwrap();
            let mut methods = vec![0; greeting[1].into()];
            stream.read_exact(&mut methods).await.unwrap();
            assert!(methods.contains(&2));
            stream.write_all(&[5, 2]).await.unwrap();
            let mut credentials = [0; 12];
            stream.read_exact(&mut credentials).await.unwrap();
            assert_eq!(&credentials, b"\x01\x03ann\x06secret");
            stream.write_all(&[1, verdict]).await.unwrap();
            if !is_let_through {
                return;
            }
            let mut request = [0; 13];
            stream.read_exact(&mut request).await.unwrap();
            assert_eq!(&request, b"\x05\x01\x00\x03\x06origin\x00\x51");
            stream.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await.unwrap();
            read_request(&mut stream).await;
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
        };
        let ((), response) = tokio::join!(server, connection.get("/"));
        match response {
            Ok(response) => assert!(is_let_through && response.status() == 204),
            Err(error) => {
                assert!(!is_let_through);
                assert!(error.to_string().contains("Password auth failure"), "{error}");
            }
        }
    }
}

#[tokio::test]
async fn cl_gn47_gn48_gn50_gn51_a_connection_through_a_tunnel_of_another_one() {
    let (acceptor, trusted) = tls();
    let (dial, mut dials) = dials();
    let options = ConnectionOptions::default().with_dial(dial).with_protocols(Protocols::Http2);
    let (proxy, _events) = Connection::open("http://proxy", options).unwrap();
    let through = {
        let proxy = proxy.clone();
        move || {
            let proxy = proxy.clone();
            async move {
                let request = Request::connect("origin:443").body(()).unwrap();
                proxy.tunnel(request).await.map_err(std::io::Error::other)
            }
        }
    };
    let dial = DialOptions::default().with_tls(trusted).with_connector(through);
    let (connection, _events) =
        Connection::open("https://origin", ConnectionOptions::default().with_dial(dial)).unwrap();
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let (request, mut respond) = http2.next().await;
        assert_eq!((request.method().as_str(), request.uri().to_string()), ("CONNECT", "origin:443".to_owned()));
        let mut output = respond.send_response(status(200), false).unwrap();
        let (ours, theirs) = tokio::io::duplex(1 << 16);
        let (mut from, mut to) = tokio::io::split(theirs);
        let mut input = request.into_body();
        tokio::spawn(async move {
            while let Some(Ok(data)) = input.data().await {
                input.flow_control().release_capacity(data.len()).unwrap();
                to.write_all(&data).await.unwrap();
            }
        });
        tokio::spawn(async move {
            let mut buffer = vec![0; 1 << 14];
            while let Ok(count @ 1..) = from.read(&mut buffer).await {
                output.send_data(buffer[..count].to_vec().into(), false).unwrap();
            }
        });
        let mut peer = Peer::accept(acceptor.accept(ours).await.unwrap()).await;
        peer.send_text("through").await;
        http2.next().await.1.send_response(status(204), true).unwrap();
        (peer, http2)
    };
    let client = async {
        let mut socket = connection.websocket("/", &WebSocketOptions::default()).await.unwrap();
        assert_eq!(socket.recv().await, Some(OwnedMessage::Text("through".to_owned())));
        // The proxy still accepts other requests.
        assert_eq!(proxy.get("/").await.unwrap().status(), 204);
        socket
    };
    let _both = tokio::join!(server, client);
}

#[tokio::test]
async fn cl_gn51_bytes_after_an_upgrade_of_any_kind() {
    let (dial, mut dials) = dials();
    let (connection, _events) = Connection::open("http://test", ConnectionOptions::default().with_dial(dial)).unwrap();
    let server = async {
        let mut stream = dials.accept().await;
        let request = answer(&mut stream, "HTTP/1.1 426 Upgrade Required\r\nContent-Length: 4\r\n\r\nwhat").await;
        assert_eq!((&request.headers()["host"], request.uri().path()), (&"test".parse().unwrap(), "/raw"));
        let switch = "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: raw\r\n\r\nfirst ";
        answer(&mut stream, switch).await;
        let mut said = [0; 5];
        stream.read_exact(&mut said).await.unwrap();
        stream.write_all(&said).await.unwrap();
    };
    let client = async {
        let ask = || Request::get("/raw").header("connection", "upgrade").header("upgrade", "raw").body(()).unwrap();
        let refused = connection.tunnel(ask()).await.unwrap_err();
        assert!(matches!(refused, ConnectError::Refused(response) if response.body() == "what"));
        let mut tunnel = connection.tunnel(ask()).await.unwrap();
        assert_eq!(tunnel.response().headers()["upgrade"], "raw");
        assert_eq!(connection.info().state, State::Taken);
        tunnel.write_all(b"hello").await.unwrap();
        let mut said = String::new();
        tunnel.read_to_string(&mut said).await.unwrap();
        assert_eq!(said, "first hello");
    };
    tokio::join!(server, client);
}

/// [`TlsOptions::with_server_name`] applies to the server, not to the proxy (RFC 6066 §3).
#[tokio::test]
async fn cl_gn48_a_proxy_with_tls_gets_its_own_server_name() {
    let (acceptor, trusted) = tls();
    let trusted = trusted.with_server_name("origin").unwrap();
    let (connection, mut dials) = open("https://elsewhere", trusted, &["https://proxy"]);
    let server = async {
        let stream = acceptor.accept(dials.accept().await).await.unwrap();
        let by_proxy = stream.get_ref().1.server_name().map(str::to_owned);
        let mut stream = stream;
        accept_connect(&mut stream).await;
        let stream = acceptor.accept(stream).await.unwrap();
        (by_proxy, stream.get_ref().1.server_name().map(str::to_owned))
    };
    let (names, _) = tokio::join!(server, connection.get("/"));
    assert_eq!(names, (Some("proxy".to_owned()), Some("origin".to_owned())));
}

#[tokio::test]
async fn cl_gn15_http2_with_tls_must_be_negotiated() {
    // This TLS server does not support ALPN.
    let (acceptor, trusted) = tls();
    let (dial, mut dials) = dials();
    let options = ConnectionOptions::default().with_dial(dial.with_tls(trusted)).with_protocols(Protocols::Http2);
    let (connection, _events) = Connection::open("https://origin", options).unwrap();
    let server = async {
        let mut said = Vec::new();
        // If the TLS handshake fails, the client cannot have sent HTTP/2, and the test passes, too.
        if let Ok(mut stream) = acceptor.accept(dials.accept().await).await {
            let _ = stream.read_to_end(&mut said).await;
        }
        said
    };
    let (said, error) = tokio::join!(server, connection.closed());
    assert_eq!(said, b"");
    assert!(error.unwrap().to_string().contains("ALPN"));
}
