//! Checks for other systems than this one: compilers for them, emulators, and a browser.

pub(crate) mod compiled;
pub(crate) mod miri;
pub(crate) mod qemu;
mod toolchain;
pub(crate) mod wasm;
pub(crate) mod wine;

use std::process::Command;

use crate::tally::Tally;
use crate::unit_tests;
use crate::workspace::{Failure, Workspace};

/// A test that cannot run under an emulator, and the reason.
type Exception = (&'static str, &'static str);

/// Runs the tests of `packages` with `test`, a command of `cargo test`. One process runs many tests, because an
/// emulator starts slowly.
fn run_emulated(
    workspace: &Workspace,
    mut test: Command,
    packages: &[&str],
    exceptions: &[Exception],
) -> Result<Tally, Failure> {
    test.args(["--quiet", "--lib", "--tests", "--all-features", "--locked", "--no-fail-fast"]);
    test.args(packages.iter().flat_map(|package| ["-p", package])).arg("--");
    let mut tally = Tally::default();
    for (name, reason) in exceptions {
        tally += Tally::skip(name, reason);
        test.args(["--skip", name]);
    }
    tally += unit_tests::run(workspace, &mut test)?;
    Ok(tally)
}
