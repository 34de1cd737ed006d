//! The table of `cargo xtask test --changed`: the steps that test each part of the project.

/// The steps that a row selects.
#[derive(Clone, Copy)]
pub(super) enum Runs {
    /// The steps with these names, separated by spaces.
    Steps(&'static str),
    /// The steps of `.ci/run`.
    CiRun,
    /// The steps of `cargo xtask test` and of `--rest`.
    AllButLong,
}

use Runs::{AllButLong, CiRun, Steps};

/// Patterns of paths, separated by spaces, and the steps to run if a changed file matches one of them. A file selects
/// the steps of all rows that it matches.
///
/// A pattern is a file or a folder, in which `*` stands for any one name, or it is an extension, such as `*.rs`.
#[rustfmt::skip]
pub(super) const TABLE: &[(&str, Runs)] = &[
    // Documents and guards refer to files of all kinds.
    ("*", Steps("documents tools")),
    ("*.rs", Steps("fmt clippy spec")),
    ("*.js *.mjs *.cjs *.ts *.tsx *.py", Steps("scripts")),

    // The crates.
    ("crates/*/src crates/*/Cargo.toml", CiRun),
    ("crates/*/src crates/*/tests crates/*/proptest-regressions testkit",
        Steps("protocols build test real-time simulations load in-time")),
    ("crates/*/Cargo.toml crates/*/.cargo Cargo.toml", Steps("package targets features")),
    ("crates/*/README.md crates/*/LICENSE-APACHE crates/*/LICENSE-MIT", Steps("doctest package")),
    ("crates/*/benches", Steps("clippy")),
    ("crates/*/examples", Steps("build test real-time clippy")),
    ("crates/websocket/src", Steps("deflate peers guard")),
    ("crates/transport/src crates/tls/src crates/base/src",
        Steps("deflate peers proxies timeouts links distance defaults targets guard")),
    ("crates/phoenix/src crates/channels/src",
        Steps("phoenix churn timeouts api sse phones nodes distance defaults guard")),
    ("crates/channels/tests/mistakes", Steps("mistakes")),
    ("crates/channels/tests/typescript", Steps("client")),
    ("crates/client/src crates/channels-client/src", Steps("peers feed proxies links defaults tools-timed targets")),
    ("crates/channels-client/src", Steps("wasm-build wasm")),
    ("crates/rooms/src crates/engine/src crates/nats/src crates/redis/src crates/postgres/src",
        Steps("nodes distance standalone")),
    ("crates/rooms/src", Steps("browser")),
    ("crates/token/src crates/token/tests crates/redis/src/phoenix crates/redis/tests", Steps("erlang")),
    ("crates/standalone/src crates/jwt/src crates/cli/src crates/wingbeat/src",
        Steps("standalone api backends team-chat deploy projects targets")),
    ("crates/standalone/src crates/jwt/src", Steps("guard")),
    ("crates/supabase/src crates/wingbeat/examples", Steps("supabase")),
    ("crates/inspector/src", Steps("inspector watched")),
    ("crates/chat/src crates/wingbeat/examples", Steps("chat browser")),
    // This listing changes with each public item.
    ("docs/internals/public-api.txt", Steps("doc mistakes projects")),

    // The other packages, and the examples.
    ("js", Steps("sdk chat client chat-types promises")),
    ("js", Steps("phoenix churn browser sse recipes hidden defaults installs bursts answers")),
    ("js/tests/refusal_kinds.json", Steps("test")),
    ("python", Steps("sdk chat-types promises installs bursts workers answers recipes backends team-chat standalone")),
    ("js python", Steps("scripts")),
    ("examples/ai-chat", Steps("chat-types answers")),
    ("examples/inbox examples/team-chat", Steps("backends")),
    ("examples/team-chat", Steps("team-chat")),
    ("examples/assistant examples/dashboard examples/editor", Steps("browser")),
    ("deploy compose.yaml Dockerfile", Steps("deploy")),

    // The manual. The suites that read a single page are found by its name, so they need no row.
    ("docs", Steps("book doctest")),
    ("docs/guide", Steps("recipes")),
    ("docs/app docs/guide/tutorial.md", Steps("projects")),
    ("docs/openapi.yaml", Steps("api")),
    ("README.md", Steps("doctest backends")),

    // The suites. Those that import a changed file, such as one of the kit, need no row for it.
    ("conformance/kit", Steps("nodes")),
    ("conformance/src conformance/Cargo.toml conformance/package.json conformance/package-lock.json", AllButLong),
    ("conformance/tests", Steps("tools-timed simulations load in-time")),
    ("conformance/windows", Steps("windows")),
    ("conformance/cluster/churn", Steps("churn")),
    ("conformance/cluster/distance", Steps("distance")),
    ("conformance/cluster/nodes", Steps("nodes")),
    ("conformance/cluster/promises", Steps("promises")),
    ("conformance/cluster/stored", Steps("stored")),
    ("conformance/manual/book", Steps("book")),
    ("conformance/manual/projects", Steps("projects backends team-chat")),
    ("conformance/manual/recipes", Steps("recipes")),
    ("conformance/packages/answers", Steps("chat-types answers")),
    ("conformance/packages/answers/scenarios/rules.json", Steps("sdk")),
    ("conformance/packages/features", Steps("features mistakes")),
    ("conformance/packages/package", Steps("client")),
    ("conformance/packages/phones", Steps("phones")),
    ("conformance/packages/sdk", Steps("sdk installs bursts")),
    ("conformance/packages/sdk/answer-states.json conformance/protocols/transcripts", Steps("test")),
    ("conformance/packages/wasm", Steps("wasm-build wasm")),
    ("conformance/packages/workers", Steps("workers")),
    ("conformance/pages/browser", Steps("chat browser")),
    ("conformance/pages/engines", Steps("engines")),
    ("conformance/pages/hidden", Steps("hidden")),
    ("conformance/pages/inspector", Steps("inspector")),
    ("conformance/protocols/autobahn", Steps("autobahn deflate")),
    ("conformance/protocols/peers", Steps("peers feed watched")),
    ("conformance/protocols/phoenix", Steps("npm-phoenix phoenix watched")),
    ("conformance/protocols/rows", Steps("spec")),
    ("conformance/protocols/supabase", Steps("supabase")),
    ("conformance/protocols/transcripts", Steps("transcripts timeouts")),
    ("conformance/server/api", Steps("api")),
    ("conformance/server/defaults", Steps("defaults")),
    ("conformance/server/deploy", Steps("deploy")),
    ("conformance/server/links", Steps("links distance")),
    ("conformance/server/proxies", Steps("proxies")),
    ("conformance/server/sse", Steps("sse")),
    ("conformance/server/standalone", Steps("standalone")),

    // The tools, and the settings of the project. `tools` also runs the fuzz targets with their seeds.
    ("bench", Steps("tools-timed")),
    ("bench/guard bench/src/load/typed xtask/src/guard.rs", Steps("guard")),
    ("fuzz .github", Steps("tools")),
    ("xtask .ci .cargo .config", CiRun),
    ("xtask/src/autobahn.rs", Steps("deflate")),
    ("xtask/src/book xtask/src/api_docs.rs xtask/src/html.rs", Steps("book")),
    ("xtask/src/conformance.rs xtask/src/server.rs", AllButLong),
    ("xtask/src/mistakes.rs", Steps("mistakes")),
    ("xtask/src/platforms", Steps("targets wasm-build wasm")),
    ("xtask/src/projects.rs xtask/src/projects", Steps("projects backends team-chat")),
    ("xtask/src/release.rs", Steps("package")),
    ("xtask/src/sdk.rs", Steps("installs bursts workers answers phones")),
    ("xtask/src/unit_tests.rs xtask/src/test_programs.rs", Steps("tools-timed in-time load erlang")),
    ("Cargo.toml Cargo.lock", AllButLong),
    ("Cargo.toml Cargo.lock crates/cli/.cargo", Steps("guard")),
    ("clippy.toml rustfmt.toml deny.toml biome.json ruff.toml", Steps("clippy fmt deny scripts")),
];
