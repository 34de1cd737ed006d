//! Passes broadcasts between this node and the Redis channel of Phoenix, in both directions.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use bytes::Bytes;
use redis::aio::ConnectionLike;
use wingbeat_channels::hooks::SharedPresences;
use wingbeat_channels::pubsub::Inbound;
use wingbeat_engine::{Cluster, Engine, Fault, Link};
use wingbeat_phoenix::PayloadRef;
use wingbeat_token::hooks::etf::Term;

use super::Phoenix;
use super::drops::{DropThrottles, shown};
use super::format::{BridgeError, PacketMode, PhoenixBroadcast, PhoenixPacket, StructFields, encode_broadcast, open};
use super::tracker::{self, AtomKeys, TrackerHandle};

/// How many times larger than the limit for a broadcast a packet from Phoenix may be. Erlang terms are longer than
/// JSON, and their structs have fields that clients do not get.
const PACKET_FACTOR: usize = 4;

/// Connects this node to the nodes of a Phoenix application, which see it as one of their own.
#[derive(Debug)]
pub(crate) struct PhoenixBridge {
    channel: String,
    /// The name of this node in packets. It is a binary and not an atom, because Phoenix would keep each atom in memory
    /// for ever.
    name: Term,
    /// The prefix of the names of all nodes in this Wingbeat cluster.
    cluster_prefix: String,
    structs: StructFields,
    tracker: Option<TrackerHandle>,
    max_broadcast_bytes: usize,
    dropped_in: DropThrottles,
    dropped_out: DropThrottles,
    has_checked_name: AtomicBool,
    has_warned_of_history: AtomicBool,
}

impl PhoenixBridge {
    pub(crate) fn new(phoenix: Phoenix, cluster: &Cluster, node: &str, max_bytes: usize) -> Result<Self, Fault> {
        let Phoenix { pubsub, structs, presence, atom_keys } = phoenix;
        let atom_keys = AtomKeys::new(atom_keys)?;
        check_module(&pubsub)?;
        if let Some(module) = &presence {
            check_module(module)?;
        }
        for module in structs.keys() {
            check_module(module)?;
        }
        let cluster_prefix = format!("wingbeat:{cluster}:");
        let name = Term::text(&format!("{cluster_prefix}{node}"));
        Ok(Self {
            channel: format!("phx:{pubsub}.Adapter"),
            tracker: presence.map(|module| TrackerHandle::new(&module, name.clone(), atom_keys)),
            name,
            cluster_prefix,
            structs,
            max_broadcast_bytes: max_bytes,
            dropped_in: DropThrottles::default(),
            dropped_out: DropThrottles::default(),
            has_checked_name: AtomicBool::new(false),
            has_warned_of_history: AtomicBool::new(false),
        })
    }

    /// The name of the Redis channel on which the Phoenix nodes publish.
    pub(crate) fn channel(&self) -> &str {
        &self.channel
    }

    /// Starts to share presences with Phoenix, until the result is dropped. Returns `None` if the application has not
    /// called `with_presence`.
    pub(crate) fn share_presences<E: Engine>(
        &self,
        presences: Box<dyn SharedPresences>,
        link: &Arc<Link<E>>,
    ) -> Option<Box<dyn Send>> {
        self.tracker.as_ref()?.start(presences, Arc::downgrade(link), self.structs.clone())
    }

    /// Tells the Tracker, if presences are shared, that a new connection has subscribed to the Redis channel of
    /// Phoenix.
    pub(crate) fn handle_subscribed(&self) {
        if let Some(tracker) = &self.tracker {
            tracker.handle_subscribed();
        }
    }

    /// Warns once if Phoenix nodes listen only on other Redis channels. Without the warning, a wrong name of the
    /// `Phoenix.PubSub` would cause no error, but no broadcast would arrive.
    pub(crate) async fn check_name(&self, connection: &mut impl ConnectionLike) {
        if self.has_checked_name.swap(true, Ordering::Relaxed) {
            return;
        }
        // An error is ignored, because the bridge also works for a Redis user that may not run `PUBSUB`.
        let command = redis::cmd("PUBSUB").arg("CHANNELS").arg("phx:*").query_async(connection).await;
        let channels: Vec<String> = command.unwrap_or_default();
        if !channels.contains(&self.channel)
            && let Some(other) = channels.first()
        {
            tracing::warn!(
                expected = self.channel,
                found = shown(other),
                "no Phoenix node listens on this channel of Redis: check the name of the PubSub, and that \
                 phoenix_pubsub_redis has version 3"
            );
        }
    }

    /// Encodes a broadcast of this node as a packet for Phoenix. Returns `None`, with a throttled warning, if Phoenix
    /// could not handle the broadcast.
    pub(crate) fn packet(&self, topic: &str, event: &str, payload: PayloadRef<'_>) -> Option<Bytes> {
        let packet = tracker::check_topic(topic).and_then(|()| encode_broadcast(&self.name, topic, event, payload));
        let error = match packet {
            Ok(packet) => return Some(Bytes::from(packet)),
            Err(error) => error,
        };
        if let Some(times) = self.dropped_out.admit(&error, Instant::now()) {
            let topic = shown(topic);
            let event = shown(event);
            tracing::warn!(error = error.to_string(), topic, event, times, "a broadcast is not sent to Phoenix");
        }
        None
    }

    /// Handles a message on the channel of Phoenix. Does not block.
    pub(crate) fn receive(&self, bytes: &[u8], inbound: &Inbound) {
        let max = self.max_broadcast_bytes.saturating_mul(PACKET_FACTOR);
        // Only the packets of a Tracker may exceed `max`, but the kind of a packet is known only once it is read.
        let max_of_any_kind = if self.tracker.is_some() { max.max(tracker::MAX_PACKET_BYTES) } else { max };
        let body = match open(bytes, max_of_any_kind) {
            Ok(body) => body,
            Err(error) => return self.drop_packet(&error, None, inbound),
        };
        let packet = match PhoenixPacket::read(&body) {
            Ok(packet) => packet,
            Err(error) => return self.drop_packet(&error, None, inbound),
        };
        if !self.is_for_this_node(&packet) {
            return;
        }
        let handled = match self.tracker.as_ref().and_then(|tracker| tracker.receive(&packet, inbound.memory())) {
            Some(handled) => handled,
            None if body.len() > max => Err(BridgeError::PacketTooLarge { bytes: body.len(), max }),
            None => self.deliver(&packet, inbound),
        };
        if let Err(error) = handled {
            self.drop_packet(&error, Some(&packet.topic), inbound);
        }
    }

    /// Whether this node must handle the packet. It ignores the packets that nodes of its own cluster send to all,
    /// because their broadcasts also arrive on the cluster's own channels.
    fn is_for_this_node(&self, packet: &PhoenixPacket<'_>) -> bool {
        match packet.mode {
            PacketMode::Only => packet.node == self.name,
            PacketMode::Except => !packet.node.as_text().is_some_and(|node| node.starts_with(&self.cluster_prefix)),
        }
    }

    fn deliver(&self, packet: &PhoenixPacket<'_>, inbound: &Inbound) -> Result<(), BridgeError> {
        let Some(broadcast) = PhoenixBroadcast::read(packet)? else { return Ok(()) };
        let topic = &packet.topic;
        let event = &broadcast.event;
        // Phoenix applications also broadcast to their LiveViews, with any struct. So a broadcast that nothing on this
        // node receives is not converted, and causes no warning.
        if !inbound.needs(topic, event) {
            return Ok(());
        }
        let payload = broadcast.payload(&self.structs, self.max_broadcast_bytes)?;
        if inbound.has_history(topic, event) && !self.has_warned_of_history.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                topic = shown(topic),
                event = shown(event),
                "a history does not keep broadcasts from Phoenix: clients that are away miss them; publish them over \
                 the HTTP API"
            );
        }
        inbound.deliver_from_phoenix(topic, event, payload).map_err(|_| BridgeError::Reserved(event.clone()))
    }

    fn drop_packet(&self, error: &BridgeError, topic: Option<&str>, inbound: &Inbound) {
        if let Some(times) = self.dropped_in.admit(error, Instant::now()) {
            tracing::warn!(
                error = error.to_string(),
                topic = topic.map(shown),
                times,
                "dropping a packet from Phoenix"
            );
        }
        inbound.count_phoenix_dropped();
    }
}

fn check_module(module: &str) -> Result<(), Fault> {
    let name = module.strip_prefix("Elixir.").unwrap_or(module);
    let is_word = |word: &str| !word.is_empty() && word.chars().all(|char| char.is_alphanumeric() || char == '_');
    if !name.split('.').all(is_word) || module.len() > 255 {
        return Err(format!("expected the name of an Elixir module, such as MyApp.PubSub, got {name:?}").into());
    }
    Ok(())
}
