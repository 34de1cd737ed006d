//! Tests the login with a credentials file, on a server that trusts an operator's keys as `nsc` sets it up.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use nkeys::KeyPair;
use serde_json::{Value, json};
use wingbeat_channels::pubsub::Adapter as _;
use wingbeat_engine::testing::Server;
use wingbeat_nats::Nats;
use wingbeat_testkit::{Folder, eventually_async};

use crate::node::Node;

fn token(issuer: &KeyPair, subject: &KeyPair, claims: Value) -> String {
    let header = json!({ "typ": "JWT", "alg": "ed25519-nkey" });
    let claims = json!({ "iss": issuer.public_key(), "sub": subject.public_key(), "iat": 1, "nats": claims });
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = issuer.sign(signed.as_bytes()).expect("a signature");
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// The configuration of a server that knows only this account and the system account.
fn config(account: &KeyPair) -> String {
    let (operator, system) = (KeyPair::new_operator(), KeyPair::new_account());
    let limits = json!({ "subs": -1, "conn": -1, "data": -1, "payload": -1, "wildcards": true });
    let claims = json!({ "type": "account", "version": 2, "limits": limits });
    let accounts =
        [account, &system].map(|key| format!("{}: {:?}", key.public_key(), token(&operator, key, claims.clone())));
    let operator = token(&operator, &operator, json!({ "type": "operator", "version": 2 }));
    let (system, accounts) = (system.public_key(), accounts.join(", "));
    format!("operator: {operator:?}\nsystem_account: {system}\nresolver: MEMORY\nresolver_preload {{ {accounts} }}")
}

/// The credentials file of a new user of this account.
fn credentials(account: &KeyPair) -> String {
    let user = KeyPair::new_user();
    let token = token(account, &user, json!({ "type": "user", "version": 2, "subs": -1, "data": -1, "payload": -1 }));
    let block = |name, text| format!("-----BEGIN {name}-----\n{text}\n------END {name}------\n");
    block("NATS USER JWT", token) + &block("USER NKEY SEED", user.seed().expect("a seed"))
}

#[tokio::test]
async fn a_node_that_is_refused_after_a_restart_reads_its_credentials_again() {
    let (folder, [old, new]) = (Folder::new("credentials"), [(); 2].map(|()| KeyPair::new_account()));
    let (included, file) = (folder.write("accounts.conf", config(&old)), folder.write("user.creds", credentials(&old)));
    // The path is relative to the server's own folder.
    let relative = included.strip_prefix(std::env::temp_dir()).expect("it is there").display();
    let Some(mut server) = Server::nats(&format!("include \"../{relative}\"")) else { return };
    let node = Node::start(Nats::connect(server.url()).with_credentials_file(&file));
    assert!(node.adapter.is_connected());
    server.kill();
    eventually_async("the node notices", async || !node.adapter.is_connected()).await;
    fs::write(&included, config(&new)).expect("it can be written");
    server.start();
    assert!(!Node::start(Nats::connect(server.url()).with_credentials_file(&file)).adapter.is_connected());
    // The file is saved as Windows PowerShell 5 does it (UTF-16 with a byte order mark and CRLF), and lacks its last
    // line end.
    let saved = format!("\u{FEFF}{}", credentials(&new).trim_end().replace('\n', "\r\n"));
    fs::write(&file, saved.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("it can be written");
    node.reaches(&Node::start(Nats::connect(server.url()).with_credentials_file(&file))).await;
}
