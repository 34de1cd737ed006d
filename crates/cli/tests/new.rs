//! `wingbeat new`. `cargo xtask test projects` builds the created projects and runs their tests.

use std::fs;
use std::path::Path;
use std::process::Command;

use wingbeat_testkit::Folder;

use crate::support::place::Place;

#[test]
fn ch_x7_a_new_project_is_complete() {
    let place = Place::outside("whole");
    let made = place.wingbeat(&["new", "chat", "--git", "https://a.test/wingbeat"]);
    assert!(made.status.success(), "{made:?}");
    assert_eq!(place.entries(), ["chat"]);
    let stdout = String::from_utf8_lossy(&made.stdout);
    assert!(stdout.contains("cd chat\n") && stdout.contains("cargo run\n"), "{stdout}");
    let manifest = fs::read_to_string(place.0.join("chat/Cargo.toml")).unwrap();
    assert!(
        manifest.contains("\nwingbeat = { git = \"https://a.test/wingbeat\", default-features = false, "),
        "{manifest}"
    );
    assert!(!manifest.contains("[workspace]"), "{manifest}");
    let secret = fs::read_to_string(place.0.join("chat/.cargo/config.toml")).unwrap();
    let secret = secret.split('"').nth(1).unwrap();
    assert!(secret.len() == 64 && secret.bytes().all(|byte| byte.is_ascii_hexdigit()), "{secret}");
    let readme = fs::read_to_string(place.0.join("chat/README.md")).unwrap();
    assert!(readme.starts_with("# chat\n") && readme.lines().count() <= 30, "{readme}");
    assert_is_finished(&place);
}

#[test]
fn a_project_with_typescript_has_a_client_that_can_be_updated() {
    let place = Place::outside("typescript");
    let made = place.wingbeat(&["new", "chat", "--typescript", "--git", "https://a.test/wingbeat"]);
    assert!(String::from_utf8_lossy(&made.stdout).contains("cd chat\n    npm install\n"), "{made:?}");
    assert_is_finished(&place);
    let files = place.files();
    assert!(place.wingbeat(&["client", "--out", "chat/vendor/wingbeat"]).status.success());
    assert!(place.files() == files);
}

/// Checks that no placeholder is left in the project `chat`.
fn assert_is_finished(place: &Place) {
    // Skip the vendored browser client: its JSDoc has double braces, which would look like placeholders.
    for (path, content) in place.files().iter().filter(|(path, _)| !path.starts_with("chat/vendor/")) {
        assert!(!content.contains("{{"), "{path}");
    }
}

#[test]
fn ch_x7_a_project_gets_wingbeat_from_where_the_program_was_installed_from() {
    let place = Place(Folder::within(Path::new(env!("CARGO_TARGET_TMPDIR")), "installed"));
    fs::create_dir(place.0.join("bin")).unwrap();
    let program = place.0.join("bin/wingbeat");
    fs::hard_link(env!("CARGO_BIN_EXE_wingbeat"), &program).unwrap();
    // The list of packages as `cargo install --git` writes it.
    let package = format!("wingbeat-cli {} (git+https://a.test/wingbeat#0123abc)", env!("CARGO_PKG_VERSION"));
    let notes = serde_json::json!({ "installs": { package: { "bins": ["wingbeat"] } } });
    fs::write(place.0.join(".crates2.json"), notes.to_string()).unwrap();
    let made = Command::new(program).args(["new", "chat"]).current_dir(&*place.0).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    let manifest = fs::read_to_string(place.0.join("chat/Cargo.toml")).unwrap();
    let source = r#"git = "https://a.test/wingbeat", rev = "0123abc""#;
    for features in [r#"["axum", "log"]"#, r#"["testing"]"#] {
        let line = format!("\nwingbeat = {{ {source}, default-features = false, features = {features} }}\n");
        assert!(manifest.contains(&line), "{manifest}");
    }
}

#[test]
fn ch_x7_a_failed_call_leaves_no_files() {
    let place = Place::outside("refused");
    fs::create_dir(place.0.join("there")).unwrap();
    fs::write(place.0.join("there/mine"), "mine").unwrap();
    for (args, expected) in [
        (&["new", "there"][..], "exists already: please choose another name"),
        (&["new", "2nd"], "\"2nd\" cannot be a project's name: it must begin with an ASCII letter"),
        (&["new", "a/b"], "it can have only ASCII letters, digits, `-` and `_`"),
        (&["new", "tokio"], "Rust, cargo or a dependency of the project uses this name"),
        (&["new", "chat", "--path", "."], "--path .: this folder is not a checkout of Wingbeat"),
        (&["new", "chat", "--git", "a.test:wingbeat"], "--git a.test:wingbeat: expected a URL such as https://"),
    ] {
        let output = place.wingbeat(args);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{stderr}");
        assert!(stderr.contains(expected) && stderr.lines().count() == 1, "{stderr}");
        assert_eq!(place.entries(), ["there"]);
    }
    assert_eq!(fs::read_to_string(place.0.join("there/mine")).unwrap(), "mine");
}
