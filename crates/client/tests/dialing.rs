//! Tests of connecting: which credentials each proxy and the server get, parallel handshakes, TLS sessions and trusted
//! authorities.

use std::sync::Arc;

use futures_util::future::join_all;
use http::header::{AUTHORIZATION, HOST, PROXY_AUTHORIZATION};
use rustls::{HandshakeKind, ServerConfig};
use tokio::io::AsyncWriteExt as _;
use tokio_rustls::TlsAcceptor;
use wingbeat_client::callback::{Client, ClientContext, Options, spawn};
use wingbeat_client::{ConnectError, ConnectOptions, DialOptions, Message, Proxy, Target, TlsOptions, WebSocket};
use wingbeat_testkit::Identity;

use crate::connection::dials::dials;
use crate::hostile::tls::Authority;
use crate::support::{Peer, listen, read_request};

#[tokio::test]
async fn each_hop_gets_only_its_own_credentials() {
    let ((proxy, _), (server, _)) = (listen().await, listen().await);
    let address = server.local_addr().unwrap();
    for (addresses, target) in [(vec![], "server.test:80".to_owned()), (vec![address], address.to_string())] {
        let first = Proxy::parse(&format!("http://a:1@{}", proxy.local_addr().unwrap())).unwrap();
        let dial = DialOptions::default().with_addresses(addresses).with_proxy(first);
        let dial = dial.with_proxy(Proxy::parse("http://b:2@second.test:1").unwrap());
        let options = ConnectOptions::default().with_dial(dial);
        let hops = async {
            let mut stream = tokio::select! {
                accepted = proxy.accept() => accepted.unwrap().0,
                _ = server.accept() => panic!("the client takes the server for its proxy"),
            };
            for (next, credentials) in [("second.test:1", "Basic YTox"), (&target, "Basic Yjoy")] {
                let (request, _) = read_request(&mut stream).await;
                assert_eq!(request.uri().to_string(), next);
                assert_eq!(request.headers()[PROXY_AUTHORIZATION], credentials);
                assert!(!request.headers().contains_key(AUTHORIZATION));
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            }
            let request = Peer::accept(stream).await.request;
            assert_eq!(request.headers()[AUTHORIZATION], "Basic Yzoz");
            assert!(!request.headers().contains_key(PROXY_AUTHORIZATION));
        };
        tokio::join!(hops, WebSocket::connect("ws://c:3@server.test/", &options)).1.unwrap();
    }
}

#[tokio::test]
async fn by_default_a_handshake_does_not_wait_for_others() {
    let (listener, url) = listen().await;
    let server = async {
        let mut streams = Vec::new();
        for _ in 0..3 {
            streams.push(listener.accept().await.unwrap().0);
        }
        join_all(streams.into_iter().map(Peer::accept)).await
    };
    let clients = futures_util::future::try_join_all((0..3).map(|_| wingbeat_client::connect(&url)));
    tokio::join!(server, async { clients.await.unwrap() });
}

/// Opens a WebSocket to a server with `config`. Returns whether the TLS session was resumed.
pub(crate) async fn connect(tls: &TlsOptions, config: &Arc<ServerConfig>) -> Result<bool, ConnectError> {
    let (dial, mut dials) = dials();
    let server = async {
        let stream = TlsAcceptor::from(config.clone()).accept(dials.accept().await).await.ok()?;
        let is_resumed = stream.get_ref().1.handshake_kind() == Some(HandshakeKind::Resumed);
        Some((is_resumed, Peer::accept(stream).await))
    };
    let options = ConnectOptions::default().with_dial(dial.with_tls(tls.clone()));
    let (accepted, socket) = tokio::join!(server, WebSocket::connect("wss://server.test/", &options));
    socket.map(|_| accepted.unwrap().0)
}

pub(crate) fn trusting(tls: TlsOptions, pem: &str) -> TlsOptions {
    tls.with_authorities_pem(pem.as_bytes()).unwrap()
}

#[tokio::test]
async fn tls_sessions_are_resumed_but_not_with_other_settings() {
    let authority = Authority::new("ours");
    let config = authority.server(&["server.test"]).config();
    let tls = trusting(TlsOptions::system(), &authority.pem());
    for tls in [tls.clone(), tls.clone().danger_accept_any_certificate()] {
        assert_eq!((connect(&tls, &config).await.unwrap(), connect(&tls, &config).await.unwrap()), (false, true));
        assert!(connect(&trusting(tls, &Authority::new("another").pem()), &config).await.is_err());
    }
    let own = Identity::new(&["client.test"]);
    let tls = tls.with_certificate_pem(own.certificate.as_bytes(), own.key.as_bytes());
    assert!(!connect(&tls.unwrap(), &config).await.unwrap());
}

#[tokio::test]
async fn a_host_header_changes_the_request_but_not_the_name_for_tls() {
    let identity = Identity::new(&["server.test"]);
    let (dial, mut dials) = dials();
    let options =
        ConnectOptions::default().with_dial(dial.with_tls(trusting(TlsOptions::system(), &identity.certificate)));
    let open = async |hosts: &[&str]| {
        let options =
            hosts.iter().fold(options.clone(), |options, host| options.with_header(HOST, host.parse().unwrap()));
        WebSocket::connect("wss://server.test/chat?a=b", &options).await
    };
    for hosts in [["shop.test"], ["shop.test:8443"], ["[::1]:9"]] {
        let acceptor = TlsAcceptor::from(identity.server_config());
        let server = async { Peer::accept(acceptor.accept(dials.accept().await).await.unwrap()).await };
        let (peer, _socket) = tokio::join!(server, async { open(&hosts).await.unwrap() });
        assert_eq!(Vec::from_iter(peer.request.headers().get_all(HOST)), hosts);
        assert_eq!(peer.request.uri(), "/chat?a=b");
    }
    for hosts in [&[""][..], &["a/b"], &["a?b"], &["a@b"], &["a b"], &["a:port"], &["a", "b"]] {
        let error = open(hosts).await.unwrap_err();
        assert!(error.to_string().contains("expected one Host header") && !error.is_transient(), "{hosts:?}: {error}");
    }
}

struct Deaf;

impl Client for Deaf {
    type Info = ();

    fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {}
}

#[tokio::test(start_paused = true)]
async fn a_callback_client_outlasts_a_wrong_certificate() {
    let (ours, (dial, mut dials)) = (Authority::new("ours"), dials());
    let options = ConnectOptions::default().with_dial(dial.with_tls(trusting(TlsOptions::system(), &ours.pem())));
    let _client = spawn(Deaf, Target::new("wss://server.test/", options), Options::default()).linked();
    let servers = [Authority::new("another").server(&["server.test"]), ours.server(&["other.test"])];
    for (index, identity) in servers.into_iter().chain([ours.server(&["server.test"])]).enumerate() {
        assert_eq!(TlsAcceptor::from(identity.config()).accept(dials.accept().await).await.is_ok(), index == 2);
    }
}

/// The test runs itself in a child process, because environment variables and the loaded authorities belong to the
/// whole process.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_authorities_of_the_system_are_loaded_again_after_a_failure() {
    const FILE: &str = "WINGBEAT_TEST_AUTHORITIES";
    let Some(file) = std::env::var_os(FILE) else {
        let file = format!("{}/authorities-{}.pem", env!("CARGO_TARGET_TMPDIR"), std::process::id());
        let mut program = tokio::process::Command::new(std::env::current_exe().unwrap());
        program.args(["--exact", "dialing::the_authorities_of_the_system_are_loaded_again_after_a_failure"]);
        let output = program.env(FILE, &file).env("SSL_CERT_FILE", &file).env_remove("SSL_CERT_DIR").output().await;
        let (output, removed) = (output.unwrap(), std::fs::remove_file(file));
        return assert!(output.status.success() && removed.is_ok(), "{}", String::from_utf8_lossy(&output.stdout));
    };
    let authority = Authority::new("ours");
    let config = authority.server(&["server.test"]).config();
    assert!(connect(&TlsOptions::system(), &config).await.unwrap_err().is_transient());
    std::fs::write(file, authority.pem()).unwrap();
    for is_resumed in [false, true] {
        assert_eq!(connect(&TlsOptions::system(), &config).await.unwrap(), is_resumed);
    }
}
