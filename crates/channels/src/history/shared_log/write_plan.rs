//! Decides what a node may append to the shared log, and what its appends may drop. This file does no IO.

use std::time::Instant;

use super::broker::LogLimits;
use super::checkpoints::WritePermit;
use crate::history::feed::Feed;
use crate::history::moment::Moment;

/// One batch of each node may together take the log's share divided by this number.
const BATCHES_IN_SHARE: usize = 16;

/// A smaller batch would mostly consist of overhead.
const MIN_BATCH_BYTES: usize = 2 << 10;

/// The facts from which a node plans an append, apart from its [`Feed`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriterView {
    /// Whether the node has read the old entries of the log, and has asked for the broker's capacity.
    pub(crate) knows_log: bool,
    /// Whether the reader is in step with the broker, and the other nodes have had time to announce themselves.
    pub(crate) is_current: bool,
    /// Whether the node appends control messages, and writes revocations back.
    pub(crate) writes_control: bool,
    /// The number of running nodes, including this one.
    pub(crate) nodes: usize,
    /// The largest share that another running node relies on. In NATS, the limit of one node applies to all.
    pub(crate) others_share_bytes: usize,
    pub(crate) max_entry_bytes: usize,
    /// How far the node's appends are ahead of its reader.
    pub(crate) unread_bytes: u64,
    /// The limits of the previous plan.
    pub(crate) former_limits: Option<LogLimits>,
}

/// The rules for a node's next append.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WritePlan {
    pub(crate) view: WriterView,
    pub(crate) permit: WritePermit,
    /// `None` if the append must drop nothing.
    pub(crate) limits: Option<LogLimits>,
    /// The size up to which broadcasts share a call, and at which checkpoints are cut into parts.
    pub(crate) batch_bytes: usize,
}

impl WritePlan {
    pub(crate) fn new(feed: &Feed, view: WriterView, now: Moment) -> Self {
        let of_share = feed.share_bytes() / BATCHES_IN_SHARE / view.nodes;
        let batch_bytes = of_share.max(MIN_BATCH_BYTES).min(view.max_entry_bytes);
        if !view.knows_log {
            // The node knows neither the needs of the other nodes, nor where the log has the revocations.
            return if feed.patterns().keep_revocations() {
                Self { view, permit: WritePermit::Revocations, limits: None, batch_bytes }
            } else {
                Self { view, permit: WritePermit::Broadcasts, limits: view.former_limits, batch_bytes }
            };
        }
        let permit = poll_permit(feed, &view, batch_bytes, now.instant);
        let may_drop = permit > WritePermit::Revocations && (view.is_current || !feed.patterns().keep_revocations());
        Self { view, permit, limits: may_drop.then(|| feed.log_limits(view.others_share_bytes, now)), batch_bytes }
    }
}

/// Decides which kinds of entries the node may append, if all nodes write batches of up to `batch_bytes`. If there are
/// revocations, the unread entries of all nodes together may take an eighth of the log's share.
///
/// This also finds the revocations that need a new copy in the log, which the node then writes before anything else.
fn poll_permit(feed: &Feed, view: &WriterView, batch_bytes: usize, now: Instant) -> WritePermit {
    let mut state = feed.state();
    if feed.patterns().keep_revocations()
        && view.unread_bytes > (state.checkpoints.share_bytes() / 8 / view.nodes) as u64
    {
        WritePermit::Nothing
    } else if state.renew_revocations(view.nodes, batch_bytes, now) {
        WritePermit::Revocations
    } else if state.checkpoints.is_overdue(now) {
        WritePermit::Checkpoints
    } else {
        WritePermit::Broadcasts
    }
}
