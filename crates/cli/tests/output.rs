//! What the commands do if nobody reads their output.

use wingbeat_testkit::Folder;

use crate::support::reference::Reference;
use crate::support::{Ended, SECRET, wingbeat};

#[test]
fn a_closed_pipe_changes_no_exit_status() {
    let (folder, server) = (Folder::new("closed-pipe"), Reference::start());
    for (args, status) in [
        (&["--help"][..], 0),
        (&["--no-such-option"], 2),
        (&["serve", "--listen", "nowhere"], 1),
        (&["client", "--out", "package"], 0),
        (&["new", "project", "--git", "https://example.org/wingbeat.git"], 0),
        (&["completions", "bash"], 0),
        (&["postgres", "schema"], 0),
        (&["token", "sign", "--salt", "user", "1"], 0),
        (&["inspect", "--json", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/chat.ndjson")], 0),
        (&["join", "-v", "--linger", "infinity", &server.url("/socket"), "room:lobby"], 0),
    ] {
        let closed = || std::io::pipe().expect("a pipe").1;
        let mut command = wingbeat(args);
        command.current_dir(&*folder).env("WINGBEAT_SECRET", SECRET).stdout(closed()).stderr(closed());
        assert_eq!(Ended::of(command.spawn().expect("the binary")).status, Some(status), "{args:?}");
    }
}
