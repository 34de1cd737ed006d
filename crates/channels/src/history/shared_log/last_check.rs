//! The last check of the shared log, with which a node that shuts down finds out whether the log has lost entries. It
//! may be the last node that has their content. This file does no IO.
//!
//! Every node asks for the log's bounds once more. But bounds cannot tell the log from another one of the same length.
//! So a node with revocations also appends an empty entry, and waits until it has read any entry: a read never
//! continues one log with the entries of another.

use std::time::{Duration, Instant};

use super::upkeep::UpkeepStep;

/// How long after the bounds the entry may still come. A read of a log that is gone would wait much longer.
const ENTRY_WITHIN: Duration = Duration::from_millis(500);

/// The progress of a node's last check of the shared log; see the [module](self).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastCheck {
    at_risk: AtRisk,
    bounds: BoundsCheck,
    read: ReadCheck,
    /// When to interrupt the reader, so that it looks for the log again.
    interrupt_at: Option<Instant>,
}

/// The most valuable content that could end with the node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AtRisk {
    /// Clients would be told of a gap, so the node gives the check up after a failure.
    #[default]
    Messages,
    /// Somebody would be let in, so the node repeats the check after a failure.
    Revocations,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum BoundsCheck {
    #[default]
    NotDue,
    Due,
    /// The bounds did not contain the node's position. The node asks again until its reader has found the new log.
    OtherLog,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ReadCheck {
    #[default]
    NotDue,
    NeedsEntry,
    AwaitsEntry,
}

impl LastCheck {
    /// The check of a node that has revocations.
    pub(super) fn for_revocations() -> Self {
        Self { at_risk: AtRisk::Revocations, read: ReadCheck::NeedsEntry, ..Self::default() }
    }

    /// Returns the next step if the check is going to interrupt the reader.
    pub(super) fn poll_interrupt(&mut self, now: Instant) -> Option<UpkeepStep> {
        let at = self.interrupt_at?;
        if now < at {
            return Some(UpkeepStep::Wait(at));
        }
        self.interrupt_at = None;
        Some(UpkeepStep::Interrupt)
    }

    pub(super) fn is_for_revocations(&self) -> bool {
        self.at_risk == AtRisk::Revocations
    }

    pub(super) fn request_bounds(&mut self) {
        self.bounds = BoundsCheck::Due;
    }

    pub(super) fn needs_bounds(&self) -> bool {
        self.bounds != BoundsCheck::NotDue
    }

    pub(super) fn is_pending(&self) -> bool {
        self.needs_bounds() || self.read != ReadCheck::NotDue
    }

    pub(super) fn has_found_other_log(&self) -> bool {
        self.bounds == BoundsCheck::OtherLog
    }

    /// Whether the node must append an empty entry now.
    pub(super) fn take_entry_request(&mut self) -> bool {
        let needs_entry = self.read == ReadCheck::NeedsEntry;
        if needs_entry {
            self.read = ReadCheck::AwaitsEntry;
        }
        needs_entry
    }

    /// `has_position` says whether the bounds contain the last entry that the node has read.
    pub(super) fn handle_bounds(&mut self, has_position: bool, now: Instant) {
        if !self.needs_bounds() {
            return;
        }
        if has_position || self.at_risk == AtRisk::Messages {
            self.bounds = BoundsCheck::NotDue;
            self.interrupt_at = self.is_pending().then(|| now + ENTRY_WITHIN);
        } else {
            self.bounds = BoundsCheck::OtherLog;
            self.interrupt_at = Some(now);
            if self.read == ReadCheck::NotDue {
                self.read = ReadCheck::NeedsEntry;
            }
        }
    }

    /// The node has read entries. Or the broker is full, so no entry may come, and only the bounds can decide.
    pub(super) fn end_wait_for_entry(&mut self) {
        self.read = ReadCheck::NotDue;
        self.interrupt_at = None;
    }

    /// A call has failed, or the reader is not in step with the broker.
    pub(super) fn handle_failure(&mut self) {
        self.interrupt_at = None;
        if self.at_risk == AtRisk::Messages {
            self.bounds = BoundsCheck::NotDue;
        }
    }
}
