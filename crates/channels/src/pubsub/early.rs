//! Keeps the broadcasts to topics with history until the endpoint starts, because the histories do not exist before.
//!
//! A node with an adapter keeps none, and returns an error instead. The queue for its broker may be too small for them,
//! and their senders could not learn of that any more.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::hooks::{QueueAccount, QueueCharge, ServerMemory};

use super::{BroadcastError, PubSub};
use crate::delivery::SubscriberId;
use crate::history::{KeptBroadcast, now};

/// The approximate memory of a waiting broadcast, without its text, in bytes.
const OVERHEAD_BYTES: usize = 256;

/// The broadcasts that wait for the start of the endpoint.
pub(super) struct EarlyBroadcasts {
    /// Changes only under the lock of `queue`, so no later broadcast overtakes the waiting ones.
    has_started: AtomicBool,
    queue: Mutex<EarlyQueue>,
    account: Arc<QueueAccount>,
}

#[derive(Default)]
struct EarlyQueue {
    /// The topics that will have a history.
    patterns: Vec<TopicPattern>,
    broadcasts: Vec<EarlyBroadcast>,
}

struct EarlyBroadcast {
    topic: Topic,
    event: Box<str>,
    payload: Payload,
    except: Option<SubscriberId>,
    _bytes: QueueCharge,
}

impl EarlyBroadcasts {
    pub(super) fn new(memory: &ServerMemory) -> Self {
        Self { has_started: AtomicBool::new(false), queue: Mutex::default(), account: Arc::new(memory.queue()) }
    }
}

impl PubSub {
    /// Whether the histories and the adapter have started. The workers start next.
    #[inline]
    pub(crate) fn has_started(&self) -> bool {
        self.early.has_started.load(Ordering::Acquire)
    }

    /// Records that the topics of `pattern` will have a history.
    pub(crate) fn expect_history(&self, pattern: TopicPattern) {
        self.early.queue.lock().patterns.push(pattern);
    }

    /// Keeps a broadcast if its history does not exist yet, and delivers it to the subscriptions of tasks. Returns
    /// whether it has done so.
    #[cold]
    pub(super) fn keep_until_start(
        &self,
        topic: &Topic,
        event: &str,
        payload: &Payload,
        except: Option<SubscriberId>,
    ) -> Result<bool, BroadcastError> {
        if self.cluster().is_some() {
            return Err(BroadcastError::NotStarted);
        }
        let mut queue = self.early.queue.lock();
        if self.has_started() || !queue.patterns.iter().any(|pattern| pattern.matches(topic)) {
            return Ok(false);
        }
        let broadcast = self.local.new_broadcast(topic.clone(), event, payload.clone(), except);
        let bytes =
            self.early.account.try_charge(broadcast.len() + OVERHEAD_BYTES).ok_or(BroadcastError::NotStarted)?;
        queue.broadcasts.push(EarlyBroadcast {
            topic: topic.clone(),
            event: event.into(),
            payload: payload.clone(),
            except,
            _bytes: bytes,
        });
        drop(queue);

        self.telemetry().note_broadcast(topic, event, payload);
        self.local.subscribers.enqueue(&broadcast);
        Ok(true)
    }

    /// Gives the waiting broadcasts to their histories. Called once, after the adapter starts and before the workers
    /// do.
    pub(super) fn handle_start(&self) {
        let mut failures = Vec::new();
        let mut queue = self.early.queue.lock();
        for EarlyBroadcast { topic, event, payload, except, .. } in std::mem::take(&mut *queue).broadcasts {
            let Some((histories, history)) = self.history_keeping(&topic, &event) else { continue };
            let message = KeptBroadcast { history, topic: &topic, event: &event, payload };
            // There is a shared log if the application has added the adapter after this broadcast.
            let Some((driver, cluster)) = histories.driver().zip(self.cluster()) else {
                // Tasks have got the broadcast already, and there are no clients yet.
                histories.feed().append(message, except, now(), |_| {});
                continue;
            };
            if let Err(error) = self.append_to_log(histories, driver, cluster, &message, except) {
                failures.push((topic, event, error));
            }
        }
        self.early.has_started.store(true, Ordering::Release);
        drop(queue);

        for (topic, event, error) in failures {
            self.telemetry().log_failed_broadcast(&topic, &event, &error);
            self.report_lost(&topic, &event);
        }
    }
}
