//! Tests which key exchange each kind of client gets, with the built-in provider and with rustls's defaults for ring.

use std::sync::Arc;

use rustls::NamedGroup::{X25519, X25519MLKEM768, secp256r1, secp384r1};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::version::{TLS12, TLS13};
use rustls::{
    ClientConfig, ClientConnection, Connection, HandshakeKind, NamedGroup, RootCertStore, ServerConfig,
    ServerConnection, SupportedProtocolVersion,
};
use wingbeat_testkit::Identity;

use super::config_with;
use crate::provider::{BUILT_IN, with_p384_last};

const BEST: NamedGroup = if cfg!(feature = "aws-lc-rs") { X25519MLKEM768 } else { X25519 };
/// A value that browsers list to check that servers ignore unknown groups (RFC 8701).
const GREASE: NamedGroup = NamedGroup::Unknown(0x0a0a);

fn built_in() -> &'static Arc<CryptoProvider> {
    BUILT_IN.as_ref().unwrap()
}

#[allow(deprecated, reason = "an application may install this provider")]
fn plain_ring() -> CryptoProvider {
    ring::default_provider()
}

fn server(provider: &Arc<CryptoProvider>, identity: &Identity) -> Arc<ServerConfig> {
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
    Arc::new(config_with(provider, vec![identity.der()], key).unwrap())
}

fn sized(width: usize, bytes: &[u8]) -> Vec<u8> {
    [&bytes.len().to_be_bytes()[size_of::<usize>() - width..], bytes].concat()
}

fn extension(number: u16, bytes: &[u8]) -> Vec<u8> {
    [&number.to_be_bytes()[..], &sized(2, bytes)].concat()
}

/// A TLS 1.3 hello that lists `groups`, and has keys for those of them that browsers send keys for.
fn hello(groups: &[NamedGroup]) -> Vec<u8> {
    let base_point = [&[9][..], &[0; 31]].concat();
    let key = |&group: &NamedGroup| match group {
        GREASE => extension(group.into(), &[0]),
        X25519MLKEM768 => extension(group.into(), &[&[0; 1184][..], &base_point].concat()),
        X25519 => extension(group.into(), &base_point),
        _ => Vec::new(),
    };
    let names = Vec::from_iter(groups.iter().flat_map(|&group| u16::from(group).to_be_bytes()));
    let extensions = [
        extension(43, &sized(1, &[3, 4])),
        extension(13, &sized(2, &[4, 3])),
        extension(10, &sized(2, &names)),
        extension(51, &sized(2, &Vec::from_iter(groups.iter().flat_map(key)))),
    ];
    let suites = sized(2, &[0x13, 1]);
    let body = [&[3, 3][..], &[7; 32], &sized(1, &[]), &suites, &sized(1, &[0]), &sized(2, &extensions.concat())];
    [vec![22, 3, 1], sized(2, &[vec![1], sized(3, &body.concat())].concat())].concat()
}

/// Returns the group that the server agrees on after one hello, or `None` if it asks for another hello.
fn answer(config: &Arc<ServerConfig>, groups: &[NamedGroup]) -> Option<NamedGroup> {
    let mut server = ServerConnection::new(config.clone()).unwrap();
    server.read_tls(&mut &hello(groups)[..]).unwrap();
    server.process_new_packets().unwrap();
    server.negotiated_key_exchange_group().map(rustls::crypto::SupportedKxGroup::name)
}

/// Completes a handshake, checks that it took one hello, and returns its group.
fn connect(
    config: &Arc<ServerConfig>,
    identity: &Identity,
    provider: CryptoProvider,
    version: &'static SupportedProtocolVersion,
) -> NamedGroup {
    let mut roots = RootCertStore::empty();
    roots.add(identity.der()).unwrap();
    let builder = ClientConfig::builder_with_provider(provider.into()).with_protocol_versions(&[version]).unwrap();
    let client = builder.with_root_certificates(roots).with_no_client_auth();
    let mut sender = Connection::from(ClientConnection::new(client.into(), "localhost".try_into().unwrap()).unwrap());
    let mut receiver = Connection::from(ServerConnection::new(config.clone()).unwrap());
    while sender.is_handshaking() || receiver.is_handshaking() {
        let mut flight = Vec::new();
        sender.write_tls(&mut flight).unwrap();
        receiver.read_tls(&mut &flight[..]).unwrap();
        receiver.process_new_packets().unwrap();
        std::mem::swap(&mut sender, &mut receiver);
    }
    assert_eq!(sender.handshake_kind(), Some(HandshakeKind::Full));
    sender.negotiated_key_exchange_group().unwrap().name()
}

#[test]
fn chromium_needs_one_hello() {
    let identity = Identity::localhost();
    let chromium = [GREASE, X25519MLKEM768, X25519, secp256r1, secp384r1];
    assert_eq!(answer(&server(built_in(), &identity), &chromium), Some(BEST));
    assert_eq!(answer(&server(&plain_ring().into(), &identity), &chromium), Some(X25519));
}

#[test]
fn a_client_that_lists_p384_between_its_two_keys_needs_one_hello() {
    let identity = Identity::localhost();
    let rustls = [X25519MLKEM768, secp384r1, X25519, secp256r1];
    assert_eq!(answer(&server(built_in(), &identity), &rustls), Some(BEST));
    let with_ring = server(&plain_ring().into(), &identity);
    assert_eq!(answer(&with_ring, &rustls), Some(X25519));
    // Without X25519, the client can only be asked for P-384, and is not rejected.
    assert_eq!(answer(&with_ring, &[X25519MLKEM768, secp384r1]), None);
}

#[test]
fn a_client_without_ml_kem_needs_one_hello() {
    let safari = [GREASE, X25519, secp256r1, secp384r1, NamedGroup::secp521r1];
    let openssl = [X25519, secp256r1, NamedGroup::X448, NamedGroup::secp521r1, secp384r1, NamedGroup::FFDHE2048];
    for provider in [built_in().clone(), plain_ring().into()] {
        let config = server(&provider, &Identity::localhost());
        assert_eq!(answer(&config, &safari), Some(X25519));
        assert_eq!(answer(&config, &openssl), Some(X25519));
    }
}

/// The clients take turns on one thread, so that none may get the choice of the one before.
#[test]
fn a_client_gets_its_first_classical_group() {
    use ring::kx_group::{SECP256R1, SECP384R1, X25519};

    let identity = Identity::localhost();
    let lists = [&[X25519, SECP384R1][..], &[SECP384R1], &[SECP256R1, SECP384R1, X25519], &[SECP384R1, X25519]];
    for provider in [built_in().clone(), plain_ring().into()] {
        let config = server(&provider, &identity);
        for version in [&TLS13, &TLS12] {
            for groups in lists {
                let client = CryptoProvider { kx_groups: groups.to_vec(), ..plain_ring() };
                assert_eq!(connect(&config, &identity, client, version), groups[0].name());
            }
        }
    }
}

#[test]
fn a_provider_with_only_p384_serves_a_client_that_prefers_another_group() {
    let identity = Identity::localhost();
    let provider = CryptoProvider { kx_groups: vec![ring::kx_group::SECP384R1], ..plain_ring() };
    let config = server(&provider.into(), &identity);
    assert_eq!(connect(&config, &identity, with_p384_last(&plain_ring()), &TLS12), secp384r1);
}

#[test]
fn our_clients_need_one_hello() {
    let identity = Identity::localhost();
    let ours = server(built_in(), &identity);
    let without_ml_kem = identity.server_config();
    for (client, group) in [(with_p384_last(built_in()), BEST), (with_p384_last(&plain_ring()), X25519)] {
        assert_eq!(connect(&ours, &identity, client.clone(), &TLS13), group);
        assert_eq!(connect(&without_ml_kem, &identity, client, &TLS13), X25519);
    }
    assert!(CryptoProvider::get_default().is_none());
}
