//! The adapter of a node. Its network loses, delays, reorders and refuses envelopes.

use std::hash::Hash as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use wingbeat_channels::Adapter;
use wingbeat_channels::hooks::EXTENSION_EVENT;
use wingbeat_channels::pubsub::{AdapterError, Inbound, Leases};

use super::broker::BrokerClient;
use super::world::{NodeId, NodeInput, OutageKind, World, world};

pub(super) const MAX_ENVELOPE_BYTES: usize = 2400;

pub(super) struct FaultyAdapter {
    pub(super) node: NodeId,
    pub(super) name: String,
}

impl Adapter for FaultyAdapter {
    fn node_name(&self) -> &str {
        &self.name
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        world(|world| world.links[self.node].inbound = Some(inbound));
        Ok(())
    }

    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        // Drop the messages of presence and the announcements of nodes. The seed does not determine their times, and
        // rooms need neither.
        if topic.starts_with("phx_presence") || topic.starts_with("phx_node") {
            return Ok(());
        }
        world(|world| world.send(self.node, None, &envelope))
    }

    fn direct_broadcast(&self, node: &str, _: &str, envelope: Bytes) -> Result<(), AdapterError> {
        world(|world| world.send(self.node, Some(node), &envelope))
    }

    /// An envelope that is routed by topic gets an extra random delay, so it keeps no order with other envelopes.
    fn topic_broadcast(&self, _: &str, envelope: Bytes) -> Result<(), AdapterError> {
        let from = self.node;
        world(|world| {
            let at = world.now + world.random.within(0..60);
            world.plan(at, move |world| drop(world.send(from, None, &envelope)));
        });
        Ok(())
    }

    fn routes_by_topic(&self) -> bool {
        world(|world| world.routes_by_topic)
    }

    fn shutdown(&self) {}

    fn max_envelope_bytes(&self) -> usize {
        MAX_ENVELOPE_BYTES
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        Some(Arc::new(BrokerClient { node: self.node, duration: duration.as_millis() as u64 }))
    }
}

impl World {
    fn send(&mut self, from: NodeId, name: Option<&str>, envelope: &Bytes) -> Result<(), AdapterError> {
        if self.links[from].is_dead {
            return Err(AdapterError::Closed);
        }
        // The envelope of a logout or a kick has a random label, which the seed does not determine.
        let content = find(envelope, EXTENSION_EVENT.as_bytes()).map(|_| envelope);
        (self.now, from, name, content).hash(&mut self.truth.trace);
        self.truth.reach_if(find(envelope, br#""stream":"#).is_some(), "a body is sent in a stream of parts");
        self.truth.reach_if(find(envelope, br#""apart":"#).is_some(), "a session has a broadcast of its own");
        if self.is_hit(OutageKind::Refusal) {
            tracing::debug!(head = head(envelope), "refused");
            self.truth.reach("an envelope is refused");
            return Err(AdapterError::Full);
        }
        self.truth.reach_if(
            name.is_some() && envelope.ends_with(b"}}}\n") && head(envelope).contains("fetch"),
            "a snapshot is fetched",
        );
        self.truth.reach_if(find(envelope, br#""split":true"#).is_some(), "a body is split");
        let latency = self.random.within(1..12);
        for to in 0..self.links.len() {
            let link = &self.links[to];
            if to != from && !link.is_dead && name.is_none_or(|name| name == link.name) {
                self.carry(from, to, envelope.clone(), self.now + latency);
            }
        }
        Ok(())
    }

    fn carry(&mut self, from: NodeId, to: NodeId, envelope: Bytes, mut at: u64) {
        if self.links[from].has_queue {
            at = at.max(self.links[from].no_network_until);
        }
        let is_cut = [from, to].iter().any(|node| at < self.links[*node].no_network_until);
        if is_cut || self.is_hit(OutageKind::Loss) {
            tracing::debug!(to, head = head(&envelope), "lost");
            self.truth.reach_if(self.truth.has_calls_ahead_between(from, to), "calls ahead: an envelope is lost");
            return self.truth.reach("an envelope is lost");
        }
        let is_late = self.is_hit(OutageKind::Delay);
        if is_late {
            let longest = if self.random.chance(10) { 13_000 } else { 1_500 };
            at += self.random.within(0..longest);
            self.note_fault(at, false);
        }
        if is_late && self.random.chance(25) {
            self.truth.reach("an envelope is overtaken");
        } else {
            let last = self.links[from].arrivals.entry(to).or_default();
            at = at.max(*last);
            *last = at;
        }
        tracing::debug!(to, at, head = head(&envelope), "sent");
        // If another node has started under the receiver's name meanwhile, that node gets the envelope.
        self.plan(at, move |world| {
            let to = world.links.iter().rposition(|link| link.name == world.links[to].name).unwrap_or(to);
            world.links[to].is_woken |= !envelope.ends_with(b"\"heartbeat\"}\n");
            world.links[to].inbox.push(NodeInput::Envelope(envelope));
        });
    }
}

/// The position of `text` in the headers of an envelope.
fn find(envelope: &[u8], text: &[u8]) -> Option<usize> {
    envelope[..envelope.len().min(150)].windows(text.len()).position(|window| window == text)
}

/// The first line of the message in an envelope, for the log.
fn head(envelope: &[u8]) -> String {
    let text = String::from_utf8_lossy(envelope);
    text[text.find("{\"").unwrap_or(0)..].lines().next().unwrap_or_default().replace('"', "")
}
