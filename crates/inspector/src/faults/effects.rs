//! The combined effect of all fault rules that match a message. If you add an effect that changes what the receiver
//! gets, add it to `breaks_context` too. Otherwise the receiver cannot inflate later compressed messages.

use std::time::Duration;

use super::queue::FaultStep;

/// The combined effect of all fault rules that match a message.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) is_edited: bool,
    pub(super) is_dropped: bool,
    pub(super) is_duplicated: bool,
    pub(super) is_reordered: bool,
    pub(super) delay: Duration,
    pub(super) fragment_bytes: Option<usize>,
    pub(super) bytes_per_second: Option<usize>,
    pub(super) hold: Option<Duration>,
    pub(super) injected: Vec<String>,
    pub(super) end: Option<FaultStep>,
}

impl Effects {
    /// Whether the receiver gets other content or another order than was sent. The receiver's compression context then
    /// differs from the sender's, so later compressed messages must not refer to this message. Injected texts do not
    /// matter, because they are not compressed.
    pub(super) const fn breaks_context(&self) -> bool {
        self.is_edited
            || self.is_dropped
            || self.is_duplicated
            || self.is_reordered
            || self.fragment_bytes.is_some()
            || self.hold.is_some()
            || self.end.is_some()
    }
}
