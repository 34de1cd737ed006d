//! Decides when to use long poll, because some networks block WebSockets. Each new WebSocket is tested: it must open
//! within a time limit, and the server must then answer a heartbeat within the same limit. The result can be shared
//! with other sockets through [`FallbackMemory`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Remembers whether the [fallback to long poll](crate::ClientSocketOptions::long_poll_fallback) was necessary. Sockets
/// that get clones of one value share it, like the pages of one browser session.
#[derive(Clone, Debug, Default)]
pub struct FallbackMemory(Arc<AtomicBool>);

impl FallbackMemory {
    pub(super) fn recall(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn remember(&self, is_needed: bool) {
        self.0.store(is_needed, Ordering::Relaxed);
    }
}

#[derive(Debug)]
pub(crate) struct Fallback {
    /// How long a WebSocket may take to open, and then how long the server may take to reply to a heartbeat on it.
    time_limit: Duration,
    memory: FallbackMemory,
    /// Whether to use long poll for the next connection.
    is_active: bool,
    /// Whether the current attempt has started to open a connection. Before that, only the application's functions for
    /// the params and the token can fail, which is no reason to switch the transport.
    has_dialed: bool,
    /// Whether the current connection is a WebSocket under test, on which the server has not replied to a heartbeat
    /// yet.
    is_on_trial: bool,
    /// Whether the server has ever replied on a WebSocket of this socket. Then the network does not block WebSockets,
    /// and a later loss has another cause.
    is_proven: bool,
    /// Whether a long-poll session has ever opened.
    has_opened: bool,
    /// Whether the `FallbackMemory` was read. It is read once; after that, only the results of this socket count.
    has_recalled: bool,
}

impl Fallback {
    pub(crate) fn new(time_limit: Duration, memory: FallbackMemory) -> Self {
        Self {
            time_limit,
            memory,
            is_active: false,
            has_dialed: false,
            is_on_trial: false,
            is_proven: false,
            has_opened: false,
            has_recalled: false,
        }
    }

    pub(super) const fn time_limit(&self) -> Duration {
        self.time_limit
    }

    pub(super) const fn is_on_trial(&self) -> bool {
        self.is_on_trial
    }

    /// Call this at the start of an attempt to connect. Returns whether to use long poll.
    pub(super) fn choose(&mut self) -> bool {
        if !self.has_recalled {
            self.has_recalled = true;
            self.is_active |= self.memory.recall();
        }
        self.has_dialed = false;
        self.is_on_trial = false;
        self.is_active
    }

    /// Call this when the client starts to connect. Returns whether the attempt uses a WebSocket, whose `time_limit`
    /// then starts.
    pub(super) fn handle_dialing(&mut self) -> bool {
        self.has_dialed = true;
        self.is_on_trial = !self.is_active;
        self.is_on_trial
    }

    /// Call this when the connection is open. Returns whether it is a WebSocket that the client must test with a
    /// heartbeat.
    pub(super) fn handle_open(&mut self) -> bool {
        if self.is_active {
            self.has_opened = true;
            if !self.is_proven {
                self.memory.remember(true);
            }
        }
        self.is_on_trial
    }

    /// Call this when the server has replied to the heartbeat that tests the WebSocket.
    pub(super) fn handle_answer(&mut self) {
        self.is_proven = true;
        self.is_on_trial = false;
        self.memory.remember(false);
    }

    /// Ends the test of the WebSocket without a result, because the application disconnects or the server is busy.
    pub(super) fn cancel(&mut self) {
        self.is_on_trial = false;
    }

    /// Call this when the connection is lost. Returns whether to try long poll at once.
    pub(super) fn handle_close(&mut self) -> bool {
        if !self.has_dialed {
            return false;
        }
        let trial_failed = std::mem::take(&mut self.is_on_trial);
        // Go back to a WebSocket in two cases. If long poll has never opened either, a blocked WebSocket is not the
        // cause of the failures. And if a WebSocket has worked before, it may work again.
        let long_poll_failed = self.is_active && !self.has_opened;
        if long_poll_failed {
            self.memory.remember(false);
        }
        let keeps_long_poll = self.is_active && !long_poll_failed && !self.is_proven;
        self.is_active = trial_failed || keeps_long_poll;
        trial_failed
    }
}
