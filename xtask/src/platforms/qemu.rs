//! Runs tests for aarch64 under qemu, which emulates the processor and passes system calls to this machine.

use super::toolchain::{Toolchain, skip};
use super::{Exception, run_emulated};
use crate::install::{self, Tool};
use crate::tally::Tally;
use crate::workspace::{Failure, Workspace};

const TARGET: &str = "aarch64-unknown-linux-gnu";
const PACKAGES: &[&str] = &["wingbeat-websocket", "wingbeat-phoenix", "wingbeat-tls", "wingbeat-transport"];

const NO_CHILDREN: &str = "a program under qemu cannot start another one for aarch64";
const EXCEPTIONS: &[Exception] = &[
    ("as_bsd::", NO_CHILDREN),
    ("last_sends::", NO_CHILDREN),
    ("the_destructors_run_at_the_exit", NO_CHILDREN),
    ("thirteen_tests_with_stuck_loops", NO_CHILDREN),
    ("with_one_worker_thread_the_exit_waits", NO_CHILDREN),
    ("stacks::", NO_CHILDREN),
    ("a_message_of_any_size_needs_no_more_space", "qemu is too slow to move its 250 MiB within its time limit"),
    ("a_flood_of_connections", "qemu is too slow for the number of connections that the test expects"),
    ("moments_are_logged", "qemu translates new code so slowly that the server warns of a blocked worker"),
];

/// Runs the tests.
pub(crate) fn check(workspace: &Workspace) -> Result<Tally, Failure> {
    let Some(toolchain) = Toolchain::with_target(workspace, TARGET)? else { return Ok(skip(TARGET)) };
    let compiler = "aarch64-linux-gnu-gcc";
    let needed =
        [("qemu-user", "qemu-aarch64"), ("libc6-dev-arm64-cross", compiler), ("gcc-aarch64-linux-gnu", compiler)];
    install::tools(workspace, &needed.map(|(package, file)| Tool::System { package, file }))?;
    let mut test = toolchain.cargo(workspace, &["test", "--target", TARGET]);
    test.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", compiler);
    test.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER", "qemu-aarch64 -L /usr/aarch64-linux-gnu");
    // qemu does not pass on `sock_diag`. Without this variable, the tests that need it skip themselves.
    test.env_remove("CI");
    run_emulated(workspace, test, PACKAGES, EXCEPTIONS)
}
