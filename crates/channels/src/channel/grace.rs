//! The last callbacks of a channel that has to end. Each has a time limit, and a shutdown waits for them.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_phoenix::{MessageBuf, Topic};
use wingbeat_transport::TaskGuard;

use super::actor::{Activation, Done};
use super::outcome::Outcome;
use crate::callback::{discard, within};

/// The grace period of one channel.
#[derive(Clone)]
pub(crate) struct Grace {
    pub(crate) period: Duration,
    pub(crate) topic: Topic,
    pub(crate) guard: TaskGuard,
}

impl Grace {
    /// Lets a callback run for the grace period, then drops it at its `await`.
    pub(super) async fn run(&self, mut activation: Activation) -> Option<Done> {
        let done = within(self.period, &mut activation).await;
        if done.is_none() {
            self.log_cancelled();
        }
        discard(activation);
        done
    }

    /// Lets a callback finish, and then handles the client's `events` that have waited for it. None begins after the
    /// grace period. Returns the result of the last callback.
    pub(super) async fn run_with(&self, activation: Activation, mut events: VecDeque<MessageBuf>) -> Option<Done> {
        let begun = Instant::now();
        let mut done = self.run(activation).await;
        while begun.elapsed() < self.period
            && let Some(event) = events.front()
        {
            let actor = match done {
                Some(Done::Joined(actor, ..) | Done::Handled(actor, Outcome::NoReply | Outcome::Reply(_))) => actor,
                // The channel has ended by itself, and would not have handled them in any case.
                Some(_) => return done,
                None => break,
            };
            let event = event.to_message(&self.topic);
            done = match actor.handle_in(&event.event, event.payload, event.message_ref.to_buf()) {
                Ok(activation) => self.run(activation).await,
                Err(actor) => Some(Done::Crashed(actor)),
            };
            events.pop_front();
        }
        if !events.is_empty() {
            let (topic, dropped) = (&self.topic, events.len());
            tracing::warn!(%topic, dropped, "a channel's shutdown_grace is over: dropping its queued messages");
        }
        done
    }

    /// Continues a `terminate` that waits as a task, and drops `kept` after it.
    pub(crate) fn detach(self, terminating: Activation, kept: impl Send + 'static) {
        self.guard.clone().spawn(async move {
            self.run(terminating).await;
            drop(kept);
        });
    }

    pub(super) fn log_cancelled(&self) {
        tracing::warn!(topic = %self.topic, grace = ?self.period, "cancelling a callback: its shutdown_grace is over");
    }
}
