//! Builds for Windows with MinGW, and runs tests and test suites under wine.

use std::fs;
use std::path::{Path, PathBuf};

use super::toolchain::{Toolchain, skip};
use super::{Exception, run_emulated};
use crate::autobahn::CaseSelection;
use crate::conformance::REFERENCE_APP;
use crate::install::{self, Tool};
use crate::server::Server;
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

const TARGET: &str = "x86_64-pc-windows-gnu";
const COMPILER: &str = "x86_64-w64-mingw32-gcc";
const PACKAGES: &[&str] =
    &["wingbeat-tls", "wingbeat-transport", "wingbeat-channels", "wingbeat-client", "wingbeat-channels-client"];

const NO_RESET: &str = "wine 8 reports a reset connection as one that was closed";
const EXCEPTIONS: &[Exception] = &[
    ("ws_cb35_a_socket_that_fails", NO_RESET),
    ("ws_c8_a_peer_that_vanishes_is_1006", NO_RESET),
    ("whenever_a_peer_leaves_it_is_told_once", NO_RESET),
    ("may_break_off", NO_RESET),
    ("a_refusal_is_reported_even_if_the_server_did_not_read_the_request", NO_RESET),
    ("a_flood_of_connections", "wine is too slow for the number of echoes that the test expects during a flood"),
];

/// Runs the tests of the crates.
pub(crate) fn tests(workspace: &Workspace) -> Result<Tally, Failure> {
    let Some((toolchain, wine)) = prepare(workspace)? else { return Ok(skip(TARGET)) };
    let mut test = toolchain.cargo(workspace, &["test", "--target", TARGET]);
    test.env("CARGO_TARGET_X86_64_PC_WINDOWS_GNU_RUNNER", wine.launcher("wine", None)?);
    run_emulated(workspace, test, PACKAGES, EXCEPTIONS)
}

/// Tests the program, and the reference app with Autobahn and npm's phoenix.
pub(crate) fn programs(workspace: &Workspace) -> Result<Tally, Failure> {
    let Some((toolchain, wine)) = prepare(workspace)? else { return Ok(skip(TARGET)) };
    let mut build = toolchain.cargo(workspace, &["build", "--target", TARGET, "--locked", "--example", "echo"]);
    build.args(["-p", "wingbeat", "-p", "wingbeat-cli", "-p", "wingbeat-conformance"]);
    workspace.run(build.args(["--bin", "wingbeat", "--bin", REFERENCE_APP]))?;
    let built = Toolchain::folder(workspace).join(TARGET).join("debug");
    let app = wine.launcher(REFERENCE_APP, Some(&built.join("reference-app.exe")))?;

    let mut node = workspace.command("node");
    node.args(["--test", "--test-force-exit", "--test-concurrency=1"]).current_dir(workspace.root.join("conformance"));
    node.args(["protocols/phoenix/phoenix.test.js", "protocols/phoenix/phoenix-1.7.test.js"]);
    node.arg("windows/program.test.js");
    node.env("WINGBEAT_REFERENCE_APP", &app).env("WINGBEAT_WINE", wine.launcher("wine", None)?);
    node.env("WINGBEAT_WINDOWS_BUILD", &built).env("WINGBEAT_CONSOLE_EVENT", wine.folder.join("console-event.exe"));
    let mut tally = Tally::of(&workspace.run(&mut node)?);

    let server = Server::start(&app, workspace.is_verbose)?;
    tally += CaseSelection::without_compression(format!("ws://{}/echo", server.address)).run(workspace)?;
    Ok(tally)
}

fn prepare(workspace: &Workspace) -> Result<Option<(Toolchain, Wine)>, Failure> {
    Toolchain::with_target(workspace, TARGET)?.map(|toolchain| Ok((toolchain, Wine::install(workspace)?))).transpose()
}

/// A folder with the files of wine, so that the user's own stay unchanged.
struct Wine {
    folder: PathBuf,
}

impl Wine {
    fn install(workspace: &Workspace) -> Result<Self, Failure> {
        let needed = [("wine", "wine"), ("wine64", "wine"), ("gcc-mingw-w64-x86-64-win32", COMPILER)];
        install::tools(workspace, &needed.map(|(package, file)| Tool::System { package, file }))?;
        let wine = Self { folder: workspace.target.join("wine") };
        fs::create_dir_all(&wine.folder)?;
        let compile = |source: &str, output: &Path, options: &[&str]| {
            let mut gcc = workspace.command(COMPILER);
            gcc.args(["-Wall", "-Wextra", "-Werror", "-o"]).arg(output);
            workspace.run(gcc.arg(Path::new("conformance/windows").join(source)).args(options))
        };
        compile("console-event.c", &wine.folder.join("console-event.exe"), &[])?;
        let library = wine.folder.join("prefix/drive_c/windows/system32/bcryptprimitives.dll");
        if !library.exists() {
            workspace.run(workspace.command(wine.launcher("wine", None)?).args(["wineboot", "--init"]))?;
        }
        if !library.exists() {
            compile("bcryptprimitives.c", &library, &["-shared", "-ladvapi32"])?;
        }
        Ok(wine)
    }

    /// Writes a script that starts `program` under wine. Without a program, the first argument of the script names it.
    fn launcher(&self, name: &str, program: Option<&Path>) -> Result<PathBuf, Failure> {
        let quoted = |path: &Path| {
            let path = path.to_string_lossy();
            shlex::try_quote(&path).map(String::from).map_err(|error| Failure(format!("{path}: {error}")))
        };
        let (prefix, program) = (quoted(&self.folder.join("prefix"))?, program.map(quoted).transpose()?);
        // Without the overrides, wine offers to download Mono and Gecko.
        let settings = format!("WINEPREFIX={prefix} WINEDEBUG=-all WINEDLLOVERRIDES=mscoree,mshtml=");
        let path = self.folder.join(name);
        fs::write(&path, format!("#!/bin/sh\n{settings} exec wine {} \"$@\"\n", program.unwrap_or_default()))?;
        std::process::Command::new("chmod").arg("+x").arg(&path).status()?;
        Ok(path)
    }
}
