//! Decides when to use long poll, because some networks block WebSockets. Each new WebSocket has a *trial*: it must
//! open within a time limit, and the server must then answer a heartbeat within the same limit.

use std::time::Duration;

use crate::options::Transport;

/// Chooses the transport for each attempt of one socket to connect.
///
/// A socket starts with a WebSocket. After that, the transport changes only when a connection or an attempt ends:
///
/// | What has ended                                   | Next transport |
/// |--------------------------------------------------|----------------|
/// | An attempt that has not dialed                   | the same       |
/// | A WebSocket on trial                             | long poll      |
/// | A WebSocket whose trial was passed or cancelled  | WebSocket      |
/// | Long poll, if it has never opened                | WebSocket      |
/// | Long poll, if a WebSocket has ever worked        | WebSocket      |
/// | Long poll otherwise                              | long poll      |
///
/// A WebSocket also fails while the server is down, and the server may be back for the poll that follows. So if a
/// WebSocket has ever worked, a poll that opens only shows that the server is up, and a WebSocket gets one more try.
#[derive(Debug)]
pub(crate) struct Fallback {
    /// How long a WebSocket may take to open, and then how long the server may take to reply to a heartbeat on it.
    time_limit: Duration,
    /// The transport of the current attempt or, between two attempts, of the next one.
    transport: Transport,
    stage: AttemptStage,
    /// Whether a WebSocket of this socket has ever passed its trial. Then the network does not block WebSockets, and a
    /// later loss has another cause.
    has_websocket_worked: bool,
    /// Whether a long-poll session of this socket has ever opened.
    has_long_poll_opened: bool,
    /// Whether a poll has shown that the server is up, since the latest end of a connection that was not on trial.
    is_server_up: bool,
}

/// How far the latest attempt to connect has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AttemptStage {
    /// The client waits for the application's params and token.
    BeforeDialing,
    /// The client has dialed a WebSocket, and the server has not replied to a heartbeat on it yet.
    OnTrial,
    /// The client has dialed, and no trial is running: the attempt uses long poll, or its trial is over.
    Dialed,
}

/// When to connect again after a connection or an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextAttempt {
    /// The WebSocket has failed its trial, so try long poll without a delay.
    AtOnce,
    AfterDelay,
}

impl Fallback {
    pub(crate) fn new(time_limit: Duration) -> Self {
        Self {
            time_limit,
            transport: Transport::WebSocket,
            stage: AttemptStage::BeforeDialing,
            has_websocket_worked: false,
            has_long_poll_opened: false,
            is_server_up: false,
        }
    }

    pub(super) const fn time_limit(&self) -> Duration {
        self.time_limit
    }

    pub(super) fn is_on_trial(&self) -> bool {
        self.stage == AttemptStage::OnTrial
    }

    /// Call this at the start of an attempt to connect. Returns the transport to use.
    pub(super) fn begin_attempt(&mut self) -> Transport {
        self.stage = AttemptStage::BeforeDialing;
        self.transport
    }

    /// Call this when the client starts to connect. For a WebSocket, this begins the trial.
    pub(super) fn handle_dialing(&mut self) {
        self.stage = match self.transport {
            Transport::WebSocket => AttemptStage::OnTrial,
            Transport::LongPoll => AttemptStage::Dialed,
        };
    }

    /// Call this when a connection has opened. Returns whether to drop it, and to try a WebSocket once more.
    pub(super) fn take_retry(&mut self) -> bool {
        let must_retry = self.transport == Transport::LongPoll && self.has_websocket_worked && !self.is_server_up;
        if must_retry {
            self.is_server_up = true;
            self.transport = Transport::WebSocket;
        }
        must_retry
    }

    /// Call this when the connection is open. A trial goes on until the server has replied to a heartbeat.
    pub(super) fn handle_open(&mut self) {
        if self.transport == Transport::LongPoll {
            self.has_long_poll_opened = true;
        }
    }

    /// Call this when the server has replied to the heartbeat that tests the WebSocket.
    pub(super) fn pass_trial(&mut self) {
        self.has_websocket_worked = true;
        self.end_trial();
    }

    /// Ends a running trial, so that the end of this connection does not lead to long poll.
    pub(super) fn end_trial(&mut self) {
        if self.is_on_trial() {
            self.stage = AttemptStage::Dialed;
        }
    }

    /// Call this when the connection is lost, or the attempt has failed. Chooses the next transport.
    pub(super) fn handle_close(&mut self) -> NextAttempt {
        match self.stage {
            // Only a function of the application can have failed, which says nothing about the transport.
            AttemptStage::BeforeDialing => NextAttempt::AfterDelay,
            AttemptStage::OnTrial => {
                self.end_trial();
                self.transport = Transport::LongPoll;
                NextAttempt::AtOnce
            }
            AttemptStage::Dialed => {
                self.is_server_up = false;
                if self.transport == Transport::LongPoll {
                    self.reconsider_long_poll();
                }
                NextAttempt::AfterDelay
            }
        }
    }

    /// After long poll has ended, goes back to a WebSocket if the network does not seem to block WebSockets.
    fn reconsider_long_poll(&mut self) {
        // If long poll fails too, a blocked WebSocket is not the cause of the failures. And a WebSocket that has worked
        // before may work again.
        if !self.has_long_poll_opened || self.has_websocket_worked {
            self.transport = Transport::WebSocket;
        }
    }
}
