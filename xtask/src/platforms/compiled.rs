//! Checks types and lints for systems that cannot run here.

use cargo_metadata::MetadataCommand;

use super::toolchain::{Toolchain, skip};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The packages to check for Unix-like systems. Only the transport crate, and the protocol crate below it, have code
/// that differs between these systems.
const TRANSPORT: &[&str] = &["-p", "wingbeat-transport"];

/// The packages to check for Windows, which differs most from Linux: the libraries and the program.
const WINDOWS: &[&str] = &["-p", "wingbeat", "-p", "wingbeat-cli", "-p", "wingbeat-transport"];

/// Everything that the GitHub workflow tests on macOS and Windows.
const ALL_PORTABLE: &[&str] =
    &["--workspace", "--exclude", "wingbeat-bench", "--exclude", "wingbeat-bench-guard", "--all-targets"];

const WASM: &[&str] = &["-p", "wingbeat-websocket", "-p", "wingbeat-phoenix", "-p", "wingbeat-channels-client"];

const WINDOWS_TARGET: &str = "x86_64-pc-windows-msvc";

/// Each target, the packages that are normally checked for it, and the packages that `--all` checks.
const TARGETS: &[(&str, &[&str], &[&str])] = &[
    ("aarch64-apple-darwin", TRANSPORT, ALL_PORTABLE),
    (WINDOWS_TARGET, WINDOWS, ALL_PORTABLE),
    ("x86_64-unknown-freebsd", &[], TRANSPORT),
    ("armv7-unknown-linux-gnueabihf", &[], &["-p", "wingbeat"]),
    (super::wasm::TARGET, WASM, WASM),
];

/// Packages whose build scripts need a C compiler for the target. The check links nothing, so these build scripts are
/// skipped. Each package gets these settings instead of its script's output.
const WRITTEN_IN_C: &[(&str, &[&str])] = &[
    // The first selects the bundled bindings, and the build script of aws-lc-rs requires the second.
    ("aws-lc-sys", &["rustc-cfg=['universal','aws_lc_has_native_private_seed']", "include=''"]),
    ("libmimalloc-sys", &["rustc-link-lib=[]"]),
    ("ring", &["rustc-link-lib=[]"]),
];

/// Runs clippy for all [`TARGETS`].
pub(crate) fn targets(workspace: &Workspace) -> Result<Tally, Failure> {
    lint(workspace, TARGETS)
}

/// Runs clippy only for the code that differs most from that for Linux.
pub(crate) fn transport_for_windows(workspace: &Workspace) -> Result<Tally, Failure> {
    lint(workspace, &[(WINDOWS_TARGET, TRANSPORT, TRANSPORT)])
}

/// Runs clippy for each target, with all features. Each target counts as one test.
fn lint(workspace: &Workspace, targets: &[(&str, &[&str], &[&str])]) -> Result<Tally, Failure> {
    let metadata = MetadataCommand::new().current_dir(&workspace.root).exec()?;
    let mut overrides = Vec::new();
    for (name, settings) in WRITTEN_IN_C {
        let packages = metadata.packages.iter().filter(|package| package.name.as_str() == *name);
        for library in packages.filter_map(|package| package.links.as_ref()) {
            overrides.extend(settings.iter().map(|setting| format!("{library}.{setting}")));
        }
    }
    let (mut tally, mut failures) = (Tally::default(), Vec::new());
    for &(target, usual, thorough) in targets {
        let packages = if workspace.is_thorough { thorough } else { usual };
        if packages.is_empty() {
            continue;
        }
        let Some(toolchain) = Toolchain::with_target(workspace, target)? else {
            tally += skip(target);
            continue;
        };
        let mut clippy = toolchain
            .cargo(workspace, &["clippy", "--quiet", "--keep-going", "--target", target, "--all-features", "--locked"]);
        clippy.args(packages);
        // Cargo skips a package's build script if the configuration has a setting for the library that the package
        // links.
        clippy.args(overrides.iter().map(|setting| format!("--config=target.{target}.{setting}")));
        // The build script of SQLite must run, because it writes the bindings. With this variable it compiles no C.
        clippy.env("LIBSQLITE3_SYS_USE_PKG_CONFIG", "1");
        match workspace.run(clippy.args(["--", "-D", "warnings"])) {
            Ok(_) => tally += Tally::PASSED,
            Err(Failure(output)) => failures.push(output),
        }
    }
    if failures.is_empty() { Ok(tally) } else { Err(Failure(failures.join("\n"))) }
}
