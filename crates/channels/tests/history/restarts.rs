//! Tests the histories of a server with a state file across a restart.

use std::sync::mpsc;

use serde_json::json;
use wingbeat_channels::{History, not_found};
use wingbeat_testkit::Folder;
use wingbeat_transport::Drain;

use super::endpoint;

#[tokio::test]
async fn the_next_server_has_each_broadcast_that_succeeded_during_the_drain() {
    let folder = Folder::new("restarts");
    let start = || {
        let history = History::new().with_max_messages(usize::MAX);
        let endpoint = endpoint().with_history("chat:*", history).with_state_file(folder.arg("state.db"));
        (endpoint.handle(), endpoint.start(not_found()).expect("a loopback port"))
    };
    let (handle, mut running) = start();
    let (progress, has_sent) = mpsc::channel();
    let sender = std::thread::spawn(move || {
        let mut sent = 0;
        while handle.broadcast("chat:1", "said", json!({ "n": sent })).is_ok() {
            sent += 1;
            let _ = progress.send(());
            std::thread::sleep(std::time::Duration::from_micros(100));
        }
        sent
    });
    has_sent.recv().expect("the first broadcast succeeds");
    running.drain(Drain::default()).await;
    let sent = sender.join().expect("a broadcast fails once the server has ended");

    let (handle, mut running) = start();
    // The broadcast that has failed may have reached the history, too.
    let kept = handle.history("chat:1").len();
    assert!((sent..=sent + 1).contains(&kept), "sent {sent}, kept {kept}");
    running.drain(Drain::default()).await;
}
