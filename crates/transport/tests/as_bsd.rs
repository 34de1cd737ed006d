//! Runs the tests that depend on the system again, with the code for macOS and the BSDs: one thread accepts for all
//! workers, and the server asks for the length of a send queue instead of using `sock_diag`.

use std::process::Command;

/// Runs the tests that `filter` selects in a process of their own.
fn repeat(filter: &[&str]) {
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    let output = command.args(filter).env("TEST_WINGBEAT_AS_BSD", "1").output().expect("it starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && !report.contains("ok. 0 passed"), "{report}");
}

macro_rules! repeat {
    ($($module:ident),*) => {$(
        #[test]
        fn $module() {
            super::repeat(&[concat!(stringify!($module), "::"), "--skip", "_in_real_time"]);
        }
    )*};
}

mod those_under_load {
    repeat!(
        accepting,
        drain,
        http,
        keep_alive,
        lanes,
        pressure,
        security_endings,
        shutdown,
        slow_readers,
        stats,
        trust
    );
}

#[test]
fn those_in_real_time() {
    repeat(&["_in_real_time", "--skip", "as_bsd::"]);
}
