//! Says whether the server may still have to read a message of the application.
//!
//! A feed that never reads looks the same as a slow server that sends while it works through an upload. So during a
//! close, input that the application discards is a reason to wait as long as any message is unconfirmed. The Pong for
//! an automatic Ping confirms the messages before that Ping.

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum UnconfirmedMessages {
    None,
    /// All of them came before the latest automatic Ping.
    BeforePing,
    /// No automatic Ping has followed the latest message.
    AfterPing,
}

impl UnconfirmedMessages {
    #[inline]
    pub(super) fn handle_message(&mut self) {
        *self = Self::AfterPing;
    }

    pub(super) fn handle_ping(&mut self) {
        if *self == Self::AfterPing {
            *self = Self::BeforePing;
        }
    }

    /// The server has answered the latest automatic Ping.
    pub(super) fn handle_pong(&mut self) {
        if *self == Self::BeforePing {
            *self = Self::None;
        }
    }
}
