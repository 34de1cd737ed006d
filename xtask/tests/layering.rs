//! Checks the layers of ARCHITECTURE.md and docs/internals/code-map.md: which crates and files may import which others.

use std::fs;
use std::path::Path;

use cargo_metadata::DependencyKind;

use crate::imports::Imports;
use crate::sources::{METADATA, code, is_test, read, root, rust_files};

/// A published crate: the crates of this project that it may import, and the external ones that it must not.
struct CrateRules {
    name: &'static str,
    imports: &'static [&'static str],
    never: &'static [&'static str],
}

const RUNTIME: &[&str] =
    &["tokio", "mio", "hyper", "hyper-util", "futures-util", "socket2", "tracing", "rustix", "libc"];

const CRATE_RULES: &[CrateRules] = &[
    CrateRules { name: "wingbeat-base", imports: &[], never: &["mio", "http", "hyper", "serde", "serde_json"] },
    CrateRules { name: "wingbeat-websocket", imports: &[], never: &["serde", "serde_json", "axum"] },
    CrateRules { name: "wingbeat-phoenix", imports: &[], never: &["http", "httparse", "axum"] },
    CrateRules { name: "wingbeat-tls", imports: &["wingbeat-base"], never: RUNTIME },
    CrateRules { name: "wingbeat-token", imports: &["wingbeat-base"], never: &["mio", "http", "hyper", "axum"] },
    CrateRules {
        name: "wingbeat-transport",
        imports: &["wingbeat-base", "wingbeat-tls", "wingbeat-websocket"],
        never: &["serde", "serde_json"],
    },
    CrateRules {
        name: "wingbeat-channels",
        imports: &["wingbeat-base", "wingbeat-token", "wingbeat-transport", "wingbeat-phoenix", "wingbeat-websocket"],
        never: &["mio", "clap"],
    },
    CrateRules {
        name: "wingbeat-jwt",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-client", "wingbeat-phoenix", "wingbeat-websocket"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-supabase",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-jwt", "wingbeat-transport", "wingbeat-phoenix"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-rooms",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-transport", "wingbeat-phoenix"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-engine",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-tls"],
        never: &["mio", "hyper", "axum", "clap", "async-nats", "redis", "tokio-postgres"],
    },
    CrateRules {
        name: "wingbeat-nats",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-engine", "wingbeat-tls"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-redis",
        imports: &[
            "wingbeat-base",
            "wingbeat-channels",
            "wingbeat-engine",
            "wingbeat-phoenix",
            "wingbeat-token",
            "wingbeat-tls",
        ],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-postgres",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-engine", "wingbeat-tls"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-client",
        imports: &["wingbeat-base", "wingbeat-websocket", "wingbeat-tls"],
        never: &["mio", "serde", "serde_json", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-channels-client",
        imports: &["wingbeat-base", "wingbeat-client", "wingbeat-phoenix", "wingbeat-websocket"],
        never: &["mio", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-inspector",
        imports: &[
            "wingbeat-base",
            "wingbeat-channels",
            "wingbeat-client",
            "wingbeat-transport",
            "wingbeat-phoenix",
            "wingbeat-websocket",
        ],
        never: &["mio", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat",
        imports: &[
            "wingbeat-base",
            "wingbeat-channels",
            "wingbeat-channels-client",
            "wingbeat-client",
            "wingbeat-inspector",
            "wingbeat-jwt",
            "wingbeat-nats",
            "wingbeat-postgres",
            "wingbeat-redis",
            "wingbeat-rooms",
            "wingbeat-supabase",
            "wingbeat-transport",
            "wingbeat-phoenix",
            "wingbeat-websocket",
        ],
        never: &["clap"],
    },
    CrateRules { name: "wingbeat-chat", imports: &["wingbeat"], never: &["clap"] },
    CrateRules { name: "wingbeat-standalone", imports: &["wingbeat", "wingbeat-base", "wingbeat-tls"], never: &[] },
    CrateRules {
        name: "wingbeat-cli",
        imports: &["wingbeat-base", "wingbeat", "wingbeat-chat", "wingbeat-standalone", "wingbeat-tls"],
        never: &[],
    },
];

/// Crates without IO. They import no runtime, and are `no_std`, so that code with clocks, threads or sockets does not
/// compile.
const PURE_CRATES: &[&str] = &["websocket", "phoenix"];

/// In other crates, the first comments of a file promise the same with this sentence. Such a file takes the time as an
/// argument.
const PURE_FILE: &str = "This file does no IO.";

/// The same in a `mod.rs`, for all files of its folder.
const PURE_FOLDER: &str = "This folder does no IO.";

/// The modules of the transport crate in layers, the lowest first. No file may import from a layer above its
/// own.
const TRANSPORT_LAYERS: &[&[&str]] = &[
    &["clock", "closed", "id", "message", "observer", "send_error", "system"],
    &["budget"],
    &["stream"],
    &["output"],
    &["connection", "options"],
    &["context", "handle", "handler", "message_stream", "recv_loop", "worker"],
    &["config", "error", "event_loop", "http", "mount", "server"],
    &["in_memory", "listen", "service", "workers"],
    &["fuzzing", "hooks"],
];

/// The section of ARCHITECTURE.md whose table lists the modules of the channels crate, the highest first.
const CHANNELS_SECTION: &str = "## The layers of `channels`";

const IMPURE: &[&str] = &[
    "tokio",
    "mio::",
    "TcpStream",
    "TcpListener",
    "UdpSocket",
    "ToSocketAddrs",
    "std::thread",
    "std::fs",
    "Instant::now",
    "SystemTime::now",
];

/// Returns the dependencies of a package, without those for tests only.
fn dependencies(name: &str) -> Vec<String> {
    let package = METADATA.packages.iter().find(|package| *package.name == name);
    let package = package.unwrap_or_else(|| panic!("{name} is in the table but not in the workspace"));
    let real = package.dependencies.iter().filter(|dependency| dependency.kind != DependencyKind::Development);
    real.map(|dependency| dependency.name.clone()).collect()
}

fn refusals(rules: &CrateRules, imports: &[String]) -> Vec<String> {
    let pure = PURE_CRATES.iter().any(|name| rules.name.strip_prefix("wingbeat-") == Some(name));
    let ours = |name: &str| name == "wingbeat" || name.starts_with("wingbeat-");
    let refused = |name: &str| {
        (ours(name) && !rules.imports.contains(&name))
            || rules.never.contains(&name)
            || (pure && RUNTIME.contains(&name))
    };
    let refused = imports.iter().filter(|name| refused(name));
    refused.map(|name| format!("{} must not import {name}", rules.name)).collect()
}

#[test]
fn crates_import_only_what_the_table_allows() {
    let wrong: Vec<String> = CRATE_RULES.iter().flat_map(|rules| refusals(rules, &dependencies(rules.name))).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A program that only connects compiles no server. This also covers what a client gets through other crates.
#[test]
fn clients_depend_on_no_server_crate() {
    let mut left = vec!["wingbeat-client".to_owned(), "wingbeat-channels-client".to_owned()];
    while let Some(name) = left.pop() {
        for import in dependencies(&name).into_iter().filter(|import| import.starts_with("wingbeat")) {
            let is_allowed =
                ["wingbeat-base", "wingbeat-client", "wingbeat-phoenix", "wingbeat-tls", "wingbeat-websocket"]
                    .contains(&&*import);
            assert!(is_allowed, "{name} depends on {import}, so a client would compile server code");
            left.push(import);
        }
    }
}

#[test]
fn every_published_crate_is_in_the_table() {
    for package in &METADATA.packages {
        let published = package.publish.is_none();
        let listed = CRATE_RULES.iter().any(|rules| *rules.name == **package.name);
        assert_eq!(published, listed, "{} is published, or in the table, but not both", package.name);
    }
}

#[test]
fn pure_crates_are_no_std() {
    for name in PURE_CRATES {
        let source = read(root().join(format!("crates/{name}/src/lib.rs")));
        assert!(source.contains("#![no_std]"), "crates/{name} is not no_std");
    }
}

#[test]
fn pure_files_touch_nothing_outside() {
    let mut pure = Vec::new();
    for file in rust_files(&root().join("crates")) {
        let comments = first_comments(&file);
        if comments.contains(PURE_FOLDER) {
            pure.extend(rust_files(file.parent().unwrap()));
        } else if comments.contains(PURE_FILE) {
            pure.push(file);
        }
    }
    assert!(!pure.is_empty(), "no file says {PURE_FILE:?}");
    for file in pure.iter().filter(|file| !is_test(file)) {
        for line in code(&read(file)) {
            let is_impure = IMPURE.iter().any(|word| line.contains(word));
            assert!(!is_impure, "{} promises to do no IO, but has: {}", file.display(), line.trim());
        }
    }
}

/// Returns the comments before the code of a file, as one line.
fn first_comments(file: &Path) -> String {
    let source = read(file);
    let comments = source.lines().take_while(|line| line.is_empty() || line.starts_with("//"));
    comments.map(|line| line.trim_start_matches(['/', '!'])).collect()
}

#[test]
fn layers_of_the_transport_import_only_from_below() {
    assert_layers("crates/transport", TRANSPORT_LAYERS);
}

/// Each module is a layer of its own, so no two of them import each other, and each can be read with only those below
/// it in mind.
#[test]
fn modules_of_channels_import_only_from_below() {
    let page = read("ARCHITECTURE.md");
    let (_, section) = page.split_once(CHANNELS_SECTION).expect("ARCHITECTURE.md names the layers");
    let rows = section.lines().skip_while(|line| !line.starts_with('|')).take_while(|line| line.starts_with('|'));
    let mut modules = Vec::new();
    for row in rows {
        let first_cell = row.split('|').nth(1).unwrap_or_default();
        modules.extend(first_cell.split('`').skip(1).step_by(2));
    }
    for module in &modules {
        let path = root().join("crates/channels/src").join(module);
        assert!(path.is_dir() || path.with_extension("rs").is_file(), "channels has no module {module}");
    }
    let layers: Vec<_> = modules.chunks(1).rev().collect();
    assert_layers("crates/channels", &layers);
}

fn assert_layers(folder: &str, layers: &[&[&str]]) {
    let layer = |file: &str| {
        let module = file.split(['/', '.']).next().unwrap_or_default();
        layers.iter().position(|layer| layer.contains(&module)).unwrap_or_else(|| panic!("{file} is on no layer"))
    };
    for (file, imported) in imports(folder).iter() {
        for other in imported {
            assert!(layer(other) <= layer(file), "{file} imports {other}, which is above it");
        }
    }
}

/// The order of delivery is decided in one file. Clippy finds each call of a method in `clippy.toml`; this test checks
/// that the crates deny these methods, and that no other file is excepted.
#[test]
fn only_one_file_chooses_how_to_post_to_a_worker() {
    let mut levels = Vec::new();
    for file in ["channels", "rooms", "supabase"].iter().flat_map(|name| rust_files(&root().join("crates").join(name)))
    {
        let source = read(&file);
        for line in source.lines().filter(|line| line.contains("disallowed_methods")) {
            let level = line.split('(').next().unwrap_or_default();
            levels.push(format!("{} {level}", file.strip_prefix(root().join("crates")).unwrap().display()));
        }
    }
    levels.sort();
    let expected = [
        "channels/src/lib.rs #![deny",
        "channels/src/worker/post.rs #![expect",
        "rooms/src/lib.rs #![deny",
        "supabase/src/lib.rs #![deny",
    ];
    assert_eq!(levels, expected);
}

fn imports(folder: &str) -> Imports {
    let folder = root().join(folder);
    Imports::read(&folder, &rust_files(&folder.join("src")))
}

/// Code for one operating system is in a module `system`, so that a port to another one reads only these.
#[test]
fn only_system_modules_name_an_operating_system() {
    let words = ["(unix", "(windows", "target_os = \"linux", "target_os = \"macos", "target_vendor"];
    for file in rust_files(&root().join("crates")).iter().filter(|file| !is_test(file)) {
        let inside = file.strip_prefix(root()).unwrap();
        if inside.with_extension("").components().any(|part| part.as_os_str() == "system") {
            continue;
        }
        for line in code(&read(file)) {
            let is_condition = line.contains("cfg") && words.iter().any(|word| line.contains(word));
            let is_import = ["std::os::", "signal::unix", "rustix::", "libc::"].iter().any(|path| line.contains(path));
            assert!(!is_condition && !is_import, "{} depends on the system: {}", inside.display(), line.trim());
        }
    }
}

/// People copy the chat, the templates, the examples and the manual, so these may use only what applications may.
#[test]
fn model_applications_use_no_hooks() {
    let folders = ["crates/chat", "crates/cli/src/new", "crates/wingbeat/examples", "examples", "docs/app"];
    let pages = fs::read_dir(root().join("docs/guide")).unwrap().map(|entry| entry.unwrap().path());
    let files = folders.iter().flat_map(|folder| rust_files(&root().join(folder)));
    for file in files.chain(pages.filter(|page| page.extension().is_some_and(|extension| extension == "md"))) {
        let source = read(&file);
        assert!(!source.contains("::hooks") && !source.contains("hooks::"), "{} uses `hooks`", file.display());
    }
}

/// Rule 7 of CONTRIBUTING.md: files must be short enough to read at once.
#[test]
fn no_file_has_more_than_600_lines_of_code() {
    for file in rust_files(&root().join("crates")).iter().filter(|file| !is_test(file)) {
        let lines = code(&read(file)).len();
        assert!(lines <= 600, "{} has {lines} lines of code", file.display());
    }
}
