//! Sends several broadcasts in order, all or none. Everything that can fail comes before the first delivery, and
//! nothing waits in between, so a caller that is cancelled cannot leave half a batch.
//!
//! | the node has | the one step that decides whether the batch is sent |
//! |---|---|
//! | no adapter | a check of the inboxes and the history's queues; the batch may then exceed their limits |
//! | an adapter, and no message is kept | the adapter takes one envelope, a [bundle] |
//! | an adapter, and a history keeps a message | the shared log takes one entry with all messages |

use std::sync::Arc;
use std::time::SystemTime;

use wingbeat_phoenix::{Payload, PayloadRef, Topic};
use wingbeat_transport::SendError;

use super::path::BroadcastPath;
use super::{Histories, PubSub};
use crate::cluster::{AdapterError, BatchMessage, Cluster, ConfirmReceiver, SharedLogDriver, TooLarge, bundle};
use crate::history::{KeptBroadcast, LogMessage, Priority};
use crate::worker::post;

/// A batch was not sent, or the node does not know whether it was.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BatchError {
    /// The batch is too large for the adapter. Nobody got it.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// A worker has ended, or its inbox or its queue for histories is full. Nobody got the batch.
    #[error("{}", if matches!(.0, SendError::Busy) { "the queue of a worker is full" } else { "the node shuts down" })]
    Workers(#[from] SendError),
    /// The adapter is closed, or did not accept the batch, or the queue for the shared log is full. Nobody got the
    /// batch.
    #[error(transparent)]
    Adapter(#[from] AdapterError),
    /// The batch must go to the shared log, but the adapter is not connected. Nobody got the batch.
    #[error("the broker is not available")]
    BrokerAway,
    /// The batch must go to the shared log, but the broker refuses that log. Nobody got the batch.
    #[error("the broker refuses the shared log or does not answer; the log of the server has the reason")]
    LogRefused,
    /// The outcome is unknown: either all members get the whole batch, or nobody gets any of it.
    #[error("the broker did not confirm the messages")]
    Unconfirmed,
}

/// Identifies the retries of a batch, so that clients get the batch only once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BatchAttempt {
    /// The id of the batch's bundle, or of its entry in the shared log. Set if all attempts, on any node, must use
    /// the same id.
    pub(crate) id: Option<u64>,
    /// Whether this node has queued the batch for the shared log before.
    pub(crate) is_retry: bool,
}

impl PubSub {
    /// Sends `messages` to all nodes. Returns a future if they wait for the shared log. The caller has
    /// checked that each payload is an object, and that no event has a meaning in the protocol. Only a batch for the
    /// shared log may have logouts.
    pub(crate) fn begin_batch(
        &self,
        messages: Vec<BatchMessage>,
        attempt: BatchAttempt,
        priority: Priority,
    ) -> Result<Option<ConfirmReceiver>, BatchError> {
        let path = self.choose_path(messages.iter().map(|message| (message.topic.as_str(), message.event.as_str())));
        let histories = match path {
            BroadcastPath::Local | BroadcastPath::Broker(_) => None,
            BroadcastPath::History { histories, .. } => Some(histories),
            BroadcastPath::SharedLog { driver, cluster, .. } => {
                return self.push_entry(messages, attempt, priority, cluster, driver).map(Some);
            }
        };
        self.check_queues(&messages, histories)?;
        if let Some(first) = messages.first() {
            let parts = messages
                .iter()
                .map(|message| (&message.topic, message.event.as_str(), PayloadRef::Json(&message.payload)));
            self.warn_if_too_large_for_broker(&first.topic, parts);
        }
        if let BroadcastPath::Broker(cluster) = path {
            // Send a retry, too, because the earlier attempt may have reached only some nodes.
            send_bundle(cluster, &messages, attempt.id)?;
            if !cluster.delivered().admit(attempt.id) {
                return Ok(None);
            }
            cluster.forward_batch(&messages);
        }
        for message in messages {
            self.fan_out_part(message);
        }
        // The server has ended since `check_queues`, so its state file may lack the batch.
        if histories.is_some_and(|histories| histories.feed().is_sealed()) {
            return Err(SendError::Closed.into());
        }
        Ok(None)
    }

    /// Checks that neither the inbox of a worker nor a queue of `histories` is full.
    fn check_queues(&self, messages: &[BatchMessage], histories: Option<&Arc<Histories>>) -> Result<(), SendError> {
        if histories.is_some_and(|histories| histories.feed().is_full()) {
            return Err(SendError::Busy);
        }
        // Twice the payload is enough for the other parts of a large message.
        let max_bytes = messages.iter().map(|message| 2 * message.payload.get().len()).max().unwrap_or(0);
        self.workers().map_or(Ok(()), |workers| post::check_inboxes(workers, max_bytes))
    }

    /// Delivers a message on this node, even if a queue is full. Errors are ignored: delivery fails only for a worker
    /// that has ended since `check_queues`, and such a worker has no clients.
    fn fan_out_part(&self, message: BatchMessage) {
        let history = self.history_keeping(&message.topic, &message.event);
        let topic = message.topic;
        let event = message.event;
        let payload = Payload::Json(message.payload);
        self.telemetry().note_broadcast(&topic, &event, &payload);
        let _ = match history {
            Some((histories, history)) => {
                histories.append_always(KeptBroadcast { history, topic: &topic, event: &event, payload })
            }
            None => self.local.fan_out_batch_part(&self.local.new_broadcast(topic, &event, payload, None)),
        };
    }

    /// Queues the batch as one entry for the shared log. The entry includes the messages that no history keeps: as
    /// ordinary broadcasts, they could arrive without the rest of the batch.
    fn push_entry(
        &self,
        messages: Vec<BatchMessage>,
        attempt: BatchAttempt,
        priority: Priority,
        cluster: &Cluster,
        driver: &SharedLogDriver,
    ) -> Result<ConfirmReceiver, BatchError> {
        if self.has_left_cluster() {
            return Err(SendError::Closed.into());
        }
        let sent_at = SystemTime::now();
        let to_message =
            |message: &BatchMessage| Ok(LogMessage { author: None, sent_at, envelope: message.envelope(cluster)? });
        let entry = messages.iter().map(to_message).collect::<Result<Vec<_>, TooLarge>>()?;
        TooLarge::check("a batch", entry.iter().map(LogMessage::len).sum(), driver.max_entry_bytes())?;
        check_log(cluster, driver)?;
        let confirmed = driver.push_together(entry, attempt.id, priority)?;
        if attempt.is_retry {
            return Ok(confirmed);
        }
        cluster.send_batch_copies(&messages, attempt.id);
        for BatchMessage { topic, event, payload } in messages {
            self.telemetry().note_broadcast(&topic, &event, &Payload::Json(payload));
        }
        Ok(confirmed)
    }
}

/// Fails if the shared log is unavailable. A queued message would wait for 45 s, and its outcome would then be unknown.
/// An election of the broker ends sooner than that, so a message may wait for it.
pub(super) fn check_log(cluster: &Cluster, driver: &SharedLogDriver) -> Result<(), BatchError> {
    if !cluster.adapter().is_connected() {
        return Err(BatchError::BrokerAway);
    }
    if driver.has_lasting_outage() {
        return Err(BatchError::LogRefused);
    }
    Ok(())
}

/// Sends `messages` to the other nodes in one envelope.
fn send_bundle(cluster: &Cluster, messages: &[BatchMessage], id: Option<u64>) -> Result<(), BatchError> {
    let (bundle_topic, envelope) = bundle::encode(cluster, messages, id)?;
    match routing_topic(cluster, messages) {
        Some(topic) => cluster.adapter().topic_broadcast(topic, envelope)?,
        None => cluster.adapter().broadcast(bundle_topic, envelope)?,
    }
    Ok(())
}

/// The topic of all `messages`, if only the nodes with that topic need them. `None` if they must go to every node.
fn routing_topic<'a>(cluster: &Cluster, messages: &'a [BatchMessage]) -> Option<&'a Topic> {
    let topic = &messages.first()?.topic;
    for message in messages {
        if message.topic != *topic || cluster.nodes().need_all(topic, &message.event) {
            return None;
        }
    }
    Some(topic)
}
