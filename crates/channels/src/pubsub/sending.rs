//! Checks a broadcast, and sends it on the path that `path.rs` chooses.
//!
//! An application may also broadcast a logout. That leaves this path at once, for `removing.rs`.

use std::sync::atomic::Ordering;

use wingbeat_phoenix::{EncodeError, IntoPayload, Payload, PayloadRef, Topic, events};

use super::batch::{BatchError, check_log};
use super::error::BroadcastError;
use super::path::BroadcastPath;
use super::{Histories, PubSub};
use crate::access::Removal;
use crate::cluster::{
    AdapterError, AppendError, Cluster, ConfirmReceiver, DEFAULT_MAX_ENVELOPE_BYTES, Envelope, SharedLogDriver,
    Subsystem, TooLarge,
};
use crate::delivery::{Broadcast, SubscriberId};
use crate::history::{KeptBroadcast, now};

/// Events that have a meaning for clients, so applications must not broadcast them. The events that nodes use among
/// themselves ([`Subsystem`]) are reserved, too.
const RESERVED: [&str; 7] =
    [events::JOIN, events::LEAVE, events::REPLY, events::CLOSE, events::ERROR, events::KICK, events::HISTORY];

/// Tells whether the shared log has stored a broadcast.
#[derive(Debug)]
pub struct LogConfirmation(ConfirmReceiver);

impl LogConfirmation {
    /// Waits for the broker's answer.
    ///
    /// # Errors
    /// The broker has refused the broadcast, or has not confirmed it in time.
    pub async fn wait(self) -> Result<(), BroadcastError> {
        self.0.await.map_err(|_| AdapterError::Closed)?.map_err(|error| match error {
            AppendError::Unconfirmed => BroadcastError::Unconfirmed,
            AppendError::TooLarge(error) => error.into(),
        })
    }
}

impl PubSub {
    /// Sends `event` to all members of `topic` except `except`, on this node first. If the topic has a history, all
    /// nodes deliver it in the same order.
    pub(crate) fn broadcast(
        &self,
        topic: &Topic,
        event: &str,
        payload: impl IntoPayload,
        except: Option<SubscriberId>,
    ) -> Result<(), BroadcastError> {
        self.begin_broadcast(topic, event, payload, except).map(drop)
    }

    /// Like [`broadcast`](Self::broadcast), and waits until the shared log has the message.
    pub(crate) async fn broadcast_confirmed(
        &self,
        topic: &Topic,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        let Some(confirmed) = self.begin_broadcast(topic, event, payload, None)? else { return Ok(()) };
        confirmed.wait().await
    }

    /// Checks a broadcast and sends it. If it goes to the shared log, returns the broker's confirmation.
    pub(crate) fn begin_broadcast(
        &self,
        topic: &Topic,
        event: &str,
        payload: impl IntoPayload,
        except: Option<SubscriberId>,
    ) -> Result<Option<LogConfirmation>, BroadcastError> {
        let payload = sendable(event, payload)?;
        self.warn_if_too_large_for_broker(topic, [(topic, event, payload.borrow())]);
        if let Some(logout) = Removal::of(topic, event, &payload) {
            return self.send_removal(&logout, payload, except).map(|()| None);
        }
        if !self.has_started() && self.keep_until_start(topic, event, &payload, except)? {
            return Ok(None);
        }
        match self.choose_path([(topic.as_str(), event)]) {
            BroadcastPath::Local => {
                self.telemetry().note_broadcast(topic, event, &payload);
                self.local.fan_out(&self.local.new_broadcast(topic.clone(), event, payload, except))?;
            }
            BroadcastPath::Broker(cluster) => {
                self.send_through_broker(cluster, &self.local.new_broadcast(topic.clone(), event, payload, except))?;
            }
            BroadcastPath::History { histories, history } => {
                self.telemetry().note_broadcast(topic, event, &payload);
                histories.append(KeptBroadcast { history, topic, event, payload }, except)?;
            }
            BroadcastPath::SharedLog { histories, history, driver, cluster } => {
                self.telemetry().note_broadcast(topic, event, &payload);
                let message = KeptBroadcast { history, topic, event, payload };
                return self.append_to_log(histories, driver, cluster, &message, except).map(Some);
            }
        }
        Ok(None)
    }

    /// Queues a broadcast for the shared log.
    pub(super) fn append_to_log(
        &self,
        histories: &Histories,
        driver: &SharedLogDriver,
        cluster: &Cluster,
        KeptBroadcast { topic, event, payload, .. }: &KeptBroadcast<'_>,
        except: Option<SubscriberId>,
    ) -> Result<LogConfirmation, BroadcastError> {
        if self.has_left_cluster() {
            return Err(BroadcastError::ShuttingDown);
        }
        let envelope = cluster.envelope(topic, event, payload.borrow())?;
        TooLarge::check("a broadcast", envelope.len(), histories.feed().max_entry_bytes())?;
        let confirmed = driver.push(histories.feed().prepare(envelope, except, now()))?;
        cluster.send_copies(topic, event, payload.borrow());
        Ok(LogConfirmation(confirmed))
    }

    /// Delivers a broadcast that no history keeps on this node, and sends it to the nodes that need it.
    fn send_through_broker(&self, cluster: &Cluster, broadcast: &Broadcast) -> Result<(), BroadcastError> {
        let topic = broadcast.topic();
        let event = broadcast.event();
        let payload = broadcast.payload();
        let envelope = cluster.envelope(topic, event, payload.borrow())?;
        self.telemetry().note_broadcast(topic, event, payload);

        // Other nodes get the broadcast even if a local worker failed.
        let delivered = self.local.fan_out(broadcast);
        let sent_to_nodes = if cluster.nodes().need_all(topic, event) {
            cluster.adapter().broadcast(topic, envelope)
        } else {
            cluster.adapter().topic_broadcast(topic, envelope)
        };
        let sent_to_phoenix = cluster.forward(topic, event, payload.borrow());

        delivered?;
        sent_to_nodes?;
        Ok(sent_to_phoenix?)
    }

    /// Call this if a broadcast has failed, and its sender gets no error. If a history should have kept it, the clients
    /// of its topic get a gap. A sender that gets the error may retry, so its failure causes no gap.
    #[cold]
    pub(crate) fn report_lost(&self, topic: &Topic, event: &str) {
        if let Some((histories, _)) = self.history_keeping(topic, event) {
            histories.report_lost(topic, event);
        }
    }

    /// Fails if the node already knows that the broker would not take this broadcast now.
    pub(crate) fn check_broker(&self, topic: &Topic, event: &str, payload: &Payload) -> Result<(), BroadcastError> {
        let bytes = Envelope::size(self.node_name(), topic, event, payload.borrow());
        match self.choose_path([(topic.as_str(), event)]) {
            BroadcastPath::Local | BroadcastPath::History { .. } => {}
            BroadcastPath::Broker(cluster) => {
                TooLarge::check("a broadcast", bytes, cluster.adapter().max_envelope_bytes())?;
                if !self.is_connected() {
                    return Err(AdapterError::Engine(BatchError::BrokerAway.into()).into());
                }
            }
            BroadcastPath::SharedLog { histories, driver, cluster, .. } => {
                TooLarge::check("a broadcast", bytes, cluster.adapter().max_envelope_bytes())?;
                TooLarge::check("a broadcast", bytes, histories.feed().max_entry_bytes())?;
                check_log(cluster, driver).map_err(|error| AdapterError::Engine(error.into()))?;
            }
        }
        Ok(())
    }

    /// Like [`broadcast`](Self::broadcast), but only on this node.
    pub(crate) fn local_broadcast(
        &self,
        topic: &Topic,
        event: &str,
        payload: impl IntoPayload,
        except: Option<SubscriberId>,
    ) -> Result<(), BroadcastError> {
        let payload = sendable(event, payload)?;
        self.telemetry().note_broadcast(topic, event, &payload);
        Ok(self.local.handle_local_message(topic.clone(), event, payload, except)?)
    }

    /// Sends `event` to all members of `topic` on one node.
    pub(crate) fn direct_broadcast(
        &self,
        node: &str,
        topic: &Topic,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        if node == self.node_name() {
            return self.local_broadcast(topic, event, payload, None);
        }
        let payload = sendable(event, payload)?;
        let Some(cluster) = self.cluster() else { return Ok(()) };
        if !self.has_started() {
            return Err(BroadcastError::NotStarted);
        }
        if self.has_left_cluster() {
            return Err(BroadcastError::ShuttingDown);
        }
        let envelope = cluster.envelope(topic, event, payload.borrow())?;
        Ok(cluster.adapter().direct_broadcast(node, topic, envelope)?)
    }

    /// Warns once if this node has no adapter, and an adapter would refuse to send `messages` together. Otherwise the
    /// application would find out only when it gets a second node.
    pub(crate) fn warn_if_too_large_for_broker<'a>(
        &self,
        topic: &Topic,
        messages: impl IntoIterator<Item = (&'a Topic, &'a str, PayloadRef<'a>)>,
    ) {
        if self.cluster().is_some() {
            return;
        }
        let size = |(topic, event, payload): (&Topic, _, _)| Envelope::size(self.node_name(), topic, event, payload);
        let bytes: usize = messages.into_iter().map(size).sum();
        if bytes > DEFAULT_MAX_ENVELOPE_BYTES && !self.has_warned_of_size.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                topic = topic.as_str(),
                bytes,
                max_bytes = DEFAULT_MAX_ENVELOPE_BYTES,
                "a broker would refuse this broadcast for its size: make it smaller before you run several nodes"
            );
        }
    }
}

/// Checks the event and the payload of a broadcast.
pub(crate) fn sendable(event: &str, payload: impl IntoPayload) -> Result<Payload, BroadcastError> {
    let reserved = RESERVED.into_iter().find(|reserved| *reserved == event);
    match reserved.or_else(|| Subsystem::of(event).map(Subsystem::event)) {
        Some(reserved) => Err(BroadcastError::Reserved(reserved)),
        None => Ok(payload.into_payload().map_err(EncodeError::from)?),
    }
}
