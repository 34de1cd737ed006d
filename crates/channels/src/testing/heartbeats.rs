//! Sends heartbeats for the test clients that ask for them, as real clients do. The worker runs only while the test
//! awaits something, so the heartbeats are sent right before the worker runs.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::task;
use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use wingbeat_phoenix::{Payload, events};
use wingbeat_transport::in_memory::MemoryClient;

use super::frame::{self, ServerMessage};

/// The time between two heartbeats, as in npm `phoenix`.
const INTERVAL: Duration = Duration::from_secs(30);

/// The ref of all automatic heartbeats. It cannot collide with the refs of the test's own messages, which are numbers.
const REF: &str = "heartbeat";

#[derive(Debug, Default)]
pub(super) struct Heartbeats(RefCell<Vec<(Weak<MemoryClient>, Interval)>>);

impl Heartbeats {
    pub(super) fn add(&self, client: &Rc<MemoryClient>) {
        let mut interval = interval_at(Instant::now() + INTERVAL, INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.0.borrow_mut().push((Rc::downgrade(client), interval));
    }

    /// Sends the heartbeats that are due, and forgets the clients that have gone.
    pub(super) fn send_due(&self, cx: &mut task::Context<'_>) {
        self.0.borrow_mut().retain_mut(|(client, interval)| {
            let Some(client) = client.upgrade().filter(|client| client.closed().is_none()) else { return false };
            while interval.poll_tick(cx).is_ready() {
                let heartbeat = frame::write(None, REF, events::PHOENIX, events::HEARTBEAT, &Payload::empty());
                // This fails only if the connection is closing.
                let _ = client.send(heartbeat.as_message());
            }
            true
        });
    }
}

/// Whether `frame` is the reply to an automatic heartbeat, which the test need not see.
pub(super) fn is_reply(frame: &ServerMessage) -> bool {
    frame.is_reply && frame.topic == events::PHOENIX && frame.message_ref.trim_matches('"') == REF
}
