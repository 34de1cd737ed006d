//! The messages and log lines that wait for the driver. This file does no IO.

use std::sync::Arc;

use wingbeat_phoenix::Payload;

/// The output of an [`OnlineNode`](super::node::OnlineNode) that its driver has not taken yet.
#[derive(Default)]
pub(super) struct OnlineOutput {
    /// Each message with its receiver, or `None` for all nodes. Those of the module `connected` are binary, and those
    /// of `copies` are JSON. The driver must keep their order, but may drop any of them.
    pub(super) messages: Vec<(Option<Arc<str>>, Payload)>,
    pub(super) log_lines: Vec<OnlineLogLine>,
    /// The size of the largest message that the driver can send.
    pub(super) max_message_bytes: usize,
    /// The size of the largest record that the node may store in the broker.
    pub(super) max_record_bytes: usize,
}

/// Something that an operator should know.
#[derive(Debug, thiserror::Error)]
pub(super) enum OnlineLogLine {
    #[error("this node now reports who is online")]
    Reporting,
    #[error("the queue of online reports is full: for {0} users, only the latest state will follow")]
    QueueFull(usize),
    #[error("another node has begun to report without this node's list: {0} users are reported online again")]
    OtherLedger(usize),
    #[error("the last node shuts down: the online reports that still wait are lost, for {0} users")]
    QueueLost(usize),
    #[error(
        "cannot store the list of online users in the broker ({0}): if all nodes stop, some users may never be \
         reported offline"
    )]
    NotStored(String),
    #[error(
        "the list of online users exceeds its space in the broker: if all nodes stop, some users may never be \
         reported offline"
    )]
    PartlyStored,
    #[error("cannot load the list of online users from the broker: some users may never be reported offline")]
    NotLoaded,
    #[error("the clock is {seconds} s behind the last online report: the backend may ignore new reports as outdated")]
    ClockBehind { seconds: u64 },
}
