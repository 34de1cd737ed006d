//! The options of `wingbeat serve` for addresses, Unix sockets, TLS and the PROXY protocol.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::process::Command;

use wingbeat_testkit::{Folder, Identity, Program, dial};

use crate::support;

const REQUEST: &[u8] = b"GET /live HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";

fn serve(args: &[&str]) -> Program {
    support::serve(&[&["--public", "news:*", "--state", "off"], args].concat())
}

/// Sends a probe, and returns the status of the response.
fn status(mut stream: impl Read + Write) -> std::io::Result<String> {
    stream.write_all(REQUEST)?;
    stream.flush()?;
    let mut answer = [0; 12];
    stream.read_exact(&mut answer)?;
    Ok(String::from_utf8_lossy(&answer[9..]).into_owned())
}

#[test]
fn a_unix_socket_alone_or_beside_an_address() {
    let folder = Folder::new("unix");
    let path = folder.arg("a.sock");
    let mut server = serve(&["--unix", &path]);
    assert_eq!(server.place, format!("unix:{path}"));
    assert_eq!(status(UnixStream::connect(&path).expect("it listens")).expect("an answer"), "200");
    server.signal("TERM");
    assert!(server.wait().success());
    assert!(!std::fs::exists(&path).expect("a path"), "the file is gone");

    let mut server = serve(&["--unix", &path, "--listen", "127.0.0.1:0"]);
    assert_eq!(server.stdout.next(), Some(format!("listening on unix:{path}")));
    assert_eq!(status(UnixStream::connect(&path).expect("it listens")).expect("an answer"), "200");
    assert!(server.place.starts_with("http://"), "an address first");
    assert_eq!(status(dial(server.address())).expect("an answer"), "200");
}

#[test]
fn sighup_reads_the_tls_files_again() {
    let folder = Folder::new("tls");
    let (chain, key) = (folder.arg("chain.pem"), folder.arg("key.pem"));
    let renew = || {
        let own = Identity::localhost();
        // Write the certificate in UTF-16, as Windows PowerShell 5 does, and the key in quotes with `\n` for line
        // breaks, as in an environment variable.
        let utf16: Vec<_> = format!("\u{FEFF}{}", own.certificate).encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&chain, utf16).expect("a file");
        std::fs::write(&key, format!("{:?}", own.key)).expect("a file");
        own
    };
    let first = renew();
    let args = ["--listen", "127.0.0.1:0", "--tls-cert", &chain, "--tls-key", &key];
    let mut server = serve(&args);
    assert!(server.place.starts_with("https://"));
    let address = server.address();
    assert_eq!(status(first.encrypt(dial(address))).expect("an answer"), "200");
    let second = renew();
    server.signal("HUP");
    server.stderr.up_to("reloaded the TLS certificates");
    assert_eq!(status(second.encrypt(dial(address))).expect("an answer"), "200");
    assert!(status(first.encrypt(dial(address))).is_err());
    std::fs::write(&key, "nothing").expect("a file");
    server.signal("HUP");
    server.stderr.up_to("there is no private key in it");
    assert_eq!(status(second.encrypt(dial(address))).expect("an answer"), "200", "it goes on with what it had");
}

/// Kubernetes renews a mounted secret in this way.
#[test]
fn a_swap_of_a_symlink_renews_the_certificate() {
    let mount = Folder::new("mount");
    let install = |identity: &Identity| {
        let version = Folder::new("version");
        version.write("chain", &identity.certificate);
        version.write("key", &identity.key);
        std::os::unix::fs::symlink(version.arg(""), mount.arg("next")).expect("a link");
        std::fs::rename(mount.arg("next"), mount.arg("data")).expect("a swap");
        version
    };
    let _first = install(&Identity::localhost());
    let (chain, key) = (mount.arg("data/chain"), mount.arg("data/key"));
    let mut server = serve(&["--listen", "127.0.0.1:0", "--tls-cert", &chain, "--tls-key", &key]);
    let renewed = Identity::localhost();
    let _second = install(&renewed);
    server.stderr.up_to("reloaded the TLS certificates");
    assert_eq!(status(renewed.encrypt(dial(server.address()))).expect("an answer"), "200");
}

#[test]
#[cfg(feature = "dev-cert")]
fn dev_cert_creates_a_certificate() {
    let server = serve(&["--listen", "127.0.0.1:0", "--dev-cert"]);
    let stranger = Identity::localhost();
    let error = status(stranger.encrypt(dial(server.address()))).expect_err("nobody trusts it");
    assert!(error.to_string().contains("invalid peer certificate"), "{error}");
}

#[test]
fn the_proxy_protocol_is_required() {
    let args = ["--listen", "127.0.0.1:0", "--proxy-protocol", "--trusted-proxy", "127.0.0.0/8"];
    let server = serve(&args);
    assert!(status(dial(server.address())).is_err(), "no PROXY header");
    let mut stream = dial(server.address());
    stream.write_all(b"PROXY TCP4 192.0.2.7 127.0.0.1 5555 80\r\n").expect("space");
    assert_eq!(status(stream).expect("an answer"), "200");
}

#[test]
fn wrong_options_are_errors() {
    for (args, expected) in [
        (&["--trusted-proxy", "localhost"][..], "is not a network such as"),
        (&["--tls-cert", "/nowhere/a", "--tls-key", "/nowhere/b"], "cannot read /nowhere/a"),
        (&["--unix", "/nowhere/a.sock"], "cannot listen on /nowhere/a.sock: "),
        (&["--unix", "/nowhere/a.sock", "--dev-cert"], "--tls-cert and --dev-cert need a TCP address"),
        (&["--tls-cert", "/nowhere/a"], "--tls-key"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_wingbeat"));
        let output =
            command.args(["serve", "--public", "news:*", "--state", "off"]).args(args).output().expect("the binary");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(expected), "{args:?}: {stderr}");
    }
}
