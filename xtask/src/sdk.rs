//! Tests the packages for backends, the Python package and npm's `wingbeat/backend`, and what is built on them.

use std::path::Path;
use std::process::Command;

use crate::conformance::{REFERENCE_APP, node_test, together};
use crate::install::Tool;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};
use crate::{install, pack};

/// The folder whose virtual environment has the Python package, with the tools that test and check it.
pub(crate) const FOLDER: &str = "conformance/packages/sdk";

/// The benchmark of the packages, with the libraries that it compares them with.
pub(crate) const BENCH: &str = "bench/packages";

/// A command that runs the Python of [`FOLDER`].
pub(crate) fn python(workspace: &Workspace) -> Command {
    workspace.command(workspace.root.join(FOLDER).join(".venv/bin/python"))
}

/// Runs the tests of each package, and the table of cases that both must pass.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let binary = workspace.build("wingbeat")?;
    let mut pytest = python(workspace);
    pytest
        .args(["-B", "-m", "pytest", "--quiet", "-p", "no:cacheprovider", "python/tests"])
        .env("WINGBEAT_BINARY", &binary);
    pytest.env("WINGBEAT_REFERENCE_APP", workspace.build(REFERENCE_APP)?);
    let mut modules = workspace.command("node");
    modules.args(["--test", "backend/pieces.test.js", "backend/sender.test.js", "backend/values.test.js"]);
    modules.args(["cache.test.js", "stream.test.js"]);
    modules.current_dir(workspace.root.join("js/tests"));
    let mut table = node_test(workspace, "packages/sdk");
    table.args(["javascript.test.js", "packages.test.js"]).env("WINGBEAT_BINARY", &binary);
    let mut outcomes =
        [workspace.try_run(&mut pytest)?, workspace.try_run(&mut modules)?, workspace.try_run(&mut table)?];
    // The report shows only the end of the output, so failures come last.
    outcomes.sort_by_key(|(has_passed, _)| !*has_passed);
    together(outcomes)
}

/// Installs both packages outside the checkout, and runs the table of cases on Deno, on Bun and with the web APIs.
pub(crate) fn installs(workspace: &Workspace) -> Result<Tally, Failure> {
    let mut node = with_server(workspace, "packages/sdk/installs")?;
    Ok(Tally::of(&workspace.run(node.env("WINGBEAT_PACKAGE", pack::run(workspace)?))?))
}

/// Checks the types of the AI chat, for which it installs the example's packages.
pub(crate) fn example_types(workspace: &Workspace) -> Result<Tally, Failure> {
    Ok(Tally::of(&workspace.run(with_server(workspace, "packages/answers")?.arg("types.test.js"))?))
}

/// Measures the answers that both packages stream. Returns whether they kept their bounds.
pub(crate) fn bench_answers(workspace: &Workspace, binary: &Path, options: &[String]) -> Result<bool, Failure> {
    let redis = Tool::System { package: "redis-server", file: "redis-server" };
    install::tools(workspace, &[Tool::Python(FOLDER), Tool::Npm("bench/answers"), redis])?;
    let mut run = workspace.command("node");
    run.arg(workspace.root.join("bench/answers/run.js")).args(options).env("WINGBEAT_BINARY", binary);
    Ok(run.status()?.success())
}

/// Compares the CPU time of both packages with that of similar libraries. Returns whether they kept their bounds.
pub(crate) fn bench_packages(workspace: &Workspace, options: &[String]) -> Result<bool, Failure> {
    install::tools(workspace, &[Tool::Npm(BENCH), Tool::Python(BENCH)])?;
    let script = workspace.root.join(BENCH).join("run.js");
    Ok(workspace.command("node").arg(script).args(options).status()?.success())
}

/// Runs a suite that needs only the binary and a browser.
pub(crate) fn suite(workspace: &Workspace, name: &str) -> Result<Tally, Failure> {
    Ok(Tally::of(&workspace.run(&mut with_server(workspace, name)?)?))
}

fn with_server(workspace: &Workspace, suite: &str) -> Result<Command, Failure> {
    let mut node = node_test(workspace, suite);
    node.env("WINGBEAT_BINARY", workspace.build("wingbeat")?).envs(install::browser_for_pages());
    Ok(node)
}
