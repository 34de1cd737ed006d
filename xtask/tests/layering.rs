//! Checks the layers of docs/internals/code-map.md: which crates and files may import which others.

mod imports;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use cargo_metadata::{DependencyKind, Metadata, MetadataCommand};
use imports::Imports;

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
    CrateRules {
        name: "wingbeat-transport",
        imports: &["wingbeat-base", "wingbeat-websocket"],
        never: &["serde", "serde_json"],
    },
    CrateRules {
        name: "wingbeat-channels",
        imports: &["wingbeat-base", "wingbeat-transport", "wingbeat-phoenix", "wingbeat-websocket"],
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
        imports: &["wingbeat-base", "wingbeat-channels"],
        never: &["mio", "hyper", "axum", "clap", "async-nats", "redis", "tokio-postgres"],
    },
    CrateRules {
        name: "wingbeat-nats",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-engine"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-redis",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-engine", "wingbeat-phoenix"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-postgres",
        imports: &["wingbeat-base", "wingbeat-channels", "wingbeat-engine"],
        never: &["mio", "hyper", "axum", "clap"],
    },
    CrateRules {
        name: "wingbeat-client",
        imports: &["wingbeat-base", "wingbeat-websocket"],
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
    CrateRules { name: "wingbeat-standalone", imports: &["wingbeat"], never: &[] },
    CrateRules {
        name: "wingbeat-cli",
        imports: &["wingbeat-base", "wingbeat", "wingbeat-chat", "wingbeat-standalone"],
        never: &[],
    },
];

/// Crates without IO. They import no runtime, and are `no_std`, so that code with clocks, threads or sockets does not
/// compile.
const PURE_CRATES: &[&str] = &["websocket", "phoenix"];

/// Files without IO in other crates. They take the time as an argument.
const PURE_FILES: &[&str] = &[
    "crates/channels-client/src/address.rs",
    "crates/channels-client/src/delays.rs",
    "crates/channels-client/src/presence/state.rs",
    "crates/channels-client/src/session",
    "crates/channels/src/api/request.rs",
    "crates/channels/src/cluster/nodes/profile.rs",
    "crates/channels/src/cluster/nodes/roster.rs",
    "crates/channels/src/cluster/outage.rs",
    "crates/channels/src/delivery/position.rs",
    "crates/channels/src/history/authors.rs",
    "crates/channels/src/history/carrier",
    "crates/channels/src/history/cursor.rs",
    "crates/channels/src/history/entry.rs",
    "crates/channels/src/history/feed",
    "crates/channels/src/history/marks.rs",
    "crates/channels/src/history/memory",
    "crates/channels/src/history/moment.rs",
    "crates/channels/src/history/note.rs",
    "crates/channels/src/history/options.rs",
    "crates/channels/src/history/outbox.rs",
    "crates/channels/src/history/progress.rs",
    "crates/channels/src/history/queue.rs",
    "crates/channels/src/history/reader.rs",
    "crates/channels/src/history/replay.rs",
    "crates/channels/src/history/replayed.rs",
    "crates/channels/src/history/request.rs",
    "crates/channels/src/history/runs.rs",
    "crates/channels/src/history/state.rs",
    "crates/channels/src/history/strays.rs",
    "crates/channels/src/history/summary.rs",
    "crates/channels/src/history/unkept.rs",
    "crates/channels/src/presence/clock.rs",
    "crates/channels/src/presence/delta.rs",
    "crates/channels/src/presence/replication/message",
    "crates/channels/src/presence/replication/mod.rs",
    "crates/channels/src/presence/replication/options.rs",
    "crates/channels/src/presence/replication/parts.rs",
    "crates/channels/src/presence/replication/peer.rs",
    "crates/channels/src/presence/replication/peers.rs",
    "crates/channels/src/presence/roster.rs",
    "crates/channels/src/presence/rosters.rs",
    "crates/channels/src/presence/state.rs",
    "crates/channels/src/presence/window.rs",
    "crates/channels/src/etf",
    "crates/channels/src/token/payload.rs",
    "crates/engine/src/interest.rs",
    "crates/inspector/src/decode",
    "crates/inspector/src/format",
    "crates/inspector/src/query",
    "crates/postgres/src/dial/syntax.rs",
    "crates/redis/src/phoenix/format",
    "crates/redis/src/phoenix/tracker/convert.rs",
    "crates/redis/src/phoenix/tracker/machine.rs",
    "crates/redis/src/phoenix/tracker/message.rs",
    "crates/redis/src/phoenix/tracker/own.rs",
    "crates/redis/src/phoenix/tracker/peer.rs",
    "crates/rooms/src/cluster/message.rs",
    "crates/rooms/src/schedule.rs",
    "crates/transport/src/connection/deadlines.rs",
];

/// The files and folders of the transport crate in layers, the lowest first. No file may import from a layer above its
/// own.
const TRANSPORT_LAYERS: &[&[&str]] = &[
    &["clock.rs", "closed.rs", "id.rs", "message.rs", "observer", "send_error.rs", "system"],
    &["budget.rs", "budget"],
    &["stream"],
    &["output"],
    &["connection", "options"],
    &["context.rs", "duplex.rs", "handle.rs", "handler.rs", "message_stream.rs", "websocket.rs", "worker"],
    &["config.rs", "error.rs", "http", "mount", "server"],
];

/// The same for the channels crate.
const CHANNELS_LAYERS: &[&[&str]] = &[
    &[
        "callback.rs",
        "envelope.rs",
        "limits",
        "header_parts.rs",
        "params.rs",
        "payload.rs",
        "reason.rs",
        "serializers.rs",
    ],
    &["etf", "long_poll", "over_http", "refusal.rs", "sse", "telemetry", "token"],
    &["delivery"],
    &["history"],
    &["worker"],
    &["cluster"],
    &["pubsub"],
    &["presence"],
    &["online"],
    &["handle"],
    &["channel", "socket"],
    &["api", "multiplexer", "typescript"],
    &["config", "error.rs", "mount"],
    &["endpoint"],
    &["hooks.rs", "testing"],
    &["simulation"],
];

const IMPURE: &[&str] = &["tokio", "mio::", "std::net", "std::thread", "std::fs", "Instant::now", "SystemTime::now"];

fn metadata() -> Metadata {
    MetadataCommand::new().no_deps().exec().unwrap()
}

/// Returns the dependencies of a package, without those for tests only.
fn dependencies(metadata: &Metadata, name: &str) -> Vec<String> {
    let package = metadata.packages.iter().find(|package| *package.name == name);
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
    let metadata = metadata();
    let wrong: Vec<String> =
        CRATE_RULES.iter().flat_map(|rules| refusals(rules, &dependencies(&metadata, rules.name))).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A program that only connects compiles no server. This also covers what a client gets through other crates.
#[test]
fn clients_depend_on_no_server_crate() {
    let metadata = metadata();
    let mut left = vec!["wingbeat-client".to_owned(), "wingbeat-channels-client".to_owned()];
    while let Some(name) = left.pop() {
        for import in dependencies(&metadata, &name).into_iter().filter(|import| import.starts_with("wingbeat")) {
            let is_allowed =
                ["wingbeat-base", "wingbeat-client", "wingbeat-phoenix", "wingbeat-websocket"].contains(&&*import);
            assert!(is_allowed, "{name} depends on {import}, so a client would compile server code");
            left.push(import);
        }
    }
}

#[test]
fn every_published_crate_is_in_the_table() {
    for package in metadata().packages {
        let published = package.publish.is_none();
        let listed = CRATE_RULES.iter().any(|rules| *rules.name == **package.name);
        assert_eq!(published, listed, "{} is published, or in the table, but not both", package.name);
    }
}

#[test]
fn what_is_not_allowed_is_refused() {
    let wrong = |name: &str, import: &str| {
        let rules = CRATE_RULES.iter().find(|candidate| candidate.name == name).unwrap();
        refusals(rules, &[import.to_owned()])
    };
    assert_eq!(
        wrong("wingbeat-transport", "wingbeat-channels"),
        ["wingbeat-transport must not import wingbeat-channels"]
    );
    assert_eq!(wrong("wingbeat-websocket", "tokio"), ["wingbeat-websocket must not import tokio"]);
    assert_eq!(wrong("wingbeat-transport", "serde_json"), ["wingbeat-transport must not import serde_json"]);
    assert!(wrong("wingbeat-transport", "tokio").is_empty());
    assert!(wrong("wingbeat-channels", "wingbeat-phoenix").is_empty());
}

#[test]
fn pure_crates_are_no_std() {
    for name in PURE_CRATES {
        let source = fs::read_to_string(root().join(format!("crates/{name}/src/lib.rs"))).unwrap();
        assert!(source.contains("#![no_std]"), "crates/{name} is not no_std");
    }
}

#[test]
fn pure_files_touch_nothing_outside() {
    for path in PURE_FILES {
        for file in rust_files(&root().join(path)).iter().filter(|file| !is_test(file)) {
            let source = fs::read_to_string(file).unwrap();
            let code = source
                .lines()
                .take_while(|line| *line != "#[cfg(test)]")
                .filter(|line| !line.trim_start().starts_with("//"));
            for (line, word) in code.flat_map(|line| IMPURE.iter().map(move |word| (line, word))) {
                assert!(!line.contains(word), "{} says {word}: {}", file.display(), line.trim());
            }
        }
    }
}

/// Whether the file is `tests.rs` or lies in a folder `tests`.
fn is_test(file: &Path) -> bool {
    let inside = file.strip_prefix(root()).unwrap();
    inside.components().any(|part| part.as_os_str() == "tests" || part.as_os_str() == "tests.rs")
}

#[test]
fn layers_of_the_transport_import_only_from_below() {
    assert_layers("crates/transport", TRANSPORT_LAYERS);
}

#[test]
fn layers_of_channels_import_only_from_below() {
    assert_layers("crates/channels", CHANNELS_LAYERS);
}

fn assert_layers(folder: &str, layers: &[&[&str]]) {
    let imports = imports(folder);
    let layer = |file: &str| {
        let is_there = |layer: &&[&str]| layer.iter().any(|part| file.split('/').next() == Some(part));
        layers.iter().position(is_there).unwrap_or_else(|| panic!("{file} is on no layer"))
    };
    for (file, imported) in imports.iter() {
        for other in imported {
            assert!(layer(other) <= layer(file), "{file} imports {other}, which is above it");
        }
    }
}

/// Files that import each other in a circle are hard to understand, because one must read all of them.
#[test]
fn circles_of_imports_are_small() {
    let limits = [("crates/channels", 8), ("crates/channels-client", 1), ("crates/rooms", 3), ("crates/transport", 5)];
    for (folder, limit) in limits {
        let imports = imports(folder);
        let circle = imports.circles().into_iter().max_by_key(BTreeSet::len).unwrap_or_default();
        assert!(circle.len() <= limit, "{} files of {folder} import each other: {circle:?}", circle.len());
    }
}

/// Each folder can then be read with only those below it in mind. A socket routes to its channels, and a channel has its
/// socket, so these two need each other.
#[test]
fn no_circle_of_imports_crosses_a_folder_of_channels() {
    let files = imports("crates/channels");
    let allowed = BTreeSet::from(["channel", "socket"]);
    // Two folders that import each other are tied, even if none of their files form a circle.
    for circle in files.of_top_folders().circles() {
        assert_eq!(circle, allowed, "these folders import each other");
    }
    for circle in files.circles() {
        let folders: BTreeSet<_> =
            circle.iter().map(|file| file.rsplit_once('/').map_or("", |(folder, _)| folder)).collect();
        assert!(folders.len() == 1 || folders == allowed, "files of several folders import each other: {circle:?}");
    }
}

/// A way that comes back to a file is a sign that the file has two jobs.
#[test]
fn the_ways_in_the_architecture_pass_each_file_once() {
    let page = fs::read_to_string(root().join("docs/internals/message-paths.md")).unwrap();
    for heading in ["The way of a join", "The way of a broadcast"] {
        let section = page.split("\n## ").find(|section| section.starts_with(heading)).expect(heading);
        let steps = section.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
        let mut passed = BTreeSet::new();
        for file in steps {
            assert!(root().join("crates/channels/src").join(file).is_file(), "{heading}: there is no file {file}");
            assert!(passed.insert(file), "{heading} passes {file} twice");
        }
        assert!(passed.len() > 5, "{heading} names only {passed:?}");
    }
}

/// The order of delivery is decided in one file. Clippy finds each call of a method in `clippy.toml`; this test checks
/// that the crates deny these methods, and that no other file is excepted.
#[test]
fn only_one_file_chooses_how_to_post_to_a_worker() {
    let mut levels = Vec::new();
    for file in ["channels", "rooms", "supabase"].iter().flat_map(|name| rust_files(&root().join("crates").join(name)))
    {
        let source = fs::read_to_string(&file).unwrap();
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
        for line in code(&fs::read_to_string(file).unwrap()) {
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
        let source = fs::read_to_string(&file).unwrap();
        assert!(!source.contains("::hooks") && !source.contains("hooks::"), "{} uses `hooks`", file.display());
    }
}

/// Rule 7 of CONTRIBUTING.md: files must be short enough to read at once. Tests do not count.
#[test]
fn files_end_before_line_600() {
    for file in rust_files(&root().join("crates")).iter().filter(|file| !file.ends_with("tests.rs")) {
        let inside = file.strip_prefix(root()).unwrap();
        if inside
            .components()
            .any(|part| ["tests", "target", "node_modules"].iter().any(|name| part.as_os_str() == *name))
        {
            continue;
        }
        let source = fs::read_to_string(file).unwrap();
        let lines = code(&source).count();
        assert!(lines <= 600, "{} has {lines} lines", inside.display());
    }
}

/// Rule 1 of CONTRIBUTING.md: in one crate, a name means one type.
#[test]
fn types_of_a_crate_have_different_names() {
    // These files stand in for others, on another platform or without a feature. Templates are no part of their crate.
    let others = ["system/windows", "system/browser", "no_durations.rs", "no_types.rs", "left_out.rs", "cli/src/new/"];
    for package in fs::read_dir(root().join("crates")).unwrap() {
        let mut files_by_type = BTreeMap::new();
        for file in rust_files(&package.unwrap().path().join("src")) {
            let path = file.strip_prefix(root()).unwrap().display().to_string().replace('\\', "/");
            if is_test(&file) || others.iter().any(|other| path.contains(other)) {
                continue;
            }
            let source = fs::read_to_string(&file).unwrap();
            for (name, is_public) in code(&source).filter_map(defined_type) {
                let (first, is_first_public) =
                    files_by_type.entry(name.to_owned()).or_insert((path.clone(), is_public));
                // A public type keeps its name for ever.
                assert!(*first == path || is_public && *is_first_public, "{first} and {path} both define {name}");
            }
        }
    }
}

/// Returns the name of the type that an unindented line defines, and whether the type is `pub`.
fn defined_type(line: &str) -> Option<(&str, bool)> {
    let definition = if line.starts_with("pub") { line.split_once(' ')?.1 } else { line };
    let rest = ["struct ", "enum ", "trait ", "type "].iter().find_map(|keyword| definition.strip_prefix(keyword))?;
    Some((rest.split(|letter: char| !letter.is_alphanumeric()).next()?, line.starts_with("pub ")))
}

/// Returns the lines before the tests.
fn code(source: &str) -> impl Iterator<Item = &str> {
    source.lines().take_while(|line| *line != "#[cfg(test)]")
}

/// Checks that every test runs. A file in `tests` must be a module of another test program, such as `tests/all.rs`, or
/// a program itself. A binary with `test = false` must have no tests.
#[test]
fn no_test_is_left_out() {
    for package in metadata().packages {
        let (tests, programs): (Vec<_>, Vec<_>) = package.targets.iter().partition(|target| target.is_test());
        let named = |name: &str| {
            let is_module = |source: String| source.lines().any(|line| line == format!("mod {name};"));
            tests.iter().any(|test| test.name == name || is_module(fs::read_to_string(&test.src_path).unwrap()))
        };
        let folder = package.manifest_path.parent().unwrap().join("tests");
        for entry in folder.read_dir_utf8().into_iter().flatten() {
            let path = entry.unwrap().into_path();
            if path.extension() == Some("rs") {
                assert!(named(path.file_stem().unwrap()), "{path} is no module of all.rs, and no test of its own");
            }
        }
        for program in programs.iter().filter(|target| target.is_bin() && !target.test) {
            let source = fs::read_to_string(&program.src_path).unwrap();
            assert!(!source.contains("#[test]"), "{} has tests and `test = false`", program.src_path);
        }
    }
}

fn root() -> &'static Path {
    static ROOT: LazyLock<PathBuf> = LazyLock::new(|| metadata().workspace_root.into());
    &ROOT
}

/// Returns the file itself, or all Rust files in the folder.
fn rust_files(path: &Path) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut files: Vec<PathBuf> = entries
        .flat_map(|entry| {
            let path = entry.unwrap().path();
            if path.is_dir() && !path.ends_with("node_modules") { rust_files(&path) } else { vec![path] }
        })
        .collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "rs"));
    files
}
