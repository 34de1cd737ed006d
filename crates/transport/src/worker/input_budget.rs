//! Counts the input of a connection in the server's budget, and ends the connection if the budget is exceeded and the
//! connection holds too much of it.

use crate::budget::{Budget, Claim};
use crate::connection::ConnectionPhase;
use crate::context::Context;
use crate::worker::inbox::Command;
use crate::worker::turn::Turn;

impl Context<'_> {
    /// For `wingbeat-channels`: returns an empty `Claim`, with which the handler counts its queued messages of this
    /// connection in the server's budget for input. If the budget ends the connection, the handler gets
    /// [`Cause::TooBig`](crate::Cause::TooBig), and must drop these messages.
    #[doc(hidden)]
    pub fn claim_input(&mut self) -> Claim {
        let own = self.take_claim().unwrap_or_else(|| self.add_holder());
        self.connection().rare_mut().input.insert(own).sibling()
    }

    /// Counts the input that the connection has read and not delivered.
    #[cold]
    pub(crate) fn count_kept_input(&mut self) {
        let connection = self.connection_ref();
        let gathered = connection.rare.as_ref().map_or(0, |rare| rare.gathered.capacity());
        let rest = if connection.left_over { connection.rest.capacity() } else { 0 };
        let bytes = connection.protocol.buffer_bytes() + gathered + rest;
        if bytes > Claim::UNCOUNTED_BYTES || connection.rare.as_ref().is_some_and(|rare| rare.input.is_some()) {
            self.count(bytes);
        }
    }

    /// Checks the input budget before a message of `bytes` is delivered. Returns `false` if this message and all later
    /// ones must be dropped. On a compressed connection, `bytes` is counted for a moment, because only the compressed
    /// size has counted so far, and the handler may keep the decompressed message.
    #[inline]
    pub(crate) fn admit(&mut self, bytes: usize) -> bool {
        bytes <= Claim::UNCOUNTED_BYTES || (!self.is_compressed() || self.count(bytes)) && self.count(0)
    }

    /// Counts `bytes` as the connection's input. Returns `false` if the budget has ended the connection.
    fn count(&mut self, bytes: usize) -> bool {
        let mut claim = self.take_claim();
        let may_stay = Budget::count(&mut claim, bytes, || self.add_holder());
        let mut connection = self.connection();
        if !may_stay {
            connection.close_for_input();
            claim.iter_mut().for_each(|claim| _ = claim.set(0));
        }
        match claim {
            Some(claim) => connection.rare_mut().input = Some(claim),
            None => connection.trim_rare(),
        }
        may_stay
    }

    fn take_claim(&mut self) -> Option<Claim> {
        self.connection().rare.as_mut()?.input.take()
    }

    fn add_holder(&self) -> Claim {
        let (id, workers) = (self.id(), &self.turn.workers);
        let inbox = workers.inbox(id.worker).clone();
        let end = move |turn: &mut Turn| {
            let Some(mut cx) = turn.context_of(id).filter(|cx| cx.connection_ref().phase != ConnectionPhase::Lingering)
            else {
                return;
            };
            cx.connection().note_limit("input_budget");
            cx.connection().close_for_input();
            cx.finish_unanswered();
        };
        workers.budgets().input.add_holder(move || _ = inbox.post_even_if_full(Command::RunLater(Box::new(end))))
    }
}
