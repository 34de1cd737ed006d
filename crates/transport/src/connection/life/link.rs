//! Ends a connection whose *link*, the network path to the peer, is lost. Without this, the peer would look like a slow
//! reader, for which the server waits much longer.
//!
//! [`LinkWatch`] has the rule, which the clients share: output has waited for 30 s, the peer's window is open, and
//! nothing has come from the peer's system for 75 s. Only Linux reports that, and only for a TCP socket that the worker
//! owns. An idle timeout above the default, a `KeepAlive` or a fixed close timeout applies instead of this rule.

use wingbeat_base::link::LinkWatch;

use super::close_wait::CloseWait;
use super::liveness::SilenceRule;
use super::{EndAction, Life, LifeMut, PeerProgress, Queues, Timer};
use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{Tick, duration, ticks};
use crate::options::DEFAULT_IDLE_TIMEOUT;

impl Life {
    /// Whether a check must look at the link. It need not while new input arrives and the socket accepts all output.
    pub(super) fn doubts_link(&self, queues: &Queues, now: Tick) -> bool {
        let is_watched = self.timers.as_ref().is_some_and(|timers| timers.link.is_some());
        let is_quiet = self.has_expired(Timer::Silence, now) || self.has_expired(Timer::Close, now);
        is_watched || is_quiet || queues.has_unread_input || queues.is_blocked
    }
}

impl LifeMut<'_> {
    /// Treats a lost link like a failed write: the output is discarded, and the input that has arrived is delivered.
    pub(super) fn check_link(&mut self, queues: &Queues, peer: &PeerProgress) -> Option<EndAction> {
        if !self.is_link_lost(peer) {
            return None;
        }
        // Peers often vanish, so the log warns only if the last output of an orderly close is lost.
        if !self.life.is_open() && queues.has_output {
            self.note_end_limit(EndLimit::IdleTimeout);
        }
        self.life.end_limit.get_or_insert(EndLimit::IdleTimeout);
        self.lose_output(Cause::Idle)
    }

    /// Updates the connection's `LinkWatch`, and returns its verdict. The watch is kept only if it needs another check.
    fn is_link_lost(&mut self, peer: &PeerProgress) -> bool {
        let mut watch: LinkWatch = self.life.timers.as_mut().and_then(|timers| timers.link.take()).unwrap_or_default();
        if self.watches_link()
            && let Some(delivery) = peer.delivery
        {
            if watch.is_lost(delivery, duration(self.now)) {
                return true;
            }
            if watch.next_check().is_some() {
                self.life.timers_mut().link = Some(watch);
            }
        }
        self.life.trim_timers();
        false
    }

    fn watches_link(&self) -> bool {
        match self.life.ending() {
            // The other waits are over sooner.
            Some(ending) => self.close_wait(*ending) == CloseWait::Patient,
            None => {
                self.life.silence_rule != SilenceRule::KeepAlive
                    && self.life.max_silence() <= ticks(DEFAULT_IDLE_TIMEOUT)
            }
        }
    }
}
