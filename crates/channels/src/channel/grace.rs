//! Runs the last callbacks of a channel that has to end. Each callback may take the grace period (`shutdown_grace`),
//! and a shutdown of the server waits for them.

use std::collections::VecDeque;
use std::future::pending;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{MessageBuf, Topic};
use wingbeat_transport::TaskGuard;
use wingbeat_transport::hooks::Claim;

use super::actor::{Activation, CallbackEnd};
use super::info::Info;
use super::outcome::Outcome;
use super::right::AccessRight;
use crate::callback::{discard, within};

/// An event or info that was queued behind a waiting callback. The channel handles it even after its connection has
/// ended.
pub(crate) enum QueuedWork {
    Event(MessageBuf),
    Info(Info),
}

/// How long each of the last callbacks of one channel may run, with a guard that makes a shutdown wait for them.
#[derive(Clone)]
pub(crate) struct ShutdownGrace {
    pub(crate) period: Duration,
    pub(crate) topic: Topic,
    pub(crate) guard: TaskGuard,
}

impl ShutdownGrace {
    /// Lets a callback run for the grace period, then drops it at its `await`. `claim` counts the client's messages
    /// that the channel holds in the server's memory budget for input. The period ends early if that budget needs the
    /// memory.
    async fn run(&self, mut activation: Activation, claim: Option<&Claim>) -> Option<CallbackEnd> {
        let done = tokio::select! {
            biased;
            done = within(self.period, &mut activation) => done,
            () = async { if let Some(claim) = claim { claim.ended().await } else { pending().await } } => {
                warn_throttled!(topic = self.topic.as_str(), "ending a shutdown_grace early: the input budget is full");
                None
            }
        };
        discard(activation);
        done
    }

    /// Lets a callback finish, and then handles the events and infos in `queued`. No further callback begins after the
    /// grace period, or once `right` shows that the client was logged out, was kicked or has expired. Returns the
    /// result of the last callback.
    pub(super) async fn run_with(
        &self,
        activation: Activation,
        mut queued: VecDeque<QueuedWork>,
        right: Option<&AccessRight>,
        claim: Option<&Claim>,
    ) -> Option<CallbackEnd> {
        let (begun, topic) = (Instant::now(), &self.topic);
        let mut done = self.run(activation, claim).await;
        while begun.elapsed() < self.period && !queued.is_empty() {
            let actor = match done {
                Some(
                    CallbackEnd::Joined(actor, ..) | CallbackEnd::Handled(actor, Outcome::NoReply | Outcome::Reply(_)),
                ) => actor,
                // The last callback has ended the channel, which would therefore never have handled the queued
                // messages. So drop them without a warning.
                Some(_) => return done,
                None => break,
            };
            if actor.has_expired() || right.and_then(AccessRight::loss).is_some() {
                return Some(CallbackEnd::Handled(actor, Outcome::NoReply));
            }
            let activation = match queued.pop_front()? {
                QueuedWork::Info(info) => Ok(actor.handle_info(info)),
                QueuedWork::Event(event) => {
                    let event = event.to_message(topic);
                    actor.handle_in(&event.event, event.payload, event.message_ref.to_buf())
                }
            };
            done = match activation {
                Ok(activation) => self.run(activation, claim).await,
                Err(actor) => Some(CallbackEnd::Crashed(actor)),
            };
        }
        if done.is_none() {
            tracing::warn!(topic = topic.as_str(), grace = ?self.period, "cancelling a callback after its shutdown_grace; terminate does not run");
        }
        if !queued.is_empty() {
            tracing::warn!(
                topic = topic.as_str(),
                dropped = queued.len(),
                "a channel's shutdown_grace is over: dropping its queued messages"
            );
        }
        done
    }

    /// Lets `terminate` run for the grace period.
    pub(super) async fn terminate(&self, terminating: Activation) {
        if self.run(terminating, None).await.is_none() {
            self.log_cancelled_terminate();
        }
    }

    /// Continues a `terminate` callback that has to wait as a task. Drops `kept` only when `terminate` has ended, so
    /// that the caller can count the channels that are still terminating.
    pub(crate) fn detach(self, terminating: Activation, right: AccessRight, kept: impl Send + 'static) {
        self.guard.clone().spawn(async move {
            AccessRight::watch_during(Some(&right), self.terminate(terminating)).await;
            drop(kept);
        });
    }

    pub(super) fn log_cancelled_terminate(&self) {
        tracing::warn!(topic = self.topic.as_str(), grace = ?self.period, "cancelling terminate after its shutdown_grace");
    }
}
