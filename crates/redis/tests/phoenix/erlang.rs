//! The tests that ask a real Erlang, through `oracle.escript`. `cargo xtask test erlang` installs it, and runs the
//! tests whose path contains `erlang::`. So all tests that need it must be in this module.

mod terms;

use std::io::Write as _;
use std::process::{Command, Stdio};
use std::thread;

use wingbeat_engine::testing::find_or_skip;

use super::app::hex;
use super::published::Case;
use super::{cluster, published};

#[tokio::test]
async fn payloads_of_clients_become_the_terms_that_phoenix_can_send() {
    let Some(cases) = published::publish_payloads_of_clients().await else { return };
    assert_decodes(&cases);
}

#[tokio::test]
async fn the_packet_after_dropped_broadcasts_is_intact() {
    let Some(case) = published::publish_after_dropped_broadcasts().await else { return };
    assert_decodes(&[case]);
}

#[tokio::test]
async fn the_packets_of_a_cluster_are_intact() {
    let Some(cases) = cluster::publish_in_a_cluster().await else { return };
    assert_decodes(&cases);
}

#[tokio::test]
async fn the_packet_after_a_restart_of_redis_is_intact() {
    let Some(case) = cluster::publish_after_a_restart().await else { return };
    assert_decodes(&[case]);
}

/// Runs a command of the script, and returns its output. Without Erlang, it skips the test and returns `None`.
fn run(command: &str, input: &str) -> Option<String> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/phoenix/oracle.escript");
    let mut escript = Command::new(find_or_skip("escript", "cargo xtask test erlang")?);
    let child = escript.args([script, command]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut child = child.expect("escript starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    let output = thread::scope(|scope| {
        scope.spawn(move || stdin.write_all(input.as_bytes()));
        child.wait_with_output().expect("escript ends")
    });
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{text}");
    Some(text)
}

/// Checks that the bytes of each case decode to exactly the value of its Erlang expression.
fn assert_decodes(cases: &[Case]) {
    let lines: String = cases.iter().map(|(bytes, source)| format!("{} {source}.\n", hex(bytes))).collect();
    if let Some(output) = run("compare", &lines) {
        assert_eq!(output, format!("{} equal\n", cases.len()));
    }
}

/// The Erlang expression of a binary.
fn binary(bytes: impl AsRef<[u8]>) -> String {
    format!("binary:decode_hex(<<\"{}\">>)", hex(bytes.as_ref()))
}
