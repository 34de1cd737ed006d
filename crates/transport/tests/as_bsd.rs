//! Runs the tests that depend on the system again, with the code for macOS and the BSDs: one thread accepts for all
//! workers, and the server asks for the length of a send queue instead of using `sock_diag`.

use std::process::Command;

/// Runs the tests of a module in a process of their own, except those that need a machine without load.
fn repeat(module: &str) {
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.arg(format!("{module}::")).args(["--skip", "_in_real_time"]);
    let output = command.env("TEST_WINGBEAT_AS_BSD", "1").output().expect("it starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && !report.contains("ok. 0 passed"), "{report}");
}

macro_rules! repeat {
    ($($module:ident),*) => {$(
        #[test]
        fn $module() {
            repeat(stringify!($module));
        }
    )*};
}

repeat!(accepting, drain, http, keep_alive, lanes, pressure, security_endings, shutdown, slow_readers, stats, trust);
