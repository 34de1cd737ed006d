//! Which certificates a client accepts, and what it sends in its TLS handshake. A test named `ws_u7_…` covers row U7 of
//! `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use wingbeat_client::{ConnectError, ConnectOptions, DialOptions, EndCause, Step, TlsOptions};

use super::script::{ACCEPTED_HEAD, Kind, Outcome, answer};
use crate::support::{Log, listen};

/// A certificate authority.
pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate signed by an [`Authority`].
pub(crate) struct Identity {
    certificate: rcgen::Certificate,
    key: KeyPair,
    /// The authority that must have signed client certificates. With `None`, the server asks for no client certificate.
    clients: Option<CertificateDer<'static>>,
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub(crate) fn pem(&self) -> String {
        self.0.pem()
    }

    /// Signs a server certificate for these names or IP addresses.
    pub(crate) fn server(&self, names: &[&str]) -> Identity {
        self.sign(CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap())
    }

    fn sign(&self, params: CertificateParams) -> Identity {
        let key = KeyPair::generate().unwrap();
        Identity { certificate: params.signed_by(&key, &self.0).unwrap(), key, clients: None }
    }

    fn expired(&self, name: &str) -> Identity {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.not_after = date_time_ymd(2020, 1, 1);
        self.sign(params)
    }
}

impl Identity {
    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        let provider = Arc::new(wingbeat_testkit::crypto_provider());
        let builder = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let builder = match &self.clients {
            None => builder.unwrap().with_no_client_auth(),
            Some(authority) => {
                let mut roots = RootCertStore::empty();
                roots.add(authority.clone()).unwrap();
                let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build().unwrap();
                builder.unwrap().with_client_cert_verifier(verifier)
            }
        };
        let key = PrivateKeyDer::try_from(self.key.serialize_der()).unwrap();
        let mut config = builder.with_single_cert(vec![self.certificate.der().clone()], key).unwrap();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Arc::new(config)
    }
}

/// What the server learned in the TLS handshake.
#[derive(Debug, PartialEq)]
struct Seen {
    name: Option<String>,
    protocol: Option<Vec<u8>>,
    has_certificate: bool,
}

/// Accepts one connection, answers it and closes it. Returns `None` if the TLS handshake failed, after checking that
/// the client did not send its request unencrypted.
async fn serve(listener: &TcpListener, identity: &Identity) -> Option<Seen> {
    let stream = listener.accept().await.unwrap().0;
    let mut stream = match TlsAcceptor::from(identity.config()).accept(stream).into_fallible().await {
        Ok(stream) => stream,
        Err((_, mut stream)) => {
            let mut rest = Vec::new();
            let _ = stream.read_to_end(&mut rest).await;
            assert!(!rest.windows(3).any(|bytes| bytes == b"GET"), "it was said in the clear");
            return None;
        }
    };
    let session = stream.get_ref().1;
    let seen = Seen {
        name: session.server_name().map(str::to_owned),
        protocol: session.alpn_protocol().map(<[u8]>::to_vec),
        has_certificate: session.peer_certificates().is_some(),
    };
    answer(&mut stream, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap();
    Some(seen)
}

/// Connects to `wss://{host}` at the address of a new listener with `identity`.
async fn connect(kind: Kind, host: &str, tls: TlsOptions, identity: &Identity) -> (Option<Seen>, Outcome) {
    let (listener, _) = listen().await;
    let address = listener.local_addr().unwrap();
    let dial = DialOptions::default().with_tls(tls).with_addresses([address]);
    let (url, options) = (format!("wss://{host}/"), ConnectOptions::default().with_dial(dial));
    tokio::join!(serve(&listener, identity), kind.listen(&url, &options))
}

fn trusting(authority: &Authority) -> TlsOptions {
    TlsOptions::system().with_authorities_pem(authority.pem().as_bytes()).unwrap()
}

/// Servers that a client which trusts `ours` must reject, and a part of the expected error text.
fn impostors(ours: &Authority) -> [(TlsOptions, Identity, &'static str); 4] {
    let stranger = Authority::new("a stranger's");
    // macOS and Windows verify certificates themselves, and have their own words for the reason.
    let by_system = if cfg!(target_os = "linux") { "UnknownIssuer" } else { "invalid peer certificate" };
    [
        (trusting(ours), ours.expired("server.test"), "expired"),
        (trusting(ours), ours.server(&["other.test"]), "not valid for name"),
        (trusting(ours), stranger.server(&["server.test"]), "UnknownIssuer"),
        (TlsOptions::system(), ours.server(&["server.test"]), by_system),
    ]
}

#[tokio::test]
async fn ws_u7_no_http_is_sent_to_an_untrusted_server() {
    for (tls, identity, expected) in impostors(&Authority::new("ours")) {
        for kind in Kind::BOTH {
            let (seen, outcome) = connect(kind, "server.test", tls.clone(), &identity).await;
            assert_eq!(seen, None, "{expected}");
            let Err(error) = &outcome.end else { panic!("{expected}: {outcome:?}") };
            assert!(matches!(&**error, ConnectError::Io { step: Step::Tls, .. }), "{expected}: {error:?}");
            assert!(error.to_string().contains(expected), "{expected}: {error}");
            // An expired certificate may be renewed, so retrying can help. The other errors need a new configuration.
            assert_eq!(error.is_transient(), expected == "expired", "{expected}");
        }
    }
}

#[tokio::test]
async fn a_wrong_scheme_gives_an_error_that_names_the_right_one() {
    let (listener, url) = listen().await;
    let (secure, options) = (url.replace("ws://", "wss://"), ConnectOptions::default());
    for kind in Kind::BOTH {
        let plain = async {
            let mut stream = listener.accept().await.unwrap().0;
            stream.read_exact(&mut [0; 100]).await.unwrap();
            stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n").await.unwrap();
            stream.shutdown().await.unwrap();
            let _ = stream.read_to_end(&mut Vec::new()).await;
        };
        let ((), outcome) = tokio::join!(plain, kind.listen(&secure, &options));
        let error = outcome.end.unwrap_err();
        assert!(error.to_string().contains("does not speak TLS: connect by ws://"), "{error}");
        assert!(!error.is_transient());
        // A client without TLS against a server with TLS.
        let tls = async {
            let mut stream = listener.accept().await.unwrap().0;
            stream.read_exact(&mut [0; 100]).await.unwrap();
            stream.write_all(&[21, 3, 1, 0, 2, 2, 10]).await.unwrap();
        };
        let ((), outcome) = tokio::join!(tls, kind.listen(&url, &options));
        let error = outcome.end.unwrap_err();
        assert!(error.to_string().contains("speaks TLS: connect by wss://"), "{error}");
    }
}

#[tokio::test]
async fn cl_wx13_accepting_any_certificate_must_be_enabled_and_is_logged() {
    let log = Log::default();
    let _guard = log.listen(tracing::Level::WARN);
    for (count, (tls, identity, expected)) in (1..).zip(impostors(&Authority::new("ours"))) {
        let careless = tls.danger_accept_any_certificate();
        let (seen, outcome) = connect(Kind::Driven, "server.test", careless, &identity).await;
        assert!(seen.is_some() && outcome.end.is_ok(), "{expected}: {outcome:?}");
        assert_eq!(log.text().matches("is not verified").count(), count);
    }
}

#[tokio::test]
async fn cl_wx14_wx15_gn18_sni_has_names_but_no_addresses() {
    let authority = Authority::new("ours");
    let identity = authority.server(&["server.test", "127.0.0.1", "::1"]);
    let tls = trusting(&authority);
    for (host, tls, name) in [
        ("server.test", tls.clone(), Some("server.test")),
        ("SERVER.test", tls.clone(), Some("server.test")),
        ("127.0.0.1", tls.clone(), None),
        ("[::1]", tls.clone(), None),
        ("another.test", tls.with_server_name("server.test").unwrap(), Some("server.test")),
    ] {
        for kind in Kind::BOTH {
            let (seen, outcome) = connect(kind, host, tls.clone(), &identity).await;
            let protocol = Some(b"http/1.1".to_vec());
            let expected = Seen { name: name.map(str::to_owned), protocol, has_certificate: false };
            assert_eq!(seen, Some(expected), "{host}: {outcome:?}");
            assert!(matches!(&outcome.end, Ok(closed) if closed.cause == EndCause::Lost), "{outcome:?}");
        }
    }
}

#[tokio::test]
async fn cl_wx15_gn18_a_client_certificate_is_sent_on_request() {
    let authority = Authority::new("ours");
    let mut identity = authority.server(&["server.test"]);
    let own = authority.server(&["client.test"]);
    let (certificate, key) = (own.certificate.pem(), own.key.serialize_pem());
    let tls = trusting(&authority).with_certificate_pem(certificate.as_bytes(), key.as_bytes()).unwrap();
    for kind in Kind::BOTH {
        for is_asked in [false, true] {
            identity.clients = is_asked.then(|| authority.0.der().clone());
            let (seen, _) = connect(kind, "server.test", tls.clone(), &identity).await;
            assert_eq!(seen.unwrap().has_certificate, is_asked);
        }
        // In TLS 1.3, the server rejects a client certificate after the client has finished its handshake.
        let (seen, outcome) = connect(kind, "server.test", trusting(&authority), &identity).await;
        let Err(error) = &outcome.end else { panic!("{outcome:?}") };
        assert!(seen.is_none() && error.to_string().contains("CertificateRequired"), "{error}");
    }
}
