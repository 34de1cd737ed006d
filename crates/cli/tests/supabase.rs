//! The keys of `wingbeat serve --supabase`: secret keys, and the JWKS file.

use serde_json::json;
use wingbeat::supabase::sign;
use wingbeat_testkit::{Folder, Program, ask_to_end};

use crate::support::serve;

/// Broadcasts through HTTP with this key, and returns the response.
fn broadcast(server: &Program, key: &str, is_private: bool) -> String {
    let request = format!(
        "POST /realtime/v1/api/broadcast/room/events/e?private={is_private} HTTP/1.1\r\nhost: localhost\r\n\
         connection: close\r\napikey: {key}\r\ncontent-length: 2\r\n\r\n{{}}"
    );
    ask_to_end(server.address(), &request)["HTTP/1.1 ".len()..].to_owned()
}

#[test]
fn only_secret_keys_may_use_private_channels() {
    let keys = ["--supabase-anon-key", "sb_publishable_1", "--supabase-secret-key", "sb_secret_1, sb_secret_2"];
    let server = serve(&[&["--listen", "127.0.0.1:0", "--supabase"], &keys[..]].concat());
    for (key, expected) in [("sb_secret_1", "202"), ("sb_secret_2", "202"), ("sb_publishable_1", "403")] {
        assert_eq!(&broadcast(&server, key, true)[..3], expected, "{key}");
    }
    let refusal = broadcast(&server, "sb_secret_3", false);
    assert!(refusal.starts_with("401") && refusal.contains("Invalid API key"), "{refusal}");
}

#[test]
fn sighup_reads_the_jwks_file_again() {
    let folder = Folder::new("jwks");
    let path = folder.arg("jwks.json");
    // "eHh4" and "eXl5" are "xxx" and "yyy" in base64.
    let write = |k: &str| std::fs::write(&path, json!({ "keys": [{ "kty": "oct", "k": k.repeat(11) }] }).to_string());
    let tokens = ["xxx", "yyy"].map(|secret| sign(secret.repeat(11), &json!({ "role": "anon", "exp": u32::MAX })));
    let [old, new] = tokens.map(|token| token.expect("a token"));
    let statuses =
        |server: &Program| [&*old, &new, "sb_secret_1"].map(|key| broadcast(server, key, false)[..3].to_owned());
    write("eHh4").expect("a file");
    let args =
        ["--listen", "127.0.0.1:0", "--supabase", "--supabase-jwks", &path, "--supabase-secret-key", "sb_secret_1"];
    let mut server = serve(&args);
    assert_eq!(statuses(&server), ["202", "401", "202"]);
    write("eXl5").expect("a file");
    server.signal("HUP");
    let log = server.stderr.up_to("reloaded the keys");
    assert!(!log.contains("certificates"), "this server has no TLS: {log}");
    assert_eq!(statuses(&server), ["401", "202", "202"]);
    std::fs::write(&path, "{\"keys\": [").expect("a file");
    server.signal("HUP");
    assert!(server.stderr.up_to("the old ones stay").contains("jwks.json: not a set of keys"));
    assert_eq!(statuses(&server), ["401", "202", "202"]);
    std::fs::write(&path, r#"{"keys": [{"kty": "EC", "crv": "P-521", "kid": "next"}]}"#).expect("a file");
    server.signal("HUP");
    assert!(server.stderr.up_to("reloaded the keys").contains("the key \"next\" cannot be used: the crv \"P-521\""));
    assert_eq!(statuses(&server), ["401", "401", "202"], "a set without a usable key withdraws the old one");
}
