//! Each destination of `wingbeat serve` with the system's authorities, with a CA file, and without verification.

use std::io::Read as _;
use std::net::TcpListener;
use std::process::Command;

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
use rustls::{ServerConnection, StreamOwned};
use wingbeat_engine::testing::Server;
use wingbeat_testkit::{Folder, Identity, Program};

use crate::support::{accept, wingbeat};

const UNTRUSTED: &str = "no trusted authority has signed the server's certificate";
const SECRET: &str = "8d1f60c2a7b94e35d0c86f1b2a9e47d3";
const WEBHOOK_SECRET: &str = "whsec_q3Jx0mB7vTn5Lw2ZcK9aYd4RfH8uGs1E";

/// `line` has the options, with spaces between them. The server runs in `folder`.
fn serve(folder: &Folder, line: &str) -> Command {
    let mut command = wingbeat(&["serve", "--listen", "127.0.0.1:0", "--public", "news"]);
    command.args(line.split_whitespace()).current_dir(folder.join("."));
    command
}

/// Runs a server until it has logged all of `expected`.
fn logs(command: &mut Command, expected: &[&str]) {
    let has_all = |log: &str| expected.iter().all(|text| log.contains(text));
    Program::start(command).stderr.read_until(&format!("{expected:?}"), has_all);
}

/// A certificate as `openssl req -x509 -subj /CN=127.0.0.1` makes it, which rustls alone refuses.
fn self_signed() -> Identity {
    let key = KeyPair::generate().expect("a key");
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "127.0.0.1");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    Identity { certificate: params.self_signed(&key).expect("a certificate").pem(), key: key.serialize_pem() }
}

fn check_broker(folder: &Folder, broker: &str) {
    folder.write("other.pem", Identity::localhost().certificate);
    for (options, expected) in [
        ("", &["is marked as an authority"][..]),
        ("--broker-ca other.pem", &["is marked as an authority"]),
        ("--broker-ca certificate.pem", &["is connected"]),
        ("--broker-insecure", &["is connected", "is not verified"]),
    ] {
        logs(&mut serve(folder, &format!("{broker} {options}")), expected);
    }
}

#[test]
fn nats_follows_its_policy() {
    let folder = Folder::new("nats-policy");
    let [certificate, key] = self_signed().save(&folder);
    let Some(nats) = Server::nats(&format!("tls {{ cert_file: {certificate:?}, key_file: {key:?} }}")) else { return };
    check_broker(&folder, &format!("--nats tls://{}", nats.address()));
}

/// The program has both of rustls's providers and installs none, so a library that built its own configuration would
/// panic.
#[test]
fn nats_can_require_tls_although_the_url_does_not() {
    let folder = Folder::new("nats-requires-tls");
    let [certificate, key] = Identity::new(&["127.0.0.1"]).save(&folder);
    let Some(nats) = Server::nats(&format!("tls {{ cert_file: {certificate:?}, key_file: {key:?} }}")) else { return };
    let line = format!("--nats nats://{}", nats.address());
    logs(&mut serve(&folder, &line), &[UNTRUSTED]);
    logs(serve(&folder, &line).env("SSL_CERT_FILE", "certificate.pem"), &["NATS is connected"]);
}

#[test]
fn a_ca_file_for_nats_needs_no_authorities_of_the_system() {
    let folder = Folder::new("nats-no-roots");
    let [certificate, key] = Identity::new(&["127.0.0.1"]).save(&folder);
    let Some(nats) = Server::nats(&format!("tls {{ cert_file: {certificate:?}, key_file: {key:?} }}")) else { return };
    let line = format!("--nats tls://{} --broker-ca certificate.pem", nats.address());
    logs(serve(&folder, &line).env("SSL_CERT_FILE", "absent.pem"), &["NATS is connected"]);
}

#[test]
fn redis_follows_its_policy() {
    let folder = Folder::new("redis-policy");
    let [certificate, key] = self_signed().save(&folder);
    let tls =
        format!("port 0\ntls-port PORT\ntls-auth-clients no\ntls-cert-file {certificate:?}\ntls-key-file {key:?}");
    let Some(redis) = Server::redis(&tls) else { return };
    let broker = format!("--redis rediss://{}", redis.address());
    check_broker(&folder, &broker);
    logs(&mut serve(&folder, &format!("{broker}/#insecure")), &["is connected", "is not verified"]);
}

/// Accepts one connection, and returns whether the server sends a request on it.
fn gets_request(listener: &TcpListener, identity: &Identity) -> bool {
    let session = ServerConnection::new(identity.server_config()).expect("a session");
    StreamOwned::new(session, accept(listener)).read_exact(&mut [0]).is_ok()
}

#[test]
fn the_provider_and_the_webhook_each_follow_their_own_policy() {
    let folder = Folder::new("https-policy");
    let identity = Identity::new(&["127.0.0.1"]);
    identity.save(&folder);
    let mut sign = wingbeat(&["token", "jwt", r#"{"sub":"7","iss":"login","aud":"app"}"#]);
    let token =
        String::from_utf8(sign.env("WINGBEAT_JWT_SECRET", SECRET).output().expect("it runs").stdout).expect("text");
    for (options, expected, logged) in [
        ("--jwks-ca certificate.pem", [true, false], UNTRUSTED),
        ("--webhook-ca certificate.pem", [false, true], UNTRUSTED),
        ("--jwks-insecure", [true, false], "the certificate of --jwks is not verified"),
        ("--webhook-insecure", [false, true], "the certificate of --webhook is not verified"),
    ] {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a port"));
        let [provider, backend] = listeners.each_ref().map(|listener| listener.local_addr().expect("an address"));
        let line = format!(
            "--jwt-secret {SECRET} --jwks https://{provider}/keys --issuer login --audience app \
             --webhook https://{backend}/hook --webhook-secret {WEBHOOK_SECRET} {options}"
        );
        let mut server = Program::listening(&mut serve(&folder, &line));
        let has_fetched = gets_request(&listeners[0], &identity);
        let url = format!("ws://{}/socket/websocket?vsn=2.0.0&token={}", server.address(), token.trim());
        let _user = Program::start(&mut wingbeat(&["connect", "--linger", "60", &url]));
        assert_eq!([has_fetched, gets_request(&listeners[1], &identity)], expected, "{options}");
        server.stderr.up_to(logged);
    }
}

#[test]
fn the_rules_show_each_policy_and_options_that_cannot_apply_are_refused() {
    let folder = Folder::new("policies");
    folder.write("ca.pem", Identity::localhost().certificate);
    folder.write("empty.pem", "");
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = silent.local_addr().expect("an address").port().to_string();
    // `[::ffff:127.0.0.1]` is this machine, but in a spelling that counts as another host.
    for (line, is_valid, expected) in [
        ("--redis redis://127.0.0.1:PORT", true, "no TLS"),
        ("--redis rediss://127.0.0.1:PORT", true, "verified by the system's authorities"),
        ("--redis rediss://127.0.0.1:PORT/#insecure", true, "NOT verified"),
        ("--nats nats://127.0.0.1:PORT", true, "no TLS, unless the server requires it"),
        ("--nats nats://127.0.0.1:PORT --broker-ca ca.pem", true, "verified by the authorities in ca.pem"),
        ("--postgres postgres://127.0.0.1:PORT", true, "no TLS, or TLS, NOT verified"),
        (
            "--postgres postgres://127.0.0.1:PORT?sslmode=verify-ca&sslrootcert=ca.pem",
            true,
            "ca.pem, for any host name",
        ),
        ("--jwks https://127.0.0.1:PORT --jwks-ca ca.pem", true, "verified by the authorities in ca.pem"),
        ("--jwks http://127.0.0.1:PORT", true, "no TLS"),
        ("--jwks http://[::ffff:127.0.0.1]:PORT --jwks-allow-http", true, "--jwks has no TLS"),
        ("--jwks http://[::ffff:127.0.0.1]:PORT", false, "add --jwks-allow-http"),
        ("--jwks http://127.0.0.1:PORT --jwks-ca ca.pem", false, "found a URL without TLS"),
        ("--jwks https://127.0.0.1:PORT --jwks-ca ca.pem --jwks-insecure", false, "found both"),
        ("--jwks https://127.0.0.1:PORT --jwks-ca empty.pem", false, "WINGBEAT_JWKS_CA: expected certificates"),
        ("--webhook-insecure", false, "expected --webhook with https://"),
        ("--broker-insecure --postgres postgres://127.0.0.1:PORT", false, "use sslmode=require"),
        ("--broker-insecure --redis redis://127.0.0.1:PORT", false, "expected rediss://"),
        ("--broker-ca ca.pem --redis rediss://127.0.0.1:PORT/#insecure", false, "found both"),
        ("--broker-ca ca.pem --nats tls://127.0.0.1:PORT --broker-insecure", false, "found both"),
    ] {
        let line = line.replace("--jwks ", "--issuer login --audience app --jwks ");
        let line = line.replace("PORT", &port);
        let output = serve(&folder, &line).arg("--check").env("HOME", folder.join(".")).output().expect("it runs");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(output.status.success() == is_valid && said.contains(expected), "{line}: {said}");
    }
}
