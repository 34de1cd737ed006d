//! The steps of `cargo xtask test`: what each checks, and what it needs. `suite.rs` says when they run.

use crate::install::{Tool, program};
use crate::platforms::{compiled, miri, qemu, wasm, wine};
use crate::tally::Tally;
use crate::unit_tests::{self, Group, Scope};
use crate::workspace::{Failure, Workspace};
use crate::{
    autobahn, book, brokers, conformance, dependencies, documents, fuzz, guard, mistakes, old_nodes, old_programs,
    planted, projects, release, scripts, sdk, spec,
};

/// A step: one check with its own result.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) kind: Kind,
    /// Lists of the tools without which the step cannot run.
    needs: &'static [&'static [Tool]],
    /// Whether the step runs even if a tool is missing, because its tests then count themselves as skipped.
    pub(crate) skips_tests: bool,
    /// Whether the step runs only with `--all`, or if it is named.
    pub(crate) is_long: bool,
    pub(crate) run: Check,
}

type Check = fn(&Workspace) -> Result<Tally, Failure>;

/// What a step means for the steps beside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The step keeps the cores busy: a compiler, a linter or a simulation.
    Computes,
    /// The tests wait for events, so a delay cannot fail them.
    Waits,
    /// The tests measure time on the real clock. No step that computes runs beside them.
    MeasuresTime,
}

impl Step {
    const fn new(name: &'static str, kind: Kind, run: Check, about: &'static str) -> Self {
        Self { name, about, kind, needs: &[], skips_tests: false, is_long: false, run }
    }

    const fn needs(self, needs: &'static [&'static [Tool]]) -> Self {
        Self { needs, ..self }
    }

    /// The same as [`Self::needs`] for tools that only some tests of the step need.
    const fn uses(self, needs: &'static [&'static [Tool]]) -> Self {
        Self { needs, skips_tests: true, ..self }
    }

    const fn long(self) -> Self {
        Self { is_long: true, ..self }
    }

    /// The step with this name.
    pub(crate) fn named(name: &str) -> Result<&'static Self, Failure> {
        let step = STEPS.iter().find(|step| step.name == name);
        step.ok_or_else(|| Failure(format!("there is no step {name}; --list names them")))
    }

    /// The tools that the step needs.
    pub(crate) fn tools(&self) -> impl Iterator<Item = Tool> {
        self.needs.iter().copied().flatten().copied()
    }
}

pub(crate) const BROKERS: &[Tool] = &[program("nats-server"), program("redis-server")];
pub(crate) const POSTGRES: &[Tool] = &[Tool::Postgres, program("pgbouncer")];
pub(crate) const VALGRIND: &[Tool] = &[program("valgrind")];
/// The tests of the HTTP client use the servers of Node.
const NODE: &[Tool] = &[Tool::System { package: "nodejs", file: "node" }];
/// The npm packages of all suites: clients, Playwright, TypeScript, the bundlers and Biome.
pub(crate) const NPM: &[Tool] = &[Tool::Npm("conformance")];
const PAGES: &[Tool] = &[Tool::AnyBrowser, Tool::Npm("conformance")];
/// The packages of the page of the example `editor`.
const EDITOR: &[Tool] = &[Tool::Npm("examples/editor")];
/// The Python package, with the tools that test and check it.
const PYTHON_PACKAGE: &[Tool] = &[Tool::Python(sdk::FOLDER)];
/// A JDK, OkHttp, and the JSON library of Android.
const ANDROID: &[Tool] = &[
    Tool::System { package: "default-jdk-headless", file: "javac" },
    Tool::System { package: "libokhttp-java", file: "/usr/share/java/okhttp.jar" },
    Tool::System { package: "libandroid-json-org-java", file: "/usr/share/java/json-android.jar" },
    Tool::System { package: "libjsr305-java", file: "/usr/share/java/jsr305.jar" },
];
const SOCKET_IO: Tool = Tool::Npm("bench/socket-io");
const BUN: Tool = Tool::Npm("bench/bun");
/// The servers that the benchmark of compression compares with. ws is installed with Socket.IO.
pub(crate) const COMPRESSION_PEERS: &[Tool] = &[BUN, SOCKET_IO];
/// The servers that the benchmark of notifications compares with. Debian loads Nchan only from the system's
/// configuration of nginx, which no test uses.
pub(crate) const NOTIFICATION_PEERS: &[Tool] = &[
    SOCKET_IO,
    BUN,
    NGINX,
    Tool::System { package: "libnginx-mod-nchan", file: "/usr/lib/nginx/modules/ngx_nchan_module.so" },
];
const NAMESPACES: &[Tool] = &[program("python3"), Tool::System { package: "iproute2", file: "ip" }];
const CHROMIUM: &[Tool] = &[program("chromium")];
/// Firefox, and WebKitGTK with a screen for it.
const OTHER_BROWSERS: &[Tool] = &[
    program("firefox-esr"),
    Tool::System { package: "webkit2gtk-driver", file: "WebKitWebDriver" },
    Tool::System { package: "xvfb", file: "Xvfb" },
];
pub(crate) const AUTOBAHN: &[Tool] = &[Tool::Python("conformance/protocols/autobahn")];
const NGINX: Tool = Tool::System { package: "nginx-light", file: "nginx" };
/// nginx and haproxy stand in front of servers, tinyproxy and microsocks in front of clients.
const PROXIES: &[Tool] = &[
    program("curl"),
    NGINX,
    Tool::System { package: "libnginx-mod-stream", file: "/usr/lib/nginx/modules/ngx_stream_module.so" },
    program("haproxy"),
    program("tinyproxy"),
    program("microsocks"),
];

use Kind::{Computes, MeasuresTime, Waits};

/// All steps. The suite itself carries out `install`, because only it knows the other steps of a run.
#[rustfmt::skip]
pub(crate) const STEPS: &[Step] = &[
    Step::new("install", Waits, |_| Ok(Tally::PASSED),
        "the tools of the other steps; alone, those of all steps"),
    Step::new("protocols", Computes, |workspace| Group::Ordinary.run(workspace, Scope::Protocols),
        "the WebSocket protocol and that of Phoenix, without IO"),
    Step::new("build", Computes, unit_tests::build_product,
        "the crates, their tests and their programs compile, with all features"),
    Step::new("test", Waits, |workspace| Group::Ordinary.run(workspace, Scope::AboveProtocols),
        "the tests of the crates, with real NATS, Redis and PostgreSQL").uses(&[BROKERS, POSTGRES, NODE]),
    Step::new("npm-phoenix", Waits, conformance::npm_phoenix,
        "npm's phoenix, 1.7 and the latest, by WebSocket and long poll").needs(&[NPM]),
    Step::new("sdk", Waits, sdk::check,
        "the Python package and npm's wingbeat/backend, with the real server")
        .needs(&[NPM, PYTHON_PACKAGE, &[program("openssl")]]),
    Step::new("chat", MeasuresTime, conformance::chat,
        "people talk in the chat, in a real browser").needs(&[PAGES]),
    Step::new("real-time", MeasuresTime, |workspace| Group::RealTime.run(workspace, Scope::Crates),
        "the tests of the crates that need the real clock").uses(&[BROKERS, POSTGRES]),
    Step::new("transcripts", Waits, |workspace| conformance::transcripts(workspace, None, &["--timed=false"]),
        "recorded conversations with a real Phoenix server, replayed"),
    Step::new("autobahn", MeasuresTime, autobahn::core,
        "the core of the Autobahn suite, as server and client (--all: every case, also over TLS)").needs(&[AUTOBAHN]),

    Step::new("build-rest", Computes, unit_tests::build_rest,
        "the tools, benchmarks and examples compile, and their tests"),
    Step::new("tools", Waits, |workspace| Group::Ordinary.run(workspace, Scope::Tools),
        "the Rust tests outside the crates: guards, tools, benchmarks, examples, fuzz seeds, many crates together"),
    Step::new("tools-timed", MeasuresTime, |workspace| Group::RealTime.run(workspace, Scope::Tools),
        "the Rust tests outside the crates that need the real clock"),
    Step::new("in-time", MeasuresTime, |workspace| Group::InTime.run(workspace, Scope::All),
        "the Rust tests with an upper bound on real time").uses(&[BROKERS, POSTGRES]),
    Step::new("timeouts", MeasuresTime, |workspace| conformance::transcripts(workspace, None, &["--timed=true"]),
        "the recorded conversations that depend on short timeouts"),
    Step::new("load", Waits, |workspace| Group::Load.run(workspace, Scope::All),
        "the Rust tests that take many seconds: crowds, floods and repetitions").uses(&[BROKERS, POSTGRES]),
    Step::new("doctest", Computes, doc_tests,
        "the examples in the documentation"),
    Step::new("fmt", Computes, |workspace| cargo(workspace, "fmt --all -- --check --color never"),
        "the sources are formatted"),
    Step::new("deny", Computes, dependencies::check,
        "licences and sources of the dependencies, against deny.toml"),
    Step::new("spec", Computes, spec::check_all,
        "each row of the specifications has a test with its id in the name"),
    Step::new("clippy", Computes, clippy,
        "no warning, all targets, all features"),
    Step::new("doc", Computes, release::documentation,
        "the API docs build without a warning (--all: also as on docs.rs), and match the listing of the public API"),
    Step::new("package", Computes, release::packages,
        "every crate can be packaged for the registry (--all: and built from its package)"),
    Step::new("scripts", Computes, scripts::check,
        "JavaScript and Python: Biome, Ruff, and types")
        .needs(&[NPM, EDITOR, PYTHON_PACKAGE, &[
            SOCKET_IO, Tool::Npm(sdk::BENCH), Tool::Npm("bench/answers"), Tool::Python("xtask/lints"),
        ]]),
    Step::new("chat-types", Waits, sdk::example_types,
        "the types of the AI chat's TypeScript and Python").needs(&[NPM, PYTHON_PACKAGE]),
    Step::new("documents", Computes, documents::check,
        "references in Markdown files: files, headings, commands, Rust paths; the rules for pages"),
    Step::new("book", Computes, book::check,
        "the manual builds, with its API docs, links and old addresses; its search and its pages in a real browser")
        .needs(&[PAGES, book::GENERATORS]),
    Step::new("projects", Computes, projects::check,
        "new projects outside the checkout, and the tutorial: build, tests, browser")
        .needs(&[PAGES, &[program("curl")]]),
    Step::new("mistakes", Computes, mistakes::check,
        "the compiler names the cause of typical mistakes"),
    Step::new("simulations", Computes, |workspace| Group::Simulations.run(workspace, Scope::All),
        "2,000 schedules each of histories, presence, online reports, rooms and the network (--all: 10,000)"),
    Step::new("lint-windows", Computes, compiled::transport_for_windows,
        "types and lints of the transport crate for Windows"),
    Step::new("targets", Computes, compiled::targets,
        "types and lints for macOS, Windows and wasm32 (--all: also their tests, FreeBSD and 32-bit ARM)"),
    Step::new("erlang", Waits, |workspace| Group::Erlang.run(workspace, Scope::All),
        "a real Erlang reads our packets for Phoenix")
        .needs(&[BROKERS, &[Tool::System { package: "erlang-base", file: "escript" }]]),
    Step::new("client", Waits, conformance::client,
        "the browser client: its own tests, and the package for npm").needs(&[PAGES]),
    Step::new("api", Waits, conformance::api,
        "the HTTP API, fuzzed from its OpenAPI file (--all: for longer); curl and Python")
        .needs(&[&[program("curl"), Tool::Python("conformance/server/api")]]),
    Step::new("backends", Waits, projects::server_tutorial,
        "the manual's tutorial and examples for Python and Node backends, in a real browser")
        .needs(&[PAGES, &[Tool::Venv, program("curl"), program("openssl")]]),
    Step::new("installs", Waits, sdk::installs,
        "the wheel, a git URL and npm's tarball, outside the checkout; wingbeat/backend on Deno, Bun and web APIs")
        .needs(&[PAGES, PYTHON_PACKAGE, &[Tool::Npm("conformance/packages/sdk/installs"), program("openssl")]]),
    Step::new("bursts", MeasuresTime, |workspace| sdk::suite(workspace, "packages/sdk/bursts"),
        "both backend packages: 10,000 concurrent calls through nginx, slow servers, and idle connections")
        .needs(&[NPM, PYTHON_PACKAGE, &[NGINX]]),
    Step::new("workers", Waits, |workspace| sdk::suite(workspace, "packages/workers"),
        "10,000 broadcasts from gunicorn and from Celery, while two nodes are replaced")
        .needs(&[BROKERS, NPM, &[Tool::Python("conformance/packages/workers")]]),
    Step::new("answers", MeasuresTime, |workspace| sdk::suite(workspace, "packages/answers"),
        "AI answers with two nodes: the scenarios of useLiveChat; the AI chat and the manual in a real browser")
        .needs(&[PAGES, BROKERS, PYTHON_PACKAGE, &[
            Tool::Npm("conformance/packages/answers"), Tool::Python("conformance/packages/workers"),
        ]]),
    Step::new("phones", MeasuresTime, |workspace| sdk::suite(workspace, "packages/phones"),
        "the manual's files for Android and Flutter, through expiries, a restart and a killed node")
        .needs(&[BROKERS, NPM, ANDROID]),
    Step::new("deploy", Waits, conformance::deploy,
        "the Kubernetes manifest, the alert rules and the dashboard, with a real server and Prometheus")
        .needs(&[BROKERS, POSTGRES, NPM, &[Tool::System { package: "prometheus", file: "promtool" }]]),
    Step::new("peers", Waits, conformance::peers,
        "ws, Node, Python's websockets and Chromium, compressed")
        .needs(&[CHROMIUM, NPM, &[Tool::Python("conformance/protocols/peers")]]),
    Step::new("feed", MeasuresTime, conformance::feed,
        "the WebSocket that reconnects, with ws and Python's websockets behind a faulty proxy (--all: ten minutes)")
        .needs(&[NPM, &[Tool::Python("conformance/protocols/peers")]]),
    Step::new("proxies", Waits, conformance::proxies,
        "our server behind nginx and haproxy, our clients behind tinyproxy and microsocks")
        .needs(&[PROXIES, CHROMIUM, NPM]),
    Step::new("inspector", Waits, conformance::inspector,
        "the inspector's page in a real browser").needs(&[PAGES]),
    Step::new("watched", Waits, conformance::watched,
        "npm's phoenix, ws and Chromium through the inspector's proxy").needs(&[CHROMIUM, NPM]),
    Step::new("deflate", Waits, autobahn::deflate,
        "the Autobahn suite's cases of compression with small messages").needs(&[AUTOBAHN]),
    Step::new("phoenix", MeasuresTime, conformance::phoenix,
        "our browser client and a Python client; npm's phoenix in Chromium, in crowds and on bad connections")
        .needs(&[CHROMIUM, NPM, &[Tool::Python("conformance/protocols/phoenix")]]),
    Step::new("promises", MeasuresTime, conformance::promises,
        "the guide's promises on each transport, client and broker (--all: large crowds)")
        .needs(&[BROKERS, POSTGRES, PAGES, PYTHON_PACKAGE, &[Tool::Python("conformance/server/sse")]]),
    Step::new("stored", Waits, conformance::stored,
        "what each release has stored in a broker or a state file opens whole").needs(&[BROKERS, POSTGRES, NPM]),
    Step::new("nodes", MeasuresTime, conformance::nodes,
        "several nodes on each broker, and the tests of the kit (--all: large crowds)")
        .needs(&[BROKERS, POSTGRES, PROXIES, CHROMIUM, NPM]),
    Step::new("distance", MeasuresTime, conformance::distance,
        "nodes keep up with each broker behind round trips of 20 and 260 ms, and no socket delays a broadcast")
        .needs(&[BROKERS, POSTGRES, NPM, NAMESPACES]),
    Step::new("standalone", MeasuresTime, conformance::standalone,
        "the standalone server: options, tokens, rights and the webhook; a deploy and a crash with 1,000 users")
        .needs(&[BROKERS, POSTGRES, NPM, PYTHON_PACKAGE, &[program("openssl")]]),
    Step::new("churn", MeasuresTime, conformance::churn,
        "pages on two nodes recover by themselves from lost brokers, changed roles, failing loads and cuts")
        .needs(&[BROKERS, POSTGRES, NPM]),
    Step::new("team-chat", MeasuresTime, projects::team_chat,
        "the manual's team chat, with Django, two nodes and a real browser")
        .needs(&[PAGES, BROKERS, &[Tool::Python("xtask/lints"), program("curl"), program("openssl")]]),
    Step::new("sse", MeasuresTime, conformance::sse,
        "server-sent events through nginx, with cuts and a deploy: Chromium, curl and a Python client resume")
        .needs(&[PAGES, BROKERS, &[NGINX, program("curl"), Tool::Python("conformance/server/sse")]]),
    Step::new("recipes", MeasuresTime, conformance::recipes,
        "the manual's JavaScript and bots: types, tokens, streamed answers and restarts; the browser's caches")
        .needs(&[PAGES, CHROMIUM, PYTHON_PACKAGE]),
    Step::new("supabase", MeasuresTime, conformance::supabase,
        "npm's realtime-js, the latest and one from two years ago, in Node.js and Chromium; PyPI's realtime")
        .needs(&[CHROMIUM, NPM, POSTGRES, &[Tool::Python("conformance/protocols/supabase")]]),
    Step::new("browser", MeasuresTime, conformance::browser,
        "the rest of the chat, and the examples hello, board, assistant, editor and dashboard, in a real browser")
        .needs(&[PAGES, BROKERS, POSTGRES, EDITOR]),
    Step::new("hidden", Waits, conformance::hidden,
        "tabs that Chromium hides and throttles for ten minutes, and a restart of their server")
        .needs(&[CHROMIUM, NPM]),
    Step::new("defaults", MeasuresTime, conformance::defaults,
        "each of our clients with each of our servers, all with default options").needs(&[PAGES, BROKERS]),
    Step::new("links", MeasuresTime, conformance::links,
        "servers and clients end a lost link and keep a slow peer, in network namespaces").needs(&[NAMESPACES]),

    Step::new("features", Computes, features,
        "builds without default features, and a server that names the feature it lacks").long(),
    Step::new("guard", Computes, guard::check,
        "the instructions that hot functions take").needs(&[VALGRIND]).long(),
    Step::new("wasm-build", Computes, wasm::build,
        "the Rust channels client and its example compile for browsers").long(),
    Step::new("wasm", MeasuresTime, wasm::check,
        "the Rust channels client, and its example, in a real browser").needs(&[CHROMIUM, NPM]).long(),
    Step::new("engines", MeasuresTime, conformance::engines,
        "the browser client, the chat, the inspector and compression in Firefox and WebKitGTK")
        .needs(&[OTHER_BROWSERS, NPM]).long(),
    Step::new("fuzz", Computes, |workspace| fuzz::run(workspace, 60, &[]),
        "a minute of fuzzing for each target").long(),
    Step::new("planted", Computes, |workspace| planted::run(workspace, &[]),
        "the simulations notice each bug that a patch plants").long(),
    Step::new("old-programs", Computes, old_programs::check,
        "the examples and guides of the last release compile with the current crates").long(),
    Step::new("old-nodes", MeasuresTime, old_nodes::check,
        "nodes of the last release work in one cluster with new ones").needs(&[BROKERS, POSTGRES, NPM]).long(),
    Step::new("brokers", MeasuresTime, brokers::check,
        "the adapters and a campaign of faults, with a current NATS, Valkey and PostgreSQL; also PostgreSQL 13")
        .needs(&[NPM, &[program("pgbouncer")]]).long(),
    Step::new("wine", MeasuresTime, wine::tests,
        "the tests of server and clients for Windows").long(),
    Step::new("windows", MeasuresTime, wine::programs,
        "the program for Windows, Autobahn, npm's phoenix").needs(&[AUTOBAHN, NPM]).long(),
    Step::new("qemu", MeasuresTime, qemu::check,
        "the tests of protocols and transport for aarch64").long(),
    Step::new("miri", Computes, miri::check,
        "the files with unsafe code, under Miri").long(),
];

/// Runs a command of cargo, which counts as one test.
fn cargo(workspace: &Workspace, arguments: &str) -> Result<Tally, Failure> {
    workspace.run(&mut workspace.cargo(arguments.split(' '))).map(|_| Tally::PASSED)
}

fn features(workspace: &Workspace) -> Result<Tally, Failure> {
    cargo(
        workspace,
        "check --workspace --exclude wingbeat-cli --exclude wingbeat-fuzz --no-default-features --locked",
    )?;
    // Alone, because other packages enable TLS and a provider. Users with a path dependency see our warnings.
    for features in ["", "axum,http2,jwt,rooms,supabase,testing", "client,jwks,jwt,nats,postgres,redis", "tls"] {
        let check = ["check", "--package", "wingbeat", "--no-default-features", "--locked", "--features", features];
        workspace.run_linted(&mut workspace.cargo(check))?;
    }
    cargo(workspace, "test --package wingbeat-conformance-features --test refusals --locked")?;
    // Alone, because other packages enable the brokers and the inspector in the crate `wingbeat`.
    cargo(workspace, "check --package wingbeat-cli --no-default-features --locked")
}

fn clippy(workspace: &Workspace) -> Result<Tally, Failure> {
    let check = ["check", "--workspace", "--all-targets", "--all-features", "--locked", "--keep-going"];
    workspace.run_linted(&mut workspace.cargo(check)).map(|_| Tally::PASSED)
}

fn doc_tests(workspace: &Workspace) -> Result<Tally, Failure> {
    unit_tests::run(workspace, &mut workspace.cargo(["test", "--workspace", "--all-features", "--locked", "--doc"]))
}
