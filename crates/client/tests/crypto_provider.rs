//! Servers, clients and adapters use the crypto provider that the process has installed. The inspector has no
//! configuration of its own: it takes a server's and a client's.

use std::sync::Arc;

use rustls::crypto::ring::kx_group;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::server::Acceptor;
use rustls::{CipherSuite, NamedGroup, SignatureScheme};
use tokio::net::TcpListener;
use tokio_rustls::LazyConfigAcceptor;
use wingbeat_client::{ConnectOptions, DialOptions, TlsOptions, WebSocket};
use wingbeat_engine::hooks::BrokerTls;
use wingbeat_testkit::Identity;
use wingbeat_transport::listen::TlsConfig;

/// Installs a provider with one cipher suite and one signature scheme, which prefers P-384 as rustls does.
fn install() -> &'static Arc<CryptoProvider> {
    let mut provider = wingbeat_testkit::crypto_provider();
    provider.kx_groups = vec![kx_group::SECP384R1, kx_group::X25519, kx_group::SECP256R1];
    provider.cipher_suites = vec![rustls::crypto::ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256];
    let WebPkiSupportedAlgorithms { all, mapping } = provider.signature_verification_algorithms;
    provider.signature_verification_algorithms = WebPkiSupportedAlgorithms { all, mapping: &mapping[..1] };
    // Another test may have been first.
    let _ = provider.install_default();
    CryptoProvider::get_default().unwrap()
}

#[test]
fn a_server_uses_the_installed_provider() {
    let provider = install();
    let identity = Identity::localhost();
    let tls = TlsConfig::from_pem(identity.certificate.as_bytes(), identity.key.as_bytes()).unwrap();
    assert_eq!(tls.server_config(true).crypto_provider().cipher_suites, provider.cipher_suites);
}

#[test]
fn an_adapter_uses_the_installed_provider() {
    let provider = install();
    let config = BrokerTls::default().config(None).unwrap();
    assert_eq!(config.crypto_provider().cipher_suites, provider.cipher_suites);
    let groups = Vec::from_iter(config.crypto_provider().kx_groups.iter().map(|group| group.name()));
    assert_eq!(groups, [NamedGroup::X25519, NamedGroup::secp256r1, NamedGroup::secp384r1]);
}

#[tokio::test]
async fn a_client_offers_only_the_ciphers_and_signatures_of_the_installed_provider() {
    let schemes: Vec<SignatureScheme> = install().signature_verification_algorithms.supported_schemes();
    let private = TlsOptions::system().with_authorities_pem(Identity::localhost().certificate.as_bytes()).unwrap();
    for tls in [TlsOptions::system(), private] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("wss://{}/", listener.local_addr().unwrap());
        let options = ConnectOptions::default().with_dial(DialOptions::default().with_tls(tls));
        let accept = async { LazyConfigAcceptor::new(Acceptor::default(), listener.accept().await.unwrap().0).await };
        let handshake = tokio::select! {
            handshake = accept => handshake.unwrap(),
            result = WebSocket::connect(url.as_str(), &options) => panic!("no handshake: {:?}", result.err()),
        };
        let hello = handshake.client_hello();
        assert!(hello.cipher_suites().contains(&CipherSuite::TLS13_CHACHA20_POLY1305_SHA256));
        assert!(!hello.cipher_suites().contains(&CipherSuite::TLS13_AES_128_GCM_SHA256));
        assert_eq!(hello.signature_schemes(), schemes);
    }
}
