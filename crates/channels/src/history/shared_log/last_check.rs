//! The last check of the shared log, with which a node that shuts down finds out whether the log has lost entries. It
//! may be the last node that has their content. This file does no IO.
//!
//! Every node asks for the log's bounds once more. But bounds cannot tell the log from another one of the same length.
//! So a node with revocations also appends an empty entry, and waits until it has read any entry: a read never
//! continues one log with the entries of another.

use std::time::{Duration, Instant};

/// How long after the bounds the entry may still come. A read of a log that is gone would wait much longer.
const ENTRY_WITHIN: Duration = Duration::from_millis(500);

/// The progress of a node's last check of the shared log; see the [module](self).
#[derive(Debug, Default)]
pub(super) struct LastCheck {
    /// Whether the node shuts down with revocations. It then repeats the check after a failure.
    has_revocations: bool,
    bounds: BoundsCheck,
    read: ReadCheck,
    /// When to interrupt the reader, so that it looks for the log again.
    pub(super) interrupt_at: Option<Instant>,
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
    /// Begins the part of the check that only a node with revocations makes.
    pub(super) fn guard_revocations(&mut self) {
        self.has_revocations = true;
        self.read = ReadCheck::NeedsEntry;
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
        if has_position || !self.has_revocations {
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
        if !self.has_revocations {
            self.bounds = BoundsCheck::NotDue;
        }
    }
}
