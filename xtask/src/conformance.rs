//! Builds our programs and runs the suites in `conformance` with them: test suites and clients of other projects, and
//! pages in Chromium. The suites find the programs in environment variables such as `WINGBEAT_REFERENCE_APP`.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::Command;

use clap::Subcommand;

use crate::server::Server;
use crate::steps::AUTOBAHN;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use crate::{autobahn, install, pack};

/// The arguments of `cargo xtask conformance`.
#[derive(Subcommand)]
pub(crate) enum Cases {
    /// Replays recordings of a real Phoenix server, frame by frame.
    Transcripts {
        /// Test this server (ws://HOST:PORT) instead of our reference app.
        #[arg(long)]
        url: Option<String>,
        /// Replay only recordings whose name begins with this text.
        names: Vec<String>,
    },
    /// Runs the Autobahn test suite against our server and client. Default: the short set.
    Autobahn(autobahn::CaseSelection),
}

impl Cases {
    pub(crate) fn run(&self, workspace: &Workspace) -> Result<Tally, Failure> {
        match self {
            Self::Transcripts { url, names } => transcripts(workspace, url.as_deref(), names),
            Self::Autobahn(selection) => {
                install::tools(workspace, AUTOBAHN)?;
                selection.run(workspace)
            }
        }
    }
}

/// The files of `conformance/protocols/phoenix` that test npm's phoenix in Node.
const NPM_PHOENIX_TESTS: [&str; 2] = ["phoenix.test.js", "phoenix-1.7.test.js"];

/// The file of `conformance/pages/browser` that tests the main uses of the chat.
const CHAT_TESTS: [&str; 1] = ["chat.test.js"];

/// The file of `conformance/protocols/peers` that tests the WebSocket that reconnects.
const FEED_TESTS: [&str; 1] = ["feed.test.js"];

pub(crate) const PACKAGE: &str = "wingbeat-conformance";
pub(crate) const REFERENCE_APP: &str = "reference-app";

/// Starts the reference app, unless another server is tested.
fn reference_app(workspace: &Workspace, url: Option<&str>) -> Result<Option<Server>, Failure> {
    match url {
        Some(_) => Ok(None),
        None => Server::start(&workspace.build(REFERENCE_APP)?, workspace.is_verbose).map(Some),
    }
}

/// Replays the transcripts that `arguments` select.
pub(crate) fn transcripts(
    workspace: &Workspace,
    url: Option<&str>,
    arguments: &[impl AsRef<OsStr>],
) -> Result<Tally, Failure> {
    let runner = workspace.build("transcripts")?;
    let server = reference_app(workspace, url)?;
    let url = match (url, &server) {
        (Some(url), _) => url.to_owned(),
        (None, server) => format!("ws://{}", server.as_ref().map_or("", |server| &server.address)),
    };
    let output = workspace.run(workspace.command(runner).args(["--url", &url]).args(arguments))?;
    Ok(Tally::of(&output))
}

/// A command that runs the tests in a folder of `conformance`. Further arguments select files.
pub(crate) fn node_test(workspace: &Workspace, suite: &str) -> Command {
    // Some suites force Node.js to exit, because the timers of clients could keep it running after a failure.
    let options: &[&str] = match suite {
        "packages/answers"
        | "cluster/distance"
        | "cluster/nodes"
        | "cluster/promises"
        | "packages/sdk/installs"
        | "server/standalone"
        | "packages/wasm"
        | "packages/workers" => &["--test-force-exit", "--test-concurrency=1"],
        "protocols/phoenix" | "protocols/supabase" => &["--test-force-exit", "--test-concurrency=2"],
        "cluster/churn" | "server/deploy" | "protocols/peers" | "server/proxies" | "manual/recipes" | "server/sse"
        | "cluster/stored" => &["--test-force-exit"],
        _ => &[],
    };
    let mut node = workspace.command("node");
    node.arg("--test").args(options).current_dir(workspace.root.join("conformance").join(suite));
    node
}

/// The variable that tells a suite with brokers how much to run.
fn size(workspace: &Workspace) -> &'static str {
    if workspace.is_thorough { "WINGBEAT_ALL" } else { "FEW_BROKERS" }
}

/// A command that runs a program of the npm packages in `conformance`.
pub(crate) fn npm_tool(workspace: &Workspace, name: &str) -> Command {
    workspace.command(workspace.root.join("conformance/node_modules/.bin").join(name))
}

/// The test files in `folder`, except the named ones.
fn tests_except(workspace: &Workspace, folder: &str, names: &[&str]) -> Result<Vec<PathBuf>, Failure> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(workspace.root.join(folder))? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with(".test.js") && !names.iter().any(|name| path.ends_with(name)) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// Runs npm's phoenix, unmodified, over WebSocket and long poll.
pub(crate) fn npm_phoenix(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "protocols/phoenix");
    node.args(NPM_PHOENIX_TESTS);
    Ok(Tally::of(&workspace.run(node.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?))?))
}

/// Runs the other tests of clients for Phoenix channels, in Node, Chromium and Python.
pub(crate) fn phoenix(workspace: &Workspace) -> Result<Tally, Failure> {
    let folder = workspace.root.join("conformance/protocols/phoenix");
    let app = workspace.build(REFERENCE_APP)?;
    let run =
        |command: &mut Command| workspace.try_run(command.current_dir(&folder).env("WINGBEAT_REFERENCE_APP", &app));
    let files = tests_except(workspace, "conformance/protocols/phoenix", &NPM_PHOENIX_TESTS)?;
    let node = run(node_test(workspace, "protocols/phoenix").args(files))?;
    let python = run(workspace.command(folder.join(".venv/bin/python")).arg("python_client.py"))?;
    together([node, python])
}

/// Runs the checker of promises.
pub(crate) fn promises(workspace: &Workspace) -> Result<Tally, Failure> {
    together(on_brokers(workspace, "cluster/promises", &[])?)
}

/// Runs the tests of several nodes, and those of the kit.
pub(crate) fn nodes(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut outcomes =
        on_brokers(workspace, "cluster/nodes", &["failures.test.js", "logouts.test.js", "rooms/joins.test.js"])?;
    outcomes.push(workspace.try_run(&mut node_test(workspace, "kit"))?);
    together(outcomes)
}

/// Opens the fixtures of what releases have stored in brokers and state files.
pub(crate) fn stored(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "cluster/stored");
    node.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?);
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Tests nodes that are far from their broker. `--all` adds PgBouncer.
pub(crate) fn distance(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "cluster/distance");
    node.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?);
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).env(size(workspace), "1");
    together([workspace.try_run(&mut node)?, workspace.try_run(&mut in_namespaces(workspace, "brokers.py")?)?])
}

/// Runs a suite that starts nodes and brokers. `--all` uses as many clients as a real server has, and runs each
/// scenario on every broker. It then repeats `routed_files` with routing by topic, or all files if that list is empty.
/// `WINGBEAT_BROKERS` chooses brokers, and leaves out that repetition.
fn on_brokers(workspace: &Workspace, suite: &str, routed_files: &[&str]) -> Result<Vec<(bool, String)>, Failure> {
    let app = workspace.build(REFERENCE_APP)?;
    let binary = workspace.build("wingbeat")?;
    // The checker of promises looks for this program in the folder of the reference app.
    workspace.build("driven-client")?;
    let command = || {
        let mut node = node_test(workspace, suite);
        node.env("WINGBEAT_REFERENCE_APP", &app).env("WINGBEAT_BINARY", &binary).envs(install::browser_for_pages());
        node
    };
    let mut outcomes = vec![workspace.try_run(command().env(size(workspace), "1"))?];
    if workspace.is_thorough && std::env::var_os("WINGBEAT_BROKERS").is_none() {
        // PostgreSQL has no routing by topic.
        let by_topic = [("WINGBEAT_ROUTING", "by-topic"), ("WINGBEAT_BROKERS", "nats,redis")];
        outcomes.push(workspace.try_run(command().envs(by_topic).args(routed_files))?);
    }
    Ok(outcomes)
}

/// Tests `wingbeat serve` with the options of the standalone server. `--all` runs the webhook's tests with many users
/// on every broker, and a million notes on small ones.
pub(crate) fn standalone(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "server/standalone");
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).env(size(workspace), "1");
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Disturbs pages on real nodes at random, and checks that they recover.
pub(crate) fn churn(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "cluster/churn");
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).env(size(workspace), "1");
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Tests hidden tabs. That needs the whole Chromium, because the headless shell has no tabs.
pub(crate) fn hidden(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "pages/hidden");
    Ok(Tally::of(&workspace.run(node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?))?))
}

/// Tests the manifest, the alert rules and the dashboard in the folder `deploy`.
pub(crate) fn deploy(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "server/deploy");
    Ok(Tally::of(&workspace.run(node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?))?))
}

/// Runs the clients of Supabase in Node, Chromium and Python.
pub(crate) fn supabase(workspace: &Workspace) -> Result<Tally, Failure> {
    let folder = workspace.root.join("conformance/protocols/supabase");
    let app = workspace.build("supabase-app")?;
    let (binary, replay) = (workspace.build("wingbeat")?, workspace.build_example("replay")?);
    let run =
        |command: &mut Command| workspace.try_run(command.current_dir(&folder).env("WINGBEAT_SUPABASE_APP", &app));
    let mut node = node_test(workspace, "protocols/supabase");
    let node = run(node.env("WINGBEAT_BINARY", binary).env("REPLAY_EXAMPLE", replay))?;
    let python = run(workspace.command(folder.join(".venv/bin/python")).arg("python_client.py"))?;
    together([node, python])
}

/// Tests the HTTP API of `wingbeat serve` with Schemathesis, curl and Python. `--all` fuzzes for longer.
pub(crate) fn api(workspace: &Workspace) -> Result<Tally, Failure> {
    let folder = workspace.root.join("conformance/server/api");
    let mut python = workspace.command(folder.join(".venv/bin/python"));
    python.arg(folder.join("api.py")).env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    if workspace.is_thorough {
        python.env("WINGBEAT_ALL", "1");
    }
    Ok(Tally::of(&workspace.run(&mut python)?))
}

/// Combines the results of test runners. All have already run, even if one failed.
pub(crate) fn together(outcomes: impl IntoIterator<Item = (bool, String)>) -> Result<Tally, Failure> {
    let (successes, output): (Vec<bool>, String) = outcomes.into_iter().unzip();
    let succeeded = !successes.contains(&false);
    if succeeded { Ok(Tally::of(&output)) } else { Err(Failure(output)) }
}

/// Tests each of our clients, in Rust and in Chromium, with a raw handler, a channel, and a room on another node. All
/// use their default options.
pub(crate) fn defaults(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "server/defaults");
    node.env("WINGBEAT_DEFAULTS", workspace.build("defaults")?).envs(install::browser_for_pages());
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Tests our servers and clients on links that are lost or interrupted.
pub(crate) fn links(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut python = in_namespaces(workspace, "links.py")?;
    Ok(Tally::of(&workspace.run(python.env("WINGBEAT_LINKS", workspace.build("links")?))?))
}

/// A command that runs a script of `server/links`. The script skips its cases if it may not make network namespaces.
fn in_namespaces(workspace: &Workspace, script: &str) -> Result<Command, Failure> {
    let mut python = workspace.command("python3");
    python.arg("-B").arg(workspace.root.join("conformance/server/links").join(script));
    python.env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    Ok(python)
}

/// Tests the browser client: its modules in Node, and its npm package.
pub(crate) fn client(workspace: &Workspace) -> Result<Tally, Failure> {
    let sources = workspace.root.join("js");
    let mut node = workspace.command("node");
    if workspace.is_thorough && std::env::var_os("USERS_SCHEDULES").is_none() {
        node.env("USERS_SCHEDULES", "10000");
    }
    let modules = workspace.try_run(node.arg("--test").current_dir(sources))?;
    let tarball = pack::run(workspace)?;
    let mut package = node_test(workspace, "packages/package");
    package.env("WINGBEAT_PACKAGE", tarball).env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    package.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?).envs(install::browser_for_pages());
    together([modules, workspace.try_run(&mut package)?])
}

/// Runs the manual's JavaScript recipes against `wingbeat serve`, and pages whose service worker caches their requests.
pub(crate) fn recipes(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "manual/recipes");
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).envs(install::browser_for_pages());
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Tests the chat in a browser, with the program that `cargo run` builds.
pub(crate) fn chat(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "pages/browser");
    node.args(CHAT_TESTS);
    node.env("WINGBEAT_CHAT", workspace.build("wingbeat-chat")?).env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    Ok(Tally::of(&workspace.run(node.envs(install::browser_for_pages()))?))
}

/// Tests the rest of the chat, and the pages of the examples, in a browser.
pub(crate) fn browser(workspace: &Workspace) -> Result<Tally, Failure> {
    let editor = workspace.root.join("examples/editor");
    workspace.run(workspace.command("npm").args(["run", "--silent", "build"]).current_dir(editor))?;
    // After a failure, the timers of Yjs clients could keep Node.js running.
    let mut node = node_test(workspace, "pages/browser");
    node.arg("--test-force-exit").args(tests_except(workspace, "conformance/pages/browser", &CHAT_TESTS)?);
    node.envs((!workspace.is_thorough).then_some(("FEW_BROKERS", "1")));
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    node.env("ASSISTANT_EXAMPLE", workspace.build("assistant")?).env("EDITOR_EXAMPLE", workspace.build("editor")?);
    node.env("DASHBOARD_EXAMPLE", workspace.build("dashboard")?)
        .env("WINGBEAT_CHAT", workspace.build("wingbeat-chat")?);
    node.env("BOARD_EXAMPLE", workspace.build_example("board")?)
        .env("HELLO_EXAMPLE", workspace.build_example("hello")?);
    Ok(Tally::of(&workspace.run(node.envs(install::browser_for_pages()))?))
}

/// Tests the browser client, the chat and the inspector in Firefox and WebKitGTK.
pub(crate) fn engines(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "pages/engines");
    node.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?);
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).env("GECKODRIVER", install::geckodriver(workspace)?);
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Tests the inspector's page: its modules in Node, and the page in Chromium.
pub(crate) fn inspector(workspace: &Workspace) -> Result<Tally, Failure> {
    let page = workspace.root.join("crates/inspector/src/ui");
    let modules = workspace.try_run(workspace.command("node").arg("--test").current_dir(page))?;
    let app = workspace.build("inspected-app")?;
    let mut node = node_test(workspace, "pages/inspector");
    node.env("WINGBEAT_INSPECTED_APP", app);
    together([modules, workspace.try_run(node.envs(install::browser_for_pages()))?])
}

/// Repeats tests through the inspector's proxy: they must pass as they do without it.
pub(crate) fn watched(workspace: &Workspace) -> Result<Tally, Failure> {
    let app = workspace.build(REFERENCE_APP)?;
    let client = workspace.build("peer-client")?;
    let node = |folder: &str, tests: &[&str]| {
        let mut node = node_test(workspace, folder);
        node.args(tests).env("WINGBEAT_REFERENCE_APP", &app).env("WINGBEAT_PEER_CLIENT", &client);
        workspace.try_run(node.env("WINGBEAT_THROUGH_PROXY", "true"))
    };
    together([
        node("protocols/phoenix", &["phoenix.test.js"])?,
        node("protocols/peers", &["ws.test.js", "chromium.test.js"])?,
    ])
}

/// Tests our server behind proxies, and our clients through proxies.
pub(crate) fn proxies(workspace: &Workspace) -> Result<Tally, Failure> {
    let app = workspace.build("proxied-app")?;
    let client = workspace.build("peer-client")?;
    let mut node = node_test(workspace, "server/proxies");
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?);
    let output = workspace.run(node.env("WINGBEAT_PROXIED_APP", app).env("WINGBEAT_PEER_CLIENT", client))?;
    Ok(Tally::of(&output))
}

/// Follows server-sent events of `wingbeat serve` with Chromium, curl and Python.
pub(crate) fn sse(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = node_test(workspace, "server/sse");
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).envs(install::browser_for_pages());
    Ok(Tally::of(&workspace.run(&mut node)?))
}

/// Tests our server and client with implementations in Node, Python and Chromium.
pub(crate) fn peers(workspace: &Workspace) -> Result<Tally, Failure> {
    let folder = workspace.root.join("conformance/protocols/peers");
    let app = workspace.build(REFERENCE_APP)?;
    let client = workspace.build("peer-client")?;
    let http2 = workspace.build("http2-app")?;
    let run = |command: &mut Command| {
        command.current_dir(&folder).env("WINGBEAT_REFERENCE_APP", &app).env("WINGBEAT_PEER_CLIENT", &client);
        workspace.try_run(command.env("WINGBEAT_HTTP2_APP", &http2))
    };
    let files = tests_except(workspace, "conformance/protocols/peers", &FEED_TESTS)?;
    let node = run(node_test(workspace, "protocols/peers").args(files))?;
    let python = run(workspace.command(folder.join(".venv/bin/python")).arg("peers.py"))?;
    together([node, python])
}

/// Runs the guide's reader of a feed behind a faulty proxy. `--all` runs it for ten minutes.
pub(crate) fn feed(workspace: &Workspace) -> Result<Tally, Failure> {
    let seconds = if workspace.is_thorough { "600" } else { "10" };
    let mut node = node_test(workspace, "protocols/peers");
    node.args(FEED_TESTS);
    node.env("WINGBEAT_FEED_READER", workspace.build("feed-reader")?).env("FEED_SECONDS", seconds);
    Ok(Tally::of(&workspace.run(&mut node)?))
}
