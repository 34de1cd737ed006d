//! Keys that sign tokens, a provider on loopback, and the log.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey};
use rcgen::{KeyPair, PublicKeyData as _};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use wingbeat_jwt::{Jwks, Verifier, VerifyError};
use wingbeat_testkit::{LogBuffer, PATIENCE};

pub(crate) const ISSUER: &str = "https://login.example.org/";
pub(crate) const AUDIENCE: &str = "chat";
pub(crate) const SECRET: &str = "a secret of the tests, long enough for a hash";
pub(crate) const RSA_PEM: &str = include_str!("keys/rsa.pem");

pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// Returns `object` with the fields of `changes`. A `null` removes a field.
pub(crate) fn with(mut object: Value, changes: Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

/// Returns valid claims with these changes.
pub(crate) fn claims(changes: Value) -> Value {
    with(json!({ "iss": ISSUER, "aud": AUDIENCE, "sub": "ann", "exp": now() + 600 }), changes)
}

pub(crate) fn base64(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

pub(crate) async fn verify(verifier: &Verifier, token: &str) -> Result<(), VerifyError> {
    verifier.verify::<Value>(token).await.map(drop)
}

/// Signs with the backend of `jsonwebtoken`, which shares no cryptography with the verifier.
#[derive(Clone)]
pub(crate) struct Signer {
    pub(crate) kid: &'static str,
    pub(crate) algorithm: Algorithm,
    key: EncodingKey,
    pub(crate) pem: String,
    pub(crate) jwk: Value,
}

impl Signer {
    /// Creates a signer with a new key. All RSA signers share one key from a file.
    pub(crate) fn new(kid: &'static str, algorithm: Algorithm) -> Self {
        let curve = match algorithm {
            Algorithm::ES256 => &rcgen::PKCS_ECDSA_P256_SHA256,
            Algorithm::ES384 => &rcgen::PKCS_ECDSA_P384_SHA384,
            Algorithm::EdDSA => &rcgen::PKCS_ED25519,
            _ => return Self::of(kid, algorithm, EncodingKey::from_rsa_der(include_bytes!("keys/rsa.der")), RSA_PEM),
        };
        Self::of_pair(kid, algorithm, &KeyPair::generate_for(curve).unwrap())
    }

    pub(crate) fn of_pair(kid: &'static str, algorithm: Algorithm, pair: &KeyPair) -> Self {
        if algorithm != Algorithm::EdDSA {
            return Self::of(kid, algorithm, EncodingKey::from_ec_der(pair.serialized_der()), &pair.public_key_pem());
        }
        let jwk = json!({ "kty": "OKP", "crv": "Ed25519", "kid": kid, "x": base64(pair.der_bytes()) });
        Self { kid, algorithm, key: EncodingKey::from_ed_der(pair.serialized_der()), pem: pair.public_key_pem(), jwk }
    }

    pub(crate) fn secret(kid: &'static str, secret: &str) -> Self {
        Self::of(kid, Algorithm::HS256, EncodingKey::from_secret(secret.as_bytes()).unwrap(), "")
    }

    fn of(kid: &'static str, algorithm: Algorithm, key: EncodingKey, pem: &str) -> Self {
        let jwk = with(json!(Jwk::from_encoding_key(&key, algorithm).unwrap()), json!({ "kid": kid }));
        Self { kid, algorithm, key, pem: pem.to_owned(), jwk }
    }

    /// Returns a valid token.
    pub(crate) fn token(&self) -> String {
        self.sign(json!({}), &claims(json!({})))
    }

    /// Signs `claims` with these changes of the header.
    pub(crate) fn sign(&self, header: Value, claims: &Value) -> String {
        let header = with(json!({ "alg": self.algorithm, "kid": self.kid, "typ": "JWT" }), header);
        let signed = format!("{}.{}", base64(header.to_string()), base64(claims.to_string()));
        format!("{signed}.{}", jsonwebtoken::crypto::sign(signed.as_bytes(), &self.key, self.algorithm).unwrap())
    }
}

#[derive(Clone)]
pub(crate) enum Answer {
    Response(u16, String),
    HangUp,
    /// The provider leaves each request unanswered until the test sets another `Answer`.
    Silence,
}

impl Answer {
    pub(crate) fn keys(signers: &[&Signer]) -> Self {
        Self::set(signers.iter().map(|signer| signer.jwk.clone()).collect())
    }

    pub(crate) fn set(keys: Value) -> Self {
        Self::Response(200, json!({ "keys": keys }).to_string())
    }
}

/// A provider on loopback.
pub(crate) struct Provider {
    pub(crate) url: String,
    pub(crate) address: std::net::SocketAddr,
    answer: watch::Sender<Answer>,
    /// The heads of all requests so far.
    pub(crate) requests: watch::Sender<Vec<String>>,
}

impl Provider {
    pub(crate) async fn start(answer: Answer) -> Self {
        Self::start_with(answer, None).await
    }

    pub(crate) async fn start_with(answer: Answer, tls: Option<TlsAcceptor>) -> Self {
        LazyLock::force(&LOG);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        // Each provider gets a number in its URL, because tests find their lines in the log by the URL, and the system
        // reuses ports.
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let url = format!("{}://{address}/{number}/keys", if tls.is_some() { "https" } else { "http" });
        let provider = Self { url, address, answer: watch::Sender::new(answer), requests: watch::Sender::default() };
        let (answer, requests) = (provider.answer.subscribe(), provider.requests.clone());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (tls, answer, requests) = (tls.clone(), answer.clone(), requests.clone());
                tokio::spawn(async move {
                    match tls {
                        Some(tls) => serve(tls.accept(stream).await.ok()?, answer, requests).await,
                        None => serve(stream, answer, requests).await,
                    }
                });
            }
        });
        provider
    }

    pub(crate) fn jwks(&self) -> Jwks {
        Jwks::new(&self.url).unwrap()
    }

    pub(crate) fn verifier(&self) -> Verifier {
        verifier(self.jwks())
    }

    pub(crate) fn answer(&self, answer: Answer) {
        self.answer.send_replace(answer);
    }

    pub(crate) fn fetches(&self) -> usize {
        self.requests.borrow().len()
    }

    pub(crate) async fn wait_for_fetches(&self, count: usize) {
        let mut requests = self.requests.subscribe();
        let reached = requests.wait_for(|requests| requests.len() >= count);
        tokio::time::timeout(PATIENCE, reached).await.expect("the verifier fetches").unwrap();
    }
}

pub(crate) fn verifier(jwks: Jwks) -> Verifier {
    Verifier::from_jwks(jwks, ISSUER, AUDIENCE).unwrap()
}

async fn serve(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    mut answer: watch::Receiver<Answer>,
    requests: watch::Sender<Vec<String>>,
) -> Option<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.ok()?.into());
    }
    requests.send_modify(|requests| requests.push(head));
    let answer = answer.wait_for(|answer| !matches!(answer, Answer::Silence)).await.ok()?.clone();
    let Answer::Response(status, body) = answer else { return None };
    let response = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await.ok()?;
    stream.shutdown().await.ok()
}

/// The log of all tests, at the default level. It must be global, because workers and fetches have their own threads.
static LOG: LazyLock<LogBuffer> = LazyLock::new(|| {
    let log = LogBuffer::default();
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::INFO).with_ansi(false);
    subscriber.with_writer(log.writer()).init();
    log
});

/// Returns the lines of the log that contain `mark`.
pub(crate) fn logged(mark: &str) -> Vec<String> {
    LOG.text().lines().filter(|line| line.contains(mark)).map(str::to_owned).collect()
}
