//! Logs the warnings of the Tracker. Clients can cause the same warning without end, so each reason is logged once a
//! minute.

use std::collections::HashSet;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use super::MAX_PACKET_BYTES;
use super::convert::LeftOut;
use super::machine::{MAX_PEERS, Warning};

const WARN_EVERY: Duration = Duration::from_secs(60);

/// The most different reasons that are logged within one `WARN_EVERY`.
const MAX_REASONS: usize = 64;

/// The reasons that were logged in the current period of `WARN_EVERY`.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    logged: HashSet<(Discriminant<Warning>, String)>,
    until: Duration,
}

impl Warnings {
    pub(super) fn log(&mut self, warning: &Warning, now: Duration) {
        if !self.admit(warning, now) {
            return;
        }
        match warning {
            Warning::Off(reason) => tracing::warn!(
                reason,
                "presence is not shared with Phoenix until this node restarts; broadcasts continue"
            ),
            Warning::NotListed(LeftOut { topic, reason }) => {
                tracing::warn!(topic, reason, "a presence of Phoenix is left out");
            }
            Warning::NotSent(LeftOut { topic, reason }) => {
                tracing::warn!(topic, reason, "a presence is not sent to Phoenix");
            }
            Warning::NoAnswer(node) => tracing::warn!(
                node,
                "the presences of a Phoenix node do not arrive: expected them in a packet of at most \
                 {MAX_PACKET_BYTES} bytes that fits the client-output-buffer-limit of Redis"
            ),
            Warning::TooManyNodes => tracing::warn!("ignoring the presences of Phoenix nodes beyond {MAX_PEERS}"),
            Warning::NoTracker => tracing::warn!(
                "no Phoenix node has answered for presence: check that one runs, and the module in with_presence"
            ),
        }
    }

    pub(super) fn admit(&mut self, warning: &Warning, now: Duration) -> bool {
        if now >= self.until {
            *self = Self { logged: HashSet::new(), until: now + WARN_EVERY };
        }
        let reason = match warning {
            Warning::Off(_) => return true,
            // The digits are removed, so that one reason with many different sizes cannot use up `MAX_REASONS`.
            Warning::NotListed(left_out) | Warning::NotSent(left_out) => left_out.reason.replace(char::is_numeric, ""),
            Warning::NoAnswer(node) => node.clone(),
            Warning::TooManyNodes | Warning::NoTracker => String::new(),
        };
        self.logged.len() < MAX_REASONS && self.logged.insert((discriminant(warning), reason))
    }
}
