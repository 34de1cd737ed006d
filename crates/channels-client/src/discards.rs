//! Logs the pushes that the client could not send, if the application doesn't await them.

use std::sync::Mutex;
use std::time::Duration;

use wingbeat_phoenix::Topic;

use crate::error::PushError;
use crate::lock::lock;
use crate::outage::shown;
use crate::system::{Instant, now};

/// The shortest time between two warnings of one channel.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The log for the pushes of one channel.
#[derive(Debug)]
pub(crate) struct DiscardLog {
    topic: Topic,
    last_warning: Mutex<Option<LastWarning>>,
}

#[derive(Debug)]
struct LastWarning {
    at: Instant,
    /// The number of pushes that were discarded since then.
    suppressed: u64,
}

impl DiscardLog {
    pub(crate) const fn new(topic: Topic) -> Self {
        Self { topic, last_warning: Mutex::new(None) }
    }

    /// Call this for the error of a push whose result the application has dropped.
    pub(crate) fn handle_unread(&self, error: &PushError) {
        if is_discard(error)
            && let Some(suppressed) = self.admit(now())
        {
            tracing::warn!(
                topic = self.topic.as_str(),
                cause = shown(error).as_str(),
                suppressed,
                "a channel client discarded an unsent push"
            );
        }
    }

    /// If a warning is due, returns the number of warnings that were suppressed before it.
    fn admit(&self, now: Instant) -> Option<u64> {
        let mut last_warning = lock(&self.last_warning);
        if let Some(last) = &mut *last_warning
            && now < last.at + WARNING_INTERVAL
        {
            last.suppressed += 1;
            return None;
        }
        let last = last_warning.replace(LastWarning { at: now, suppressed: 0 });
        Some(last.map_or(0, |last| last.suppressed))
    }
}

/// Whether the error proves that the push was not sent. A healthy program meets some of the other errors, because a
/// server need not reply.
const fn is_discard(error: &PushError) -> bool {
    match error {
        PushError::NotSent(_)
        | PushError::BufferFull
        | PushError::NotJoined
        | PushError::AlreadyJoined(_)
        | PushError::Disconnected
        | PushError::Encode(_)
        | PushError::UserChanged => true,
        PushError::Refused { .. }
        | PushError::Timeout
        | PushError::Lost
        | PushError::Closed
        | PushError::Params(_)
        | PushError::Unreadable(_) => false,
    }
}
