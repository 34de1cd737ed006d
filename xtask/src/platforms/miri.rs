//! Runs the tests of the files with `unsafe` under Miri, which finds undefined behaviour.

use super::toolchain::{Toolchain, succeeds};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

/// The modules with `unsafe`. Miri cannot make the system call of `send_queue.rs`.
const MODULES: [&str; 3] = ["utf8::", "writing::", "scan::tests::rare_forms"];

/// Runs the tests.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    if !succeeds(workspace, "rustup", &["component", "add", "--toolchain", "nightly", "miri", "rust-src"]) {
        return Ok(Tally::skip("Miri", "it needs a nightly toolchain of rustup"));
    }
    let test =
        ["miri", "test", "--quiet", "--lib", "--locked", "-p", "wingbeat-websocket", "-p", "wingbeat-phoenix", "--"];
    let mut miri = Toolchain::Nightly.cargo(workspace, &test);
    // Miri detects only the processor features that are enabled at compile time. This flag makes it test the AVX2 code.
    miri.env("RUSTFLAGS", "-C target-feature=+avx2");
    Ok(Tally::of(&workspace.run(miri.args(MODULES))?))
}
