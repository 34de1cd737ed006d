//! Says what `cargo test` at the root of the project leaves out, because cargo does not.

use std::io::{self, Write as _};
use std::process::Command;

use serde_json::Value;

#[test]
fn cargo_test_covers_the_protocols_and_names_the_other_crates() {
    let output =
        Command::new(env!("CARGO")).args(["metadata", "--no-deps", "--format-version=1"]).current_dir("../..").output();
    let metadata: Value = serde_json::from_slice(&output.unwrap().stdout).unwrap();
    let tested = metadata["workspace_default_members"].as_array().unwrap();
    let crates = metadata["packages"].as_array().unwrap().iter().filter(|package| package["publish"].is_null());
    let left_out = crates.filter(|package| !tested.contains(&package["id"]));
    let names: Vec<_> = left_out.map(|package| package["name"].as_str().unwrap()).collect();
    assert!(!names.contains(&"wingbeat-websocket"), "{names:?}");
    assert!(!names.contains(&"wingbeat-phoenix"), "{names:?}");

    // The harness would capture `eprintln!`.
    let advice = "To test them, add `--workspace` or `-p NAME`.";
    writeln!(io::stderr(), "\nNOTE: plain `cargo test` leaves out {}.\n{advice}\n", names.join(", ")).unwrap();
}
