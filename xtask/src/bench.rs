//! Runs the benchmarks: servers, clients, backend packages, and instruction counts.

use std::path::PathBuf;

use crate::install::Tool;
use crate::steps::{BROKERS, COMPRESSION_PEERS, NOTIFICATION_PEERS, POSTGRES, VALGRIND};
use crate::workspace::{Failure, Workspace};
use crate::{guard, install, sdk};

/// Runs the benchmark that the first argument names. Returns whether it succeeded.
pub(crate) fn run(workspace: &Workspace, profile: &str, arguments: &[String]) -> Result<bool, Failure> {
    let (name, options) = arguments.split_first().ok_or_else(|| Failure("which benchmark?".into()))?;
    if name == "guard" {
        install::tools(workspace, VALGRIND)?;
    }
    let has = |flag: &str| options.iter().any(|option| option == flag);
    if has("--redis") || ["growth", "all"].contains(&name.as_str()) {
        install::tools(workspace, &[install::program("redis-server")])?;
    }
    if ["notifications", "handshakes", "all"].contains(&name.as_str()) && !has("--no-peers") && !has("--redis") {
        install::tools(workspace, NOTIFICATION_PEERS)?;
    } else if name == "compression" && !has("--no-peers") {
        install::tools(workspace, COMPRESSION_PEERS)?;
    }
    // One of Sockudo's dependencies needs this program to build.
    if options.iter().any(|option| option.to_lowercase().contains("sockudo")) && !has("--sockudo") {
        install::tools(workspace, &[Tool::System { package: "protobuf-compiler", file: "protoc" }])?;
    }
    match name.as_str() {
        "answers" => answers(workspace, profile, options),
        "browser-clients" => browser_clients(workspace),
        "packages" => sdk::bench_packages(workspace, options),
        "nodes" => nodes(workspace, profile, options),
        "operations" => operations(workspace, profile, options),
        "guard" if options == ["--update"] => guard::update(workspace).map(|()| true),
        "guard" => guard::check(&workspace.verbose()).map(|_| true),
        _ => servers(workspace, profile, arguments),
    }
}

/// Builds the benchmark with the same selection of packages that it uses for its servers; see
/// `bench/src/suite/programs.rs`.
fn servers(workspace: &Workspace, profile: &str, arguments: &[String]) -> Result<bool, Failure> {
    let selection = ["--package", "wingbeat-bench", "--package", "wingbeat-conformance", "--no-default-features"];
    let build = ["build", "--quiet", "--profile", profile, "--bin", "bench"];
    if !workspace.cargo(build).args(selection).status()?.success() {
        return Ok(false);
    }
    Ok(workspace.command(folder(workspace, profile).join("bench")).args(arguments).status()?.success())
}

/// Measures the standalone server with a backend in each language.
fn answers(workspace: &Workspace, profile: &str, options: &[String]) -> Result<bool, Failure> {
    sdk::bench_answers(workspace, &build_wingbeat(workspace, profile)?, options)
}

/// Measures the standalone server's other transports, presence states, catch-ups and revocations.
fn operations(workspace: &Workspace, profile: &str, options: &[String]) -> Result<bool, Failure> {
    let mut options = options.to_vec();
    let wingbeat = match options.iter().position(|option| option == "--wingbeat") {
        Some(index) if index + 1 < options.len() => {
            options.remove(index);
            std::path::absolute(options.remove(index))?
        }
        Some(_) => return Err(Failure("expected a path after --wingbeat".into())),
        None => build_wingbeat(workspace, profile)?,
    };
    // The servers have core 0.
    let mut node = workspace.command("taskset");
    node.args(["--cpu-list", "1", "node"]).arg(workspace.root.join("bench/operations/run.js"));
    Ok(node.args(options).env("WINGBEAT_BINARY", wingbeat).status()?.success())
}

/// Builds the program `wingbeat`, and returns its path.
fn build_wingbeat(workspace: &Workspace, profile: &str) -> Result<PathBuf, Failure> {
    let build = ["build", "--quiet", "--profile", profile, "--package", "wingbeat-cli"];
    if !workspace.cargo(build).status()?.success() {
        return Err(Failure("wingbeat does not build".into()));
    }
    Ok(folder(workspace, profile).join("wingbeat"))
}

/// Compares the browser client's CPU time per message with that of similar libraries.
fn browser_clients(workspace: &Workspace) -> Result<bool, Failure> {
    const FOLDER: &str = "bench/browser-clients";
    install::tools(workspace, &[Tool::Npm(FOLDER)])?;
    Ok(workspace.command("node").arg(workspace.root.join(FOLDER).join("run.js")).status()?.success())
}

/// Measures several nodes and their message broker.
fn nodes(workspace: &Workspace, profile: &str, options: &[String]) -> Result<bool, Failure> {
    install::tools(workspace, &[BROKERS, POSTGRES].concat())?;
    let features = ["--no-default-features", "--features", "wingbeat-bench/nodes,wingbeat-conformance/nodes"];
    let selection = ["--package", "wingbeat-bench", "--package", "wingbeat-conformance"];
    let build = ["build", "--quiet", "--profile", profile, "--bin", "nodes", "--bin", "reference-app"];
    if !workspace.cargo(build).args(selection).args(features).status()?.success() {
        return Ok(false);
    }
    let programs = folder(workspace, profile);
    let mut command = workspace.command(programs.join("nodes"));
    command.args(options);
    if options.first().is_some_and(|name| name == "postgres" || name == "distance") {
        command.arg("--app").arg(programs.join("reference-app"));
    }
    Ok(command.status()?.success())
}

/// The folder of a profile's programs.
fn folder(workspace: &Workspace, profile: &str) -> PathBuf {
    workspace.target.join(if profile == "dev" { "debug" } else { profile })
}
