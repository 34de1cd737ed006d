//! Runs the last callbacks of a channel that has to end. Each callback may take the grace period (`shutdown_grace`),
//! and a shutdown of the server waits for them.
//!
//! An `Activation` is the future of one callback. It owns the channel (the *actor*) and returns it at its end, so a
//! channel whose callback is dropped cannot run `terminate`. The *input budget* is the server's limit on the memory of
//! all messages that it has received and not yet handled.

use std::future::pending;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{PayloadCheck, Topic};
use wingbeat_transport::hooks::TaskGuard;

use super::actor::{Activation, CallbackEnd};
use super::last_work::{LastWork, QueuedWork};
use super::outcome::Outcome;
use super::right::AccessRight;
use crate::callback::{discard, within};
use crate::delivery::SubscriptionsGuard;
use crate::socket::WeakClient;

/// How long after the end of its connection a channel may begin queued callbacks, unless the grace period is longer.
const MAX_QUEUE_TIME: Duration = Duration::from_secs(60);

/// How long each of the last callbacks of one channel may run, with guards that make a shutdown wait for them.
#[derive(Clone)]
pub(crate) struct ShutdownGrace {
    pub(crate) period: Duration,
    pub(crate) topic: Topic,
    pub(crate) guard: TaskGuard,
    pub(crate) _subscriptions: SubscriptionsGuard,
    pub(crate) client: WeakClient,
}

impl ShutdownGrace {
    /// Lets a callback run for the grace period, then drops it at its `await`. The period ends early when `evicted`
    /// reports that the input budget needs the memory of the client's messages.
    async fn run(&self, mut activation: Activation, evicted: impl Future<Output = ()>) -> Option<CallbackEnd> {
        let done = tokio::select! {
            biased;
            done = within(self.period, &mut activation) => done,
            () = evicted => {
                warn_throttled!(topic = self.topic.as_str(), "ending a shutdown_grace early: the input budget is full");
                None
            }
        };
        discard(activation);
        done
    }

    /// Lets a callback finish, and then handles the queued events and infos. No further callback begins after
    /// [`MAX_QUEUE_TIME`], after one grace period of a shutdown, or once `right` shows that the client was logged out,
    /// was kicked or has expired. Returns the result of the last callback.
    pub(super) async fn run_with(
        &self,
        activation: Activation,
        mut work: LastWork,
        right: Option<&AccessRight>,
    ) -> Option<CallbackEnd> {
        let begun = Instant::now();
        let topic = &self.topic;
        let mut limit = MAX_QUEUE_TIME.max(self.period);
        let mut done = self.run(activation, work.evicted()).await;
        // When the latest callback began, counted from `begun`.
        let mut latest_start = Duration::ZERO;
        while !work.queued.is_empty() {
            // The shutdown may have begun during the latest callback, so its grace period counts from there.
            if right.is_some_and(AccessRight::is_shutting_down) {
                limit = limit.min(latest_start.saturating_add(self.period));
            }
            latest_start = begun.elapsed();
            if latest_start >= limit {
                break;
            }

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

            let mut bytes = 0;
            let activation = match work.queued.pop_front()? {
                QueuedWork::Info(info) => Ok(actor.handle_info(info)),
                QueuedWork::Event(event) => {
                    bytes = event.len();
                    let event = event.to_message(topic);
                    actor.handle_in(&event.event, event.payload, PayloadCheck::Valid, event.message_ref.to_buf())
                }
                QueuedWork::Forwarded(forwarded) => {
                    let (event, outcome) = *forwarded;
                    bytes = event.len();
                    Ok(actor.handle_forwarded(&event.to_message(topic), outcome))
                }
            };
            done = match activation {
                Ok(activation) => self.run(activation, work.evicted()).await,
                Err(actor) => Some(CallbackEnd::Crashed(actor)),
            };
            work.release(bytes);
        }

        if done.is_none() {
            tracing::warn!(
                topic = topic.as_str(),
                grace = ?self.period,
                "cancelling a callback after its shutdown_grace; terminate does not run"
            );
        }
        if !work.queued.is_empty() {
            tracing::warn!(
                topic = topic.as_str(),
                dropped = work.queued.len(),
                "a channel's shutdown_grace is over: dropping its queued messages"
            );
        }
        done
    }

    /// Lets `terminate` run for the grace period.
    pub(super) async fn terminate(&self, terminating: Activation) {
        if self.run(terminating, pending()).await.is_none() {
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
