//! `wingbeat client`. `cargo xtask test client` installs the package with npm and uses it.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};

use serde_json::Value;

use crate::support::place::Place;

/// Runs the command, and returns what it printed.
fn write(place: &Place, out: &str) -> String {
    let output = place.wingbeat(&["client", "--out", out]);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Changes the list of files in the manifest of the package `client`, as if another version had written it.
fn edit_list(place: &Place, edit: impl FnOnce(&mut Vec<Value>)) {
    let file = place.0.join("client/package.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    edit(manifest["files"].as_array_mut().unwrap());
    fs::write(file, manifest.to_string()).unwrap();
}

fn assert_refused(place: &Place, out: &str, expected: &str) {
    let before = place.files();
    let output = place.wingbeat(&["client", "--out", out]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{out}: {stderr}");
    assert!(stderr.contains(expected) && stderr.lines().count() == 1, "{out}: {stderr}");
    assert!(place.files() == before, "{out}: files have changed");
}

#[test]
fn the_package_lists_its_files_and_goes_to_a_new_or_empty_folder() {
    let place = Place::outside("client-new");
    assert!(write(&place, ".").contains("npm install .\n"));
    let mut files = place.files();
    let manifest: Value = serde_json::from_str(&files.remove("package.json").unwrap()).unwrap();
    assert_eq!(manifest["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(manifest["files"], Value::from_iter(files.keys().cloned()));
    assert!(files["wingbeat/socket.d.ts"].contains("class Socket"));
    assert!(files["wingbeat.cjs"].contains("\nexports.Socket = Socket;\n"));
    assert!(files["backend.cjs"].contains("\nexports.Api = Api;\n"));
    assert!(files["backend.d.cts"].contains("\"./backend/api.cjs\""));
    assert!(files["stream.cjs"].contains("\nexports.resumableFetch = resumableFetch;\n"));
    assert!(write(&place, "vendor/wingbeat").contains("npm install ./vendor/wingbeat\n"));
}

#[test]
fn an_update_changes_only_files_of_the_package() {
    let place = Place::outside("client-update");
    write(&place, "client");
    place.0.write("client/wingbeat/notes.txt", "mine");
    let wanted = place.files();
    let inode = || fs::metadata(place.0.join("client/wingbeat/socket.d.ts")).unwrap().ino();
    let unchanged = inode();

    place.0.write("client/wingbeat.js", "older");
    place.0.write("client/older/module.js", "older");
    edit_list(&place, |files| files.push("older/module.js".into()));
    fs::remove_file(place.0.join("client/wingbeat.d.ts")).unwrap();
    write(&place, "client");

    assert!(place.files() == wanted);
    assert!(!place.0.join("client/older").exists());
    assert_eq!(inode(), unchanged);
}

#[test]
fn other_folders_are_refused() {
    let place = Place::outside("client-others");
    place.0.write("notes/a.txt", "mine");
    place.0.write("namesake/package.json", r#"{ "name": "wingbeat", "files": ["wingbeat.js"] }"#);
    place.0.write("broken/package.json", "{");
    for out in ["notes", "namesake", "broken", "."] {
        assert_refused(&place, out, "expected an empty folder or a package that `wingbeat client` wrote");
    }
    for out in ["notes/a.txt", "notes/a.txt/client", "missing/../namesake"] {
        assert_refused(&place, out, &format!("cannot write the package to {out}: "));
    }
    assert!(!place.0.join("missing").exists());
}

#[test]
fn an_update_that_would_touch_other_files_is_refused() {
    let place = Place::outside("client-guards");
    write(&place, "client");
    place.0.write("outside/mine.js", "mine");
    symlink(place.0.join("outside"), place.0.join("client/link")).unwrap();
    for (path, expected) in [
        ("../outside/mine.js", "expected paths inside the package"),
        (place.0.join("outside/mine.js").to_str().unwrap(), "expected paths inside the package"),
        ("link/mine.js", "expected a file or folder at link, found a link"),
    ] {
        edit_list(&place, |files| files.push(path.into()));
        assert_refused(&place, "client", expected);
        edit_list(&place, |files| drop(files.pop()));
    }
    edit_list(&place, |files| files.retain(|path| path != "README.md"));
    place.0.write("client/README.md", "mine");
    assert_refused(&place, "client", "README.md is not a file of the package");
}
