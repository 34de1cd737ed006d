//! Tests login, TLS and the choice of a host with a real PostgreSQL.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, DnType, GeneralSubtree, IsCa, Issuer, KeyPair, NameConstraints};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_channels::{Config, Endpoint, not_found};
use wingbeat_engine::testing::{HeldPort, Server};
use wingbeat_postgres::Postgres;

/// This limit only ends a test that hangs. Without optimisation, a login with SCRAM takes seconds on a busy machine.
const CONNECT_SECONDS: u64 = 120;

/// Starts an endpoint, and returns whether its adapter is connected.
fn start(text: &str) -> Result<bool, String> {
    let adapter = Arc::new(Postgres::connect(text).with_connect_timeout(Duration::from_secs(CONNECT_SECONDS)));
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let _running =
        Endpoint::new(config).with_adapter(adapter.clone()).start(not_found()).map_err(|it| it.to_string())?;
    Ok(adapter.is_connected())
}

/// A connection string for the server under the name `db.test`. In `parameters`, `~` stands for the server's folder.
fn string(server: &Server, parameters: &str) -> String {
    let parameters = parameters.replace('~', &server.folder().to_string_lossy());
    let address = server.address().replace(':', " port=");
    format!("user=postgres host=db.test hostaddr={address} connect_timeout={CONNECT_SECONDS} {parameters}")
}

#[track_caller]
fn check(server: &Server, cases: &[(&str, bool)]) {
    for &(parameters, connects) in cases {
        assert_eq!(start(&string(server, parameters)), Ok(connects), "{parameters}");
    }
}

fn write(server: &Server, name: &str, text: &str) {
    fs::write(server.folder().join(name), text).unwrap();
}

/// Restarts the server with this certificate, and with `rules` as its `pg_hba.conf`.
fn serve(server: &mut Server, identity: &Identity, rules: &str) {
    server.stop();
    // PostgreSQL requires a key file that only its own user can read. `postmaster.opts` has these permissions and is
    // not needed, so it becomes the key file.
    let key = server.folder().join("server.key");
    if !key.exists() {
        fs::rename(server.folder().join("postmaster.opts"), key).unwrap();
    }
    identity.save(server, "server");
    write(server, "postgresql.auto.conf", "ssl = on");
    write(server, "pg_hba.conf", rules);
    server.start();
}

const ONLY_TLS: &str = "hostssl all all all trust";

/// A certificate and its key.
struct Identity {
    params: CertificateParams,
    key: KeyPair,
    der: Vec<u8>,
}

impl Identity {
    fn new(common_name: &str, issuer: Option<&Self>, change: fn(&mut CertificateParams)) -> Self {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.distinguished_name.push(DnType::CommonName, common_name);
        change(&mut params);
        let certificate = match issuer {
            Some(issuer) => params.signed_by(&key, &Issuer::from_params(&issuer.params, &issuer.key)),
            None => params.self_signed(&key),
        };
        Self { params, key, der: certificate.unwrap().der().to_vec() }
    }

    /// Creates a certificate of X.509 version 1, as `openssl x509 -req` does before OpenSSL 3.2.
    fn version_1(common_name: &str, issuer: &Self, change: fn(&mut CertificateParams)) -> Self {
        let identity = Self::new(common_name, Some(issuer), change);
        Self { der: wingbeat_testkit::to_version_1(&identity.der, &issuer.key), ..identity }
    }

    fn save(&self, server: &Server, name: &str) {
        let body = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, &self.der);
        let pem = format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
        write(server, &format!("{name}.crt"), &pem);
        write(server, &format!("{name}.key"), &self.key.serialize_pem());
    }
}

fn plain(_: &mut CertificateParams) {}

fn authority(params: &mut CertificateParams) {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

fn named(params: &mut CertificateParams) {
    params.subject_alt_names = vec![rcgen::SanType::DnsName("db.test".try_into().unwrap())];
}

#[tokio::test]
async fn a_node_takes_the_first_host_that_is_a_writable_primary() {
    let (Some(primary), Some(mut replica)) = (Server::postgres(""), Server::postgres("")) else { return };
    replica.stop();
    write(&replica, "standby.signal", "");
    replica.start();
    let closed = HeldPort::take();
    let others = format!("postgres://postgres@{},{}", closed.address(), replica.address());
    assert_eq!(start(&others), Ok(false));
    assert_eq!(start(&format!("{others},{}", primary.address())), Ok(true));
}

#[tokio::test]
async fn a_unix_socket_needs_no_tls() {
    let Some(server) = Server::postgres("") else { return };
    check(&server, &[("hostaddr='' host=~ sslmode=verify-full", true), ("sslmode=require", false)]);
}

#[tokio::test]
async fn only_allow_and_prefer_adapt_to_the_server() {
    let Some(mut server) = Server::postgres("") else { return };
    for (rules, is_tls) in [(ONLY_TLS, true), ("hostnossl all all all trust", false)] {
        serve(&mut server, &Identity::new("any", None, plain), rules);
        check(
            &server,
            &[("sslmode=disable", !is_tls), ("sslmode=allow", true), ("", true), ("sslmode=require", is_tls)],
        );
    }
}

#[tokio::test]
async fn the_certificates_of_the_web_and_of_the_manual_are_verified() {
    let Some(mut server) = Server::postgres("") else { return };
    let (root, own) = (Identity::new("root", None, authority), Identity::new("db.test", None, authority));
    Identity::new("root", None, authority).save(&server, "other");
    for (identity, root) in [
        (&Identity::new("db.other", Some(&root), named), &root),
        (&Identity::new("*.test", Some(&root), plain), &root),
        (&Identity::version_1("db.test", &root, plain), &root),
        (&own, &own),
    ] {
        root.save(&server, "root");
        serve(&mut server, identity, "host all all all trust");
        let cases = [
            ("sslmode=require ssl_max_protocol_version=TLSv1.2", true),
            ("sslmode=verify-full sslrootcert=~/root.crt", true),
            ("sslmode=verify-full sslrootcert=~/root.crt host=db.other", false),
            ("sslmode=verify-ca sslrootcert=~/root.crt host=db.other", true),
            ("sslmode=require sslrootcert=~/other.crt", false),
            ("sslmode=prefer sslrootcert=~/other.crt", false),
            ("sslrootcert=system", false),
        ];
        check(&server, &cases);
    }
}

#[tokio::test]
async fn dates_and_the_limits_of_an_issuer_hold_for_all_certificates() {
    let Some(mut server) = Server::postgres("") else { return };
    let root = Identity::new("root", None, authority);
    let early = Identity::new("db.test", None, |it| it.not_before = rcgen::date_time_ymd(4000, 1, 1));
    let no_authority = Identity::new("root", None, |it| it.is_ca = IsCa::ExplicitNoCa);
    let constrained = Identity::new("root", None, |params| {
        authority(params);
        let permitted_subtrees = vec![GeneralSubtree::DnsName("other".into())];
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    });
    for (identity, root) in [
        (&early, &early),
        (&Identity::version_1("db.test", &root, |it| it.not_after = rcgen::date_time_ymd(2000, 1, 1)), &root),
        (&Identity::version_1("db.test", &no_authority, plain), &no_authority),
        (&Identity::new("db.test", Some(&no_authority), named), &no_authority),
        (&Identity::new("db.test", Some(&constrained), plain), &constrained),
    ] {
        root.save(&server, "root");
        serve(&mut server, identity, ONLY_TLS);
        check(&server, &[("sslmode=require", true), ("sslmode=verify-full sslrootcert=~/root.crt", false)]);
    }
}

/// PostgreSQL does not start with a wrong key, so this test plays the server until the handshake ends.
#[tokio::test]
async fn a_server_must_have_the_key_of_its_certificate() {
    let root = Identity::new("root", None, authority);
    for identity in [Identity::new("db.test", Some(&root), named), Identity::version_1("db.test", &root, plain)] {
        for (version, is_own) in rustls::ALL_VERSIONS.iter().flat_map(|&it| [(it, true), (it, false)]) {
            let key = if is_own { &identity.key } else { &root.key }.serialize_der().try_into().unwrap();
            let key = rustls::crypto::ring::sign::any_supported_type(&key).unwrap();
            let resolver = SingleCertAndKey::from(CertifiedKey::new(vec![identity.der.clone().into()], key));
            let config = rustls::ServerConfig::builder_with_provider(wingbeat_tls::provider().unwrap().clone());
            let config = config.with_protocol_versions(&[version]).unwrap().with_no_client_auth();
            let config = Arc::new(config.with_cert_resolver(Arc::new(resolver)));
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let url = format!("postgres://u@{}?sslmode=require", listener.local_addr().unwrap());
            let handshake = std::thread::spawn(move || {
                let (mut stream, _) = listener.accept().unwrap();
                stream.read_exact(&mut [0; 8]).and_then(|()| stream.write_all(b"S")).unwrap();
                rustls::ServerConnection::new(config).unwrap().complete_io(&mut stream).is_ok()
            });
            assert_eq!(start(&url), Ok(false));
            assert_eq!(handshake.join().unwrap(), is_own, "{version:?}");
        }
    }
}

#[tokio::test]
async fn a_password_comes_from_the_string_or_from_a_file() {
    let Some(mut server) = Server::postgres("password_encryption = scram-sha-256") else { return };
    let (client, wire) = tokio_postgres::connect(&server.url(), tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(wire);
    client.batch_execute("ALTER ROLE postgres PASSWORD 'a b'").await.unwrap();
    serve(&mut server, &Identity::new("any", None, plain), "host all all all scram-sha-256");
    write(&server, "passwords", "db.test:*:postgres:postgres:a b");
    let cases = [
        ("password='a b' channel_binding=require", true),
        ("password='a b' channel_binding=require sslmode=disable", false),
        ("passfile=~/passwords", true),
        ("passfile=~/passwords password=wrong", false),
        ("passfile=~/passwords host=db.other", false),
    ];
    check(&server, &cases);
}

#[tokio::test]
async fn a_node_logs_in_with_a_certificate_and_wrong_files_stop_its_start() {
    let Some(mut server) = Server::postgres("ssl_ca_file = 'root.crt'") else { return };
    let root = Identity::new("root", None, authority);
    root.save(&server, "root");
    Identity::new("postgres", Some(&root), named).save(&server, "new");
    Identity::version_1("postgres", &root, plain).save(&server, "old");
    serve(&mut server, &root, "hostssl all all all cert");
    let cases = [
        ("sslcert=~/new.crt sslkey=~/new.key", true),
        ("sslcert=~/old.crt sslkey=~/old.key", true),
        ("sslcert=~/new.crt sslkey=~/new.key sslcertmode=disable", false),
    ];
    check(&server, &cases);
    for (parameters, expected) in [
        ("sslcert=~/new.crt sslkey=~/old.key", "does not belong"),
        ("sslmode=require sslrootcert=~/absent", "cannot read"),
        ("sslrootcert=~/root.key", "expected certificates"),
    ] {
        let error = start(&string(&server, parameters)).expect_err(parameters);
        assert!(error.contains(expected), "{error}");
    }
}
