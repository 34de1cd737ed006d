//! Tests that a logout is one, through whichever call it enters a node. The clock is paused.

use serde_json::json;
use wingbeat_channels::{BroadcastError, EndpointHandle};

use super::edges::{Notes, enter, two_nodes};

/// Logs out `ada`. The arguments are her node and another one.
type LogOut = fn(&EndpointHandle, &EndpointHandle) -> Result<(), BroadcastError>;

const CALLS: [(&str, LogOut); 8] = [
    ("disconnect", |near, _| near.disconnect("ada")),
    ("disconnect elsewhere", |_, far| far.disconnect("ada")),
    ("broadcast", |near, _| near.broadcast("ada", "disconnect", json!({}))),
    ("broadcast elsewhere", |_, far| far.broadcast("ada", "disconnect", json!({}))),
    ("broadcast_from", |near, _| near.broadcast_from(&near.subscribe("ada"), "ada", "disconnect", json!({}))),
    ("local_broadcast", |near, _| near.local_broadcast("ada", "disconnect", json!({}))),
    ("direct_broadcast", |near, _| near.direct_broadcast("near", "ada", "disconnect", json!({}))),
    ("direct_broadcast elsewhere", |_, far| far.direct_broadcast("near", "ada", "disconnect", json!({}))),
];

#[tokio::test(start_paused = true)]
async fn every_call_that_sends_a_logout_gets_past_a_full_inbox_and_reaches_a_task_once() {
    for (name, log_out) in CALLS {
        let notes = Notes::default();
        let ([near, far], _) = two_nodes(&notes);
        let ada = enter(&near, "ada").await;
        let bob = enter(&near, "bob").await;
        let mut task = near.handle().subscribe("ada");
        while near.handle().local_broadcast("room", "noise", json!({})).is_ok() {}

        log_out(near.handle(), far.handle()).expect(name);
        ada.send_text(r#"[null,"late","room","late",{}]"#);
        assert_eq!(ada.closed().await.value(), 1001, "{name}");
        bob.heartbeat().await;
        assert_eq!(*notes.lock(), ["closed"], "{name}");

        let received = std::iter::from_fn(|| task.try_recv().expect("the queue has space"));
        let events: Vec<_> = received.map(|broadcast| broadcast.event().to_owned()).collect();
        assert_eq!(events, ["disconnect"], "{name}");
    }
}
