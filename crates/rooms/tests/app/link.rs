//! A node's link to a hub, which a test can cut, slow down and watch.

use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use wingbeat_channels::Adapter;
use wingbeat_channels::hooks::LEASE_DURATION;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Hub, HubNode, Inbound, Leases};
use wingbeat_rooms::RoomOptions;

use super::{Edit, Node, SECOND, Store, run};

/// An adapter that counts its node's requests to the broker. While the link is cut, all requests and envelopes are
/// lost.
#[derive(Clone)]
pub(crate) struct Link {
    pub(crate) node: HubNode,
    pub(crate) leases: Option<Arc<dyn Leases>>,
    pub(crate) is_cut: Arc<AtomicBool>,
    pub(crate) requests: Arc<AtomicUsize>,
    pub(crate) traffic: Arc<Mutex<Traffic>>,
}

/// The settings of a link, and its counters of the traffic.
#[derive(Default)]
pub(crate) struct Traffic {
    pub(crate) routes_by_topic: bool,
    /// Envelopes with this text are lost.
    pub(crate) loses: Option<&'static str>,
    /// Whether to remove the requests for acknowledgements from envelopes, to imitate a node of an earlier release.
    pub(crate) is_old: bool,
    pub(crate) fails_releases: bool,
    /// The error with which the broker refuses a new lease.
    pub(crate) refuses_leases: Option<&'static str>,
    /// Makes the broker lose the lease at the next renewal, without changing its epoch, which would signal a loss of
    /// data.
    pub(crate) forgets_lease: bool,
    /// The time that each request to acquire a room takes.
    pub(crate) acquisition_time: Duration,
    pub(crate) calls_for_leases: usize,
    pub(crate) acquisitions: usize,
    pub(crate) most_acquisitions_at_once: usize,
    /// The destinations to which broadcasts were sent: `all`, `topic` or the name of a node.
    pub(crate) broadcasts: HashSet<String>,
    /// The longest time that an envelope has waited for a slow link.
    pub(crate) longest_wait: Duration,
    /// If set, envelopes wait here until the next flush, with the node that each is for.
    pub(crate) held: Option<Vec<(Option<String>, Bytes)>>,
    acquisitions_now: usize,
    slow: Option<mpsc::UnboundedSender<(Instant, Option<String>, Bytes)>>,
}

impl Link {
    pub(crate) fn new(hub: &Hub, name: &str) -> Self {
        let (node, (is_cut, requests, traffic)) = (hub.node(name), Default::default());
        Self { leases: node.leases(LEASE_DURATION), node, is_cut, requests, traffic }
    }

    pub(crate) fn cut(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::Relaxed);
    }

    pub(crate) fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.traffic.lock().unwrap()
    }

    /// From now on, the envelopes of this node leave at this rate.
    pub(crate) fn slow_down(&self, bytes_per_second: u32) {
        let ((sender, mut envelopes), link) = (mpsc::unbounded_channel(), self.clone());
        self.traffic().slow = Some(sender);
        tokio::spawn(async move {
            let mut free_at = Instant::now();
            while let Some((sent_at, to, envelope)) = envelopes.recv().await {
                free_at = free_at.max(sent_at) + SECOND * envelope.len() as u32 / bytes_per_second;
                sleep_until(free_at).await;
                let mut traffic = link.traffic();
                traffic.longest_wait = traffic.longest_wait.max(sent_at.elapsed());
                drop(traffic);
                let _ = link.deliver(to.as_deref(), envelope);
            }
        });
    }

    /// From now on, each envelope of this node arrives this much later.
    pub(crate) fn delay(&self, delay: Duration) {
        let (sender, mut envelopes) = mpsc::unbounded_channel();
        let link = self.clone();
        self.traffic().slow = Some(sender);
        tokio::spawn(async move {
            while let Some((sent_at, to, envelope)) = envelopes.recv().await {
                sleep_until(sent_at + delay).await;
                let _ = link.deliver(to.as_deref(), envelope);
            }
        });
    }

    fn passes(&self) -> bool {
        self.requests.fetch_add(1, Ordering::Relaxed);
        !self.is_cut.load(Ordering::Relaxed)
    }

    fn send(&self, to: Option<&str>, way: &str, topic: &str, mut envelope: Bytes) -> Result<(), AdapterError> {
        let find =
            |text: &str| envelope[..envelope.len().min(400)].windows(text.len()).position(|it| it == text.as_bytes());
        let mut traffic = self.traffic();
        let is_of_rooms = !topic.starts_with("phx_presence") && !topic.starts_with("phx_node");
        if !is_of_rooms || !self.passes() || traffic.loses.and_then(find).is_some() {
            return Ok(());
        }
        if find(r#"{"broadcast":"#).is_some() {
            traffic.broadcasts.insert(way.to_owned());
        }
        const ACK: &str = r#""ack":true,"#;
        if let Some(at) = find(ACK).filter(|_| traffic.is_old) {
            envelope = [&envelope[..at], &envelope[at + ACK.len()..]].concat().into();
        }
        if let Some(held) = &mut traffic.held {
            held.push((to.map(Into::into), envelope));
            return Ok(());
        }
        if let Some(slow) = &traffic.slow {
            return slow.send((Instant::now(), to.map(Into::into), envelope)).map_err(|_| AdapterError::Closed);
        }
        drop(traffic);
        self.deliver(to, envelope)
    }

    fn deliver(&self, to: Option<&str>, envelope: Bytes) -> Result<(), AdapterError> {
        match to {
            Some(node) => self.node.direct_broadcast(node, "", envelope),
            None => self.node.broadcast("", envelope),
        }
    }

    fn ask<'a, T: 'a>(
        &'a self,
        request: impl FnOnce(&'a dyn Leases) -> BoxFuture<'a, Result<T, AdapterError>>,
    ) -> BoxFuture<'a, Result<T, AdapterError>> {
        if self.passes() { request(self.leases.as_deref().unwrap()) } else { Box::pin(std::future::pending()) }
    }
}

impl Adapter for Link {
    fn node_name(&self) -> &str {
        self.node.node_name()
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        self.node.start(inbound)
    }

    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send(None, "all", topic, envelope)
    }

    fn flush(&self) -> BoxFuture<'_, ()> {
        let held = self.traffic().held.as_mut().map(std::mem::take);
        held.into_iter().flatten().for_each(|(to, envelope)| drop(self.deliver(to.as_deref(), envelope)));
        Box::pin(std::future::ready(()))
    }

    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send(Some(node), node, topic, envelope)
    }

    fn topic_broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send(None, "topic", topic, envelope)
    }

    fn routes_by_topic(&self) -> bool {
        self.traffic().routes_by_topic
    }

    fn shutdown(&self) {
        self.node.shutdown();
    }

    fn leases(&self, _: Duration) -> Option<Arc<dyn Leases>> {
        self.traffic().calls_for_leases += 1;
        self.leases.as_ref().map(|_| Arc::new(self.clone()) as _)
    }
}

impl Leases for Link {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        if let Some(error) = self.traffic().refuses_leases {
            return Box::pin(async move { Err(AdapterError::Engine(error.into())) });
        }
        self.ask(|leases| leases.begin(lease))
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        if std::mem::take(&mut self.traffic().forgets_lease) {
            return Box::pin(async move { self.end(lease).await.map(|()| false) });
        }
        self.ask(|leases| leases.renew(lease))
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.ask(|leases| leases.end(lease))
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        Box::pin(async move {
            let time = {
                let traffic = &mut *self.traffic();
                traffic.acquisitions += 1;
                traffic.acquisitions_now += 1;
                traffic.most_acquisitions_at_once = traffic.most_acquisitions_at_once.max(traffic.acquisitions_now);
                traffic.acquisition_time
            };
            if !time.is_zero() {
                sleep(time).await;
            }
            self.traffic().acquisitions_now -= 1;
            self.ask(|leases| leases.claim(lease, topic)).await
        })
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        if self.traffic().fails_releases {
            return Box::pin(async { Err(AdapterError::Full) });
        }
        self.ask(|leases| leases.release(topic, generation))
    }
}

/// Runs a test with two nodes. The first has loaded `list:1`, and its link can be cut.
pub(crate) fn two_nodes(options: RoomOptions, test: impl AsyncFnOnce((Node, Link), Node, Store)) {
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let link = Link::new(&hub, "owner");
        let owner = Node::on(link.clone(), &store, &options);
        owner.call(Edit::Members).await.unwrap();
        test((owner, link), Node::on(hub.node("guest"), &store, &options), store).await;
    });
}
