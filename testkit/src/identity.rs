//! A certificate with its key, and both ends of TLS with it.

use std::io::{Read, Write};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use der::asn1::{Any, BitString};
use der::{Decode as _, Encode as _, Tag, Tagged as _};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, StreamOwned};

use crate::Folder;

/// A self-signed certificate with its key.
pub struct Identity {
    /// The certificate in PEM.
    pub certificate: String,
    /// The private key in PEM.
    pub key: String,
}

impl Identity {
    /// Creates a certificate for `localhost`.
    pub fn localhost() -> Self {
        Self::new(&["localhost"])
    }

    /// Creates a certificate for these host names or IP addresses.
    pub fn new(names: &[&str]) -> Self {
        let names = Vec::from_iter(names.iter().map(ToString::to_string));
        Self::sign(&rcgen::CertificateParams::new(names).expect("names"))
    }

    /// Creates a certificate for `localhost` that is valid from 1 January of `years.start` to 1 January of `years.end`.
    pub fn valid(years: Range<i32>) -> Self {
        let mut params = rcgen::CertificateParams::new(["localhost".to_owned()]).expect("a name");
        [params.not_before, params.not_after] = [years.start, years.end].map(|year| rcgen::date_time_ymd(year, 1, 1));
        Self::sign(&params)
    }

    /// Uses P-256 like most real certificates. The default of rcgen is the slower P-384.
    fn sign(params: &rcgen::CertificateParams) -> Self {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        Self { certificate: params.self_signed(&key).expect("a certificate").pem(), key: key.serialize_pem() }
    }

    /// Writes `certificate.pem` and `key.pem`, and returns their paths.
    pub fn save(&self, folder: &Folder) -> [PathBuf; 2] {
        [folder.write("certificate.pem", &self.certificate), folder.write("key.pem", &self.key)]
    }

    /// The configuration of a server that shows this certificate.
    pub fn server_config(&self) -> Arc<ServerConfig> {
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).expect("a key");
        let builder = ServerConfig::builder_with_provider(crypto_provider().into());
        let builder = builder.with_safe_default_protocol_versions().expect("versions").with_no_client_auth();
        Arc::new(builder.with_single_cert(vec![self.der()], key).expect("a pair"))
    }

    /// TLS over `stream`, as a client of `localhost` that trusts only this certificate. The handshake happens when the
    /// first bytes are read or written.
    pub fn encrypt<S: Read + Write>(&self, stream: S) -> StreamOwned<ClientConnection, S> {
        self.encrypt_offering(stream, &[])
    }

    /// Like [`encrypt`](Self::encrypt), and offers `protocols` (ALPN).
    pub fn encrypt_offering<S: Read + Write>(&self, stream: S, protocols: &[&str]) -> StreamOwned<ClientConnection, S> {
        let mut roots = RootCertStore::empty();
        roots.add(self.der()).expect("a root");
        let builder = ClientConfig::builder_with_provider(crypto_provider().into());
        let builder = builder.with_safe_default_protocol_versions().expect("versions");
        let mut config = builder.with_root_certificates(roots).with_no_client_auth();
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let name = ServerName::try_from("localhost").expect("a name");
        StreamOwned::new(ClientConnection::new(Arc::new(config), name).expect("a session"), stream)
    }

    /// The certificate in DER.
    #[must_use]
    pub fn der(&self) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(self.certificate.as_bytes()).expect("a certificate")
    }
}

/// The cryptography of the tests' own clients and servers: ring, which builds quickly, and X25519 like most peers.
#[must_use]
pub fn crypto_provider() -> CryptoProvider {
    #[allow(deprecated, reason = "rustls deprecates ring, but aws-lc-rs is slower to build")]
    let provider = ring::default_provider();
    CryptoProvider { kx_groups: vec![ring::kx_group::X25519, ring::kx_group::SECP256R1], ..provider }
}

/// Turns a certificate in DER into one of X.509 version 1, which has no extensions, and signs it with `issuer`.
pub fn to_version_1(certificate: &[u8], issuer: &impl rcgen::SigningKey) -> Vec<u8> {
    let convert = || {
        let mut parts = Vec::<Any>::from_der(certificate)?;
        let mut fields: Vec<Any> = parts[0].decode_as()?;
        // RFC 5280 §4.1: only the version and the fields of later versions have such tags.
        fields.retain(|field| !matches!(field.tag(), Tag::ContextSpecific { .. }));
        let signature = issuer.sign(&fields.to_der()?).expect("a key that signs");
        parts[0] = Any::encode_from(&fields)?;
        parts[2] = Any::encode_from(&BitString::from_bytes(&signature)?)?;
        parts.to_der()
    };
    convert().expect("a certificate")
}
