//! Logs the warnings of the Tracker. Clients can cause the same warning without end, so each reason is logged once a
//! minute.

use std::collections::HashSet;
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use super::MAX_PACKET_BYTES;
use super::convert::SkippedPresence;
use super::machine::{MAX_PEERS, TrackerWarning};

const WARN_EVERY: Duration = Duration::from_secs(60);

/// The most different reasons that are logged within one `WARN_EVERY`.
const MAX_REASONS: usize = 64;

/// The reasons that were logged in the current period of `WARN_EVERY`.
#[derive(Debug, Default)]
pub(super) struct WarningThrottle {
    logged: HashSet<(Discriminant<TrackerWarning>, String)>,
    until: Duration,
}

impl WarningThrottle {
    pub(super) fn log(&mut self, warning: &TrackerWarning, now: Duration) {
        if !self.admit(warning, now) {
            return;
        }
        match warning {
            TrackerWarning::Off(reason) => tracing::warn!(
                reason,
                "presence is not shared with Phoenix until this node restarts; broadcasts continue"
            ),
            TrackerWarning::NotListed(SkippedPresence { topic, reason }) => {
                tracing::warn!(topic, reason, "a presence of Phoenix is left out");
            }
            TrackerWarning::NotSent(SkippedPresence { topic, reason }) => {
                tracing::warn!(topic, reason, "a presence is not sent to Phoenix");
            }
            TrackerWarning::NoAnswer(node) => tracing::warn!(
                node,
                "the presences of a Phoenix node do not arrive: expected them in a packet of at most \
                 {MAX_PACKET_BYTES} bytes that fits the client-output-buffer-limit of Redis"
            ),
            TrackerWarning::TooManyNodes => {
                tracing::warn!("ignoring the presences of Phoenix nodes beyond {MAX_PEERS}");
            }
            TrackerWarning::NoTracker => tracing::warn!(
                "no Phoenix node has answered for presence: check that one runs, and the module in with_presence"
            ),
        }
    }

    pub(super) fn admit(&mut self, warning: &TrackerWarning, now: Duration) -> bool {
        if now >= self.until {
            *self = Self { logged: HashSet::new(), until: now + WARN_EVERY };
        }
        let reason = match warning {
            TrackerWarning::Off(_) => return true,
            // The digits are removed, so that one reason with many different sizes cannot use up `MAX_REASONS`.
            TrackerWarning::NotListed(left_out) | TrackerWarning::NotSent(left_out) => {
                left_out.reason.replace(char::is_numeric, "")
            }
            TrackerWarning::NoAnswer(node) => node.clone(),
            TrackerWarning::TooManyNodes | TrackerWarning::NoTracker => String::new(),
        };
        self.logged.len() < MAX_REASONS && self.logged.insert((discriminant(warning), reason))
    }
}
