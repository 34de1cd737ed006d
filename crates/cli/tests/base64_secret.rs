//! `--jwt-secret-base64`, for backends that decode their secret before they sign.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::json;
use wingbeat_testkit::{Folder, Identity, Program, ask, upgrade};

use crate::support::{Ended, run, serve, wingbeat};

/// Neither is UTF-8, and the two alphabets of base64 write them differently.
const OLD: [u8; 32] = [0xfb; 32];
const NEW: [u8; 64] = [0xfe; 64];

fn sign(secret: &[u8]) -> String {
    wingbeat::supabase::sign(secret, &json!({ "sub": "7", "exp": 4_000_000_000_u64 })).unwrap()
}

fn accepts(server: &Program, token: &str) -> bool {
    let path = format!("/socket/websocket?vsn=2.0.0&token={}", token.trim());
    ask(server.address(), &upgrade(&path, "h", "")).starts_with("HTTP/1.1 101")
}

#[test]
fn the_decoded_bytes_are_the_secret() {
    let new = STANDARD.encode(NEW);
    let option = format!("--jwt-secret-base64={},{new}", URL_SAFE_NO_PAD.encode(OLD));
    let server = serve(&["--listen", "127.0.0.1:0", &option]);
    assert!(accepts(&server, &sign(&OLD)));
    assert!(accepts(&server, &sign(&NEW)));
    assert!(!accepts(&server, &sign(new.as_bytes())));
    assert!(accepts(&server, &run(&["token", "jwt", &option, r#"{"sub":"7"}"#], b"").stdout));
}

#[test]
fn an_unusable_secret_stops_the_start_and_is_not_shown() {
    let certificate = Identity::localhost().certificate;
    let bare_key: String = certificate.lines().filter(|line| !line.starts_with('-')).collect();
    for (secret, expected) in [
        ("0f3c9a1d7b5e4826!".repeat(4), "expected base64"),
        (STANDARD.encode(&OLD[..31]), "at least 32 bytes, found 31"),
        (URL_SAFE_NO_PAD.encode(STANDARD.decode(&bare_key).unwrap()), "found a public key; use --jwt-key"),
        (bare_key, "found a public key; use --jwt-key"),
        (STANDARD.encode(&certificate), "found a public key; use --jwt-key"),
    ] {
        let ended = run(&["--check", "--jwt-secret-base64", &secret], b"");
        assert_eq!(ended.status, Some(1), "{ended:?}");
        assert!(ended.stderr.contains(expected), "{ended:?}");
        assert!(!ended.stderr.contains(&secret[..8]), "{ended:?}");
    }
}

#[test]
fn a_file_may_have_the_line_breaks_of_an_encoder() {
    let folder = Folder::new("base64");
    let with_file = |variable: &str, content: String| {
        let mut command = wingbeat(&["serve", "--listen", "127.0.0.1:0"]);
        command.env(variable, folder.write("secret", content));
        command
    };
    let text = STANDARD.encode(NEW);
    let wrapped = |width: usize, end: &str| format!("{}{end}{}{end}", &text[..width], &text[width..]);
    for content in [wrapped(60, "\n"), wrapped(64, "\n"), wrapped(76, "\r\n")] {
        let server = Program::listening(&mut with_file("WINGBEAT_JWT_SECRET_BASE64_FILE", content));
        assert!(accepts(&server, &sign(&NEW)));
    }
    for (variable, content) in [
        ("WINGBEAT_JWT_SECRET_FILE", wrapped(64, "\n")),
        ("WINGBEAT_JWT_SECRET_BASE64_FILE", format!("{}\n{text}", URL_SAFE_NO_PAD.encode(OLD))),
    ] {
        let ended = Ended::of(with_file(variable, content).arg("--check").spawn().unwrap());
        assert!(ended.stderr.contains("expected one line in the file, found 2"), "{ended:?}");
    }
    for content in [wrapped(64, " \n"), wrapped(76, "\t\r\n"), wrapped(64, "\n").replacen('\n', " \n", 1)] {
        let ended = Ended::of(with_file("WINGBEAT_JWT_SECRET_BASE64_FILE", content).arg("--check").spawn().unwrap());
        assert!(ended.stderr.contains("found a space around a line"), "{ended:?}");
    }
}
