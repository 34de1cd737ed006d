//! The way of an envelope through the faults.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use wingbeat_channels::pubsub::AdapterError;

use super::{Call, FaultyAdapter, Scope};

/// How far [`Outgoing::find`] searches. This covers the headers of a message, and spares a large payload.
const HEAD_BYTES: usize = 400;

/// An envelope that a node sends.
pub struct Outgoing {
    pub to: Recipient,
    pub topic: String,
    pub envelope: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Recipient {
    All,
    Subscribers,
    Node(String),
}

impl Outgoing {
    /// The position of `text` near the start of the envelope.
    pub fn find(&self, text: &str) -> Option<usize> {
        let head = &self.envelope[..self.envelope.len().min(HEAD_BYTES)];
        head.windows(text.len()).position(|bytes| bytes == text.as_bytes())
    }

    fn is_in(&self, scope: Scope) -> bool {
        let is_direct = matches!(self.to, Recipient::Node(_));
        match scope {
            Scope::Everything => true,
            Scope::Broadcasts => !is_direct,
            Scope::Direct => is_direct,
        }
    }
}

/// The envelopes that have not reached the inner adapter yet.
#[derive(Default)]
pub(super) struct Waiting {
    held: Vec<Outgoing>,
    /// The queue of a task that delays envelopes. Each has the time when it was sent.
    delayed: Option<mpsc::UnboundedSender<(Instant, Outgoing)>>,
}

impl FaultyAdapter {
    /// From now on, each envelope arrives this much later. This replaces an earlier delay or rate.
    pub fn delay(&self, delay: Duration) {
        self.schedule(move |sent_at, _| sent_at + delay);
    }

    /// From now on, envelopes leave at this rate. This replaces an earlier delay or rate.
    pub fn slow_down(&self, bytes_per_second: u32) {
        let adapter = self.clone();
        let mut free_at = Instant::now();
        self.schedule(move |sent_at, bytes| {
            free_at = free_at.max(sent_at) + Duration::from_secs(bytes as u64) / bytes_per_second;
            let mut traffic = adapter.traffic();
            traffic.longest_wait = traffic.longest_wait.max(free_at - sent_at);
            free_at
        });
    }

    /// Delivers envelopes in order, each at the time that `arrival` returns for its time of sending and its size.
    fn schedule(&self, mut arrival: impl FnMut(Instant, usize) -> Instant + Send + 'static) {
        let (sender, mut queue) = mpsc::unbounded_channel();
        self.0.waiting.lock().delayed = Some(sender);
        let adapter = self.clone();
        tokio::spawn(async move {
            while let Some((sent_at, outgoing)) = queue.recv().await {
                sleep_until(arrival(sent_at, outgoing.envelope.len())).await;
                // After an error the envelope is lost, as it would be in the queue of a real adapter.
                let _ = adapter.deliver(outgoing);
            }
        });
    }

    pub(super) fn send(&self, outgoing: Outgoing) -> Result<(), AdapterError> {
        if self.faults().ignored_topics.iter().any(|prefix| outgoing.topic.starts_with(prefix)) {
            return Ok(());
        }
        self.traffic().requests += 1;
        self.report(Call::Send(&outgoing));

        let faults = self.faults();
        let bytes = outgoing.envelope.len();
        assert!(faults.max_envelope_bytes.is_none_or(|max| bytes <= max), "an envelope has {bytes} bytes");
        if !outgoing.is_in(faults.scope) {
            drop(faults);
            return self.forward(outgoing);
        }
        if faults.refuses_envelopes {
            return Err(AdapterError::Engine("no connection".into()));
        }
        if faults.is_mute || faults.loses.is_some_and(|text| outgoing.find(text).is_some()) {
            return Ok(());
        }
        let echoes = faults.echoes;
        let holds = faults.holds;
        // A node that receives an envelope may call its adapter at once, so no lock may be held during a delivery.
        drop(faults);

        if echoes {
            self.inbound().deliver(&outgoing.envelope).expect("a node's own envelope is no error");
        }
        if holds {
            self.0.waiting.lock().held.push(outgoing);
            return Ok(());
        }
        let delayed = self.0.waiting.lock().delayed.clone();
        match delayed {
            Some(queue) => queue.send((Instant::now(), outgoing)).map_err(|_| AdapterError::Closed),
            None => self.deliver(outgoing),
        }
    }

    pub(super) fn release_held(&self) {
        let held = std::mem::take(&mut self.0.waiting.lock().held);
        for outgoing in held {
            // A flush cannot report an error.
            let _ = self.deliver(outgoing);
        }
    }

    /// Passes an envelope to those of its recipients that the node reaches.
    fn deliver(&self, outgoing: Outgoing) -> Result<(), AdapterError> {
        let Some(mut nodes) = self.faults().reaches_only.clone() else { return self.forward(outgoing) };
        if let Recipient::Node(recipient) = &outgoing.to {
            nodes.retain(|node| node == recipient);
        }
        nodes
            .iter()
            .try_for_each(|node| self.0.inner.direct_broadcast(node, &outgoing.topic, outgoing.envelope.clone()))
    }

    fn forward(&self, Outgoing { to, topic, envelope }: Outgoing) -> Result<(), AdapterError> {
        match to {
            Recipient::All => self.0.inner.broadcast(&topic, envelope),
            Recipient::Subscribers => self.0.inner.topic_broadcast(&topic, envelope),
            Recipient::Node(node) => self.0.inner.direct_broadcast(&node, &topic, envelope),
        }
    }
}
