//! Counts the messages that the server may not have read yet, and judges the input that a closing application discards.
//!
//! Such input is no progress of the close: a feed that never reads would keep the connection for ten minutes. But a
//! slow server that answers each message of an upload looks the same, and would lose the end of that upload. So each
//! unconfirmed message lets one read of input count as its answer.

#[derive(Default)]
pub(super) struct UnconfirmedMessages {
    /// How many messages the application has sent.
    sent: u64,
    /// The value of `sent` at the latest automatic Ping.
    sent_before_ping: u64,
    /// How many messages came before a Ping that the server has answered.
    confirmed: u64,
    /// How much discarded input has counted as an answer, in reads.
    answers: u64,
}

/// What discarded input says about a close.
pub(super) enum DiscardedInput {
    /// The server may be working through the messages.
    PossibleAnswer,
    /// The server has sent more than one answer for each message, so the input says nothing about them.
    NoAnswer,
    /// The server has read all messages, so ending the connection loses nothing.
    AfterDelivery,
}

impl UnconfirmedMessages {
    #[inline]
    pub(super) fn handle_message(&mut self) {
        self.sent += 1;
    }

    pub(super) fn handle_ping(&mut self) {
        self.sent_before_ping = self.sent;
    }

    /// The server has answered the latest automatic Ping.
    pub(super) fn handle_pong(&mut self) {
        self.confirmed = self.sent_before_ping;
    }

    pub(super) fn handle_discarded_input(&mut self) -> DiscardedInput {
        let unconfirmed = self.sent - self.confirmed;
        if unconfirmed == 0 {
            DiscardedInput::AfterDelivery
        } else if self.answers < unconfirmed {
            self.answers += 1;
            DiscardedInput::PossibleAnswer
        } else {
            DiscardedInput::NoAnswer
        }
    }
}
