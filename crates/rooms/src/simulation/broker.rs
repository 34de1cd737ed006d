//! The simulated broker, which keeps the leases. Requests can fail, take effect late or lose their answer, and the
//! broker can lose all its data.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash as _;

use wingbeat_channels::hooks::LEASE_SERVES;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};

use super::world::{Millis, NodeId, OutageKind, RequestFate, World, world};

/// For this long after a renewal, a node treats its lease as valid, even if its clock is fast.
const CERTAINLY_SERVES: Millis = LEASE_SERVES.as_secs() * 1_000 - 500;

#[derive(Default)]
pub(super) struct LeaseBroker {
    epoch: u64,
    /// When the broker last lost its data.
    forgot_at: Option<Millis>,
    has_kept_epoch: bool,
    /// For each lease: its node, and the time at which it expires.
    leases: BTreeMap<u64, (NodeId, Millis)>,
    /// For each topic: the lease that owns its room, and the room's generation.
    owners: BTreeMap<String, (u64, u64)>,
    generation: u64,
}

impl LeaseBroker {
    /// Loses all leases and owners. The epoch, by which nodes detect such a loss, changes unless `keeps_epoch` is set.
    /// That case is a broker that restarts from an old copy of its data.
    pub(super) fn forget(&mut self, now: Millis, keeps_epoch: bool) {
        let (epoch, forgot_at, generation) = (self.epoch + u64::from(!keeps_epoch), Some(now), self.generation);
        *self = Self { epoch, forgot_at, has_kept_epoch: keeps_epoch, generation, ..Self::default() };
    }

    /// Whether the room with this generation is still owned by a lease that has not ended.
    pub(super) fn is_owned(&self, generation: u64, now: Millis) -> bool {
        self.owners.values().any(|(lease, granted)| *granted == generation && self.holder(*lease, now).is_some())
    }

    /// The node of a lease that has not ended.
    fn holder(&self, lease: u64, now: Millis) -> Option<NodeId> {
        self.leases.get(&lease).filter(|(_, end)| now < *end).map(|(node, _)| *node)
    }
}

/// One node's connection to the broker.
pub(super) struct BrokerClient {
    pub(super) node: NodeId,
    pub(super) duration: Millis,
}

impl BrokerClient {
    fn request<T: Debug + Send + 'static>(
        &self,
        name: &'static str,
        apply: impl FnOnce(&mut World) -> T + 'static,
    ) -> BoxFuture<'static, Result<T, AdapterError>> {
        let node = self.node;
        let answer = world(|world| {
            let fate = if world.now < world.links[node].no_broker_until {
                RequestFate::Failed { effect: None, answer: world.random.within(1..4_000) }
            } else {
                world.fate(OutageKind::Broker, 6_000)
            };
            world.request(node, fate, move |world| {
                let answer = apply(world);
                tracing::debug!(now = world.now, node, ?fate, ?answer, "broker: {name}");
                (world.now, node, name, format!("{answer:?}")).hash(&mut world.truth.trace);
                answer
            })
        });
        Box::pin(async { answer.await.map_err(|error| AdapterError::Engine(error.into())) })
    }
}

impl Leases for BrokerClient {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        let Self { node, duration } = *self;
        let begun = self.request("begin", move |World { broker, now, .. }| {
            broker.leases.insert(lease, (node, *now + duration));
            (broker.epoch, broker.forgot_at.filter(|at| *now < at + duration), broker.has_kept_epoch)
        });
        let asked_at = world(|world| world.now);
        Box::pin(async move {
            let (epoch, forgot_at, has_kept_epoch) = begun.await?;
            world(|world| world.links[node].renewed_at = Some(asked_at));
            world(|world| match world.links[node].epoch.replace(epoch) {
                // A documented limit: a node that gets its first lease has no earlier epoch to compare with, so it
                // cannot detect that the broker has just lost its data.
                None if forgot_at.is_some() => {
                    world.truth.allows_two_owners = true;
                    world.truth.reach("a node's first epoch is new");
                }
                None => {}
                // A node also cannot detect the loss if the epoch has stayed the same, and its own lease had already
                // expired.
                Some(known) if known == epoch && has_kept_epoch && forgot_at > world.links[node].saw_loss_at => {
                    world.truth.allows_two_owners = true;
                }
                Some(known) => world.truth.reach_if(known != epoch, "a node sees a new epoch"),
            });
            Ok(epoch)
        })
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        let (node, duration, asked_at) = (self.node, self.duration, world(|world| world.now));
        let renewed = self.request("renew", move |World { broker, now, .. }| {
            broker.holder(lease, *now).map(|node| broker.leases.insert(lease, (node, *now + duration))).is_some()
        });
        Box::pin(async move {
            let is_renewed = renewed.await?;
            world(|World { links, truth, broker, now, .. }| {
                let link = &mut links[node];
                if is_renewed {
                    link.renewed_at = Some(asked_at);
                } else if link.renewed_at.is_some_and(|at| *now < at + CERTAINLY_SERVES) && !link.is_draining {
                    link.saw_loss_at = Some(*now);
                    truth.reach_if(broker.has_kept_epoch, "the broker loses a lease and keeps its epoch");
                }
            });
            Ok(is_renewed)
        })
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.request("end", move |world| {
            world.broker.leases.remove(&lease);
        })
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        let topic = topic.to_owned();
        self.request("claim", move |World { broker, now, links, truth, .. }| {
            if broker.holder(lease, *now).is_none() {
                return Claim::NoLease;
            }
            if let Some((owner, _)) = broker.owners.get(&topic).filter(|(owner, _)| *owner != lease) {
                match broker.holder(*owner, *now) {
                    Some(node) => return Claim::Held { node: links[node].name.clone() },
                    None => truth.reach_if(broker.leases.contains_key(owner), "a lease expires"),
                }
            }
            broker.generation = (broker.generation + 1).max(*now * 1_000);
            broker.owners.insert(topic, (lease, broker.generation));
            Claim::Granted { generation: broker.generation }
        })
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        let topic = topic.to_owned();
        self.request("release", move |world| {
            world.broker.owners.retain(|owned, (_, granted)| (owned, *granted) != (&topic, generation));
        })
    }
}
