//! One node: a whole endpoint on its own runtime, whose clock is paused.
//!
//! A node runs only when the script lets it: when input has arrived for it, and otherwise at a fixed interval. Tokio
//! does not report when its next timer is due, so timers are late by up to that interval, as on a busy machine.

use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, advance, sleep};
use wingbeat_channels::hooks::shard_presence;
use wingbeat_channels::pubsub::{Inbound, InboundError};
use wingbeat_channels::testing::{TestEndpoint, TestSocket};
use wingbeat_channels::{Config, DrainOptions, Drainer, Endpoint, MountOptions};
use wingbeat_transport::{Drain, SendError};

use super::application::{Board, BoardSocket, Edit, PaddedBody};
use super::network::FaultyAdapter;
use super::truth::{SocketNumber, TOPICS};
use super::world::{Millis, NodeConnectivity, NodeId, NodeInput, World, world};
use crate::{RoomOptions, WithRoom};

/// The settings of all nodes of a schedule.
#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) config: Config,
    pub(super) options: RoomOptions,
    pub(super) has_adapter: bool,
    /// The longest time between two runs of a node that is not paused.
    pub(super) interval: Millis,
}

/// Dropping a node kills it.
pub(super) struct BoardNode {
    pub(super) id: NodeId,
    pub(super) paused_until: Millis,
    pub(super) next_run_at: Millis,
    interval: Millis,
    /// The simulation's time at the node's start, and the time of the node's own clock at that moment.
    started: (Millis, Instant),
    /// How many milliseconds the node's clock advances in one second of the simulation's time.
    millis_per_second: u64,
    inbound: Option<Inbound>,
    drain: Option<Pin<Box<dyn Future<Output = ()>>>>,
    endpoint: TestEndpoint,
    runtime: Runtime,
}

impl BoardNode {
    pub(super) fn start(name: String, setup: &Setup) -> Self {
        let (id, now, millis_per_second) = world(|world| {
            world.links.push(NodeConnectivity { name: name.clone(), ..NodeConnectivity::default() });
            (world.links.len() - 1, world.now, [980, 1000, 1020, world.random.within(980..1021)][world.random.index(4)])
        });
        tracing::debug!(now, id, name, millis_per_second, "a node starts");
        // These settings make the order of tasks repeatable. By default, it depends on how many tasks have run, and the
        // tasks of presence have random timers.
        let mut builder = Builder::new_current_thread();
        builder.global_queue_interval(1).event_interval(u32::MAX);
        let runtime = builder.enable_all().start_paused(true).build().expect("a runtime");
        let entered = runtime.enter();
        // The drain closes all connections in one batch. The time between two batches would be random, and the seed
        // does not determine it.
        let drainer = Drainer::new(DrainOptions::default().with_batches(usize::MAX, Duration::ZERO));
        let endpoint = shard_presence(Endpoint::new(setup.config.clone()), 1).with_state(id);
        let mut endpoint = endpoint.socket_with::<BoardSocket>("/socket", MountOptions::new().with_drainer(drainer));
        if setup.has_adapter {
            endpoint = endpoint.with_adapter(FaultyAdapter { node: id, name });
        }
        let endpoint = TestEndpoint::start(endpoint.with_room::<Board>("board:*", setup.options.clone()));
        let (started, inbound) = ((now, Instant::now()), world(|world| world.links[id].inbound.take()));
        drop(entered);
        let (paused_until, next_run_at, interval) = (0, now, setup.interval);
        Self {
            id,
            paused_until,
            next_run_at,
            interval,
            started,
            millis_per_second,
            inbound,
            drain: None,
            endpoint,
            runtime,
        }
    }

    pub(super) fn is_draining(&self) -> bool {
        self.drain.is_some()
    }

    /// Whether the node must run now.
    pub(super) fn is_due(&self, world: &World) -> bool {
        self.paused_until <= world.now && (self.next_run_at <= world.now || world.links[self.id].is_woken)
    }

    /// Advances the node's clock, delivers its input, and runs the node until no task has work. Returns whether its
    /// drain has finished.
    pub(super) fn run_once(&mut self) -> bool {
        let (now, inputs, timers_are_first) = world(|world| {
            (self.next_run_at, world.links[self.id].is_woken) = (world.now + self.interval, false);
            (world.now, std::mem::take(&mut world.links[self.id].inbox), world.random.chance(50))
        });
        let _span = tracing::debug_span!("", now, node = self.id).entered();
        let (lag, mut inputs, mut is_drained) = (self.lag(now), inputs.into_iter(), false);
        let is_draining = self.is_draining();
        let mut hand_over = || {
            inputs.by_ref().for_each(|input| match (input, &self.inbound) {
                (NodeInput::Envelope(envelope), Some(inbound)) => match inbound.deliver(&envelope) {
                    // The workers end shortly before the drain does.
                    Err(InboundError::Workers(SendError::Closed)) if is_draining => {}
                    delivered => delivered.expect("a valid envelope"),
                },
                (NodeInput::Envelope(_), None) => unreachable!("only a node with an adapter gets envelopes"),
                (NodeInput::Answer(answer), _) => answer(),
            });
        };
        if !timers_are_first {
            hand_over();
        }
        self.runtime.block_on(async {
            advance(lag).await;
            hand_over();
            // This sleep ends when the node is idle, because a paused clock advances by itself only when no task has
            // work.
            let mut idle = std::pin::pin!(sleep(Duration::from_millis(1)));
            let until_idle = poll_fn(|cx| {
                is_drained = is_drained || self.drain.as_mut().is_some_and(|drain| drain.as_mut().poll(cx).is_ready());
                idle.as_mut().poll(cx)
            });
            self.endpoint.run(until_idle).await;
        });
        is_drained
    }

    /// How far the node's clock is behind the time that it should have.
    fn lag(&self, now: Millis) -> Duration {
        let _entered = self.runtime.enter();
        let elapsed = Duration::from_millis((now - self.started.0) * self.millis_per_second / 1000);
        (self.started.1 + elapsed).saturating_duration_since(Instant::now())
    }

    /// Connects a client to the node, which must be neither paused nor draining.
    pub(super) fn connect(&mut self, now: Millis) -> TestSocket {
        let _span = tracing::debug_span!("", now, node = self.id).entered();
        let lag = self.lag(now);
        self.runtime.block_on(async {
            advance(lag).await;
            self.endpoint.connecting::<BoardSocket>().heartbeats().await.expect("the node admits all")
        })
    }

    /// Calls a room as an HTTP route does.
    pub(super) fn call(&mut self, topic: usize) {
        let (node, endpoint) = (self.id, self.endpoint.handle().clone());
        let (call, body) = world(|world| {
            let call = world.truth.new_call();
            (call, PaddedBody::new(Some(call), world))
        });
        self.next_run_at = 0;
        self.runtime.spawn(async move {
            let answer = crate::call::<Board>(&endpoint, TOPICS[topic], Edit::Add(body)).await;
            tracing::debug!(call, refusal = ?answer.as_ref().err(), "a route has its answer");
            match answer {
                Ok(reply) => {
                    assert!(reply.parse().is_ok_and(|body: PaddedBody| body.call == Some(call) && body.is_whole()));
                    world(|World { truth, .. }| {
                        truth.check_confirmed(call);
                        let is_remote = truth.calls[call].ran_in.is_some_and(|room| truth.rooms[room].node != node);
                        truth.reach_if(is_remote, "a route gets an answer from another node");
                    });
                }
                Err(refusal) => {
                    world(|world| world.truth.check_refused(call, &refusal.as_reason().unwrap_or_default()));
                }
            }
        });
    }

    /// Kicks the client with this socket from `topic`, or logs it out if that is `None`.
    pub(super) fn remove_client(&mut self, socket: SocketNumber, topic: Option<&'static str>) {
        let endpoint = self.endpoint.handle().clone();
        self.next_run_at = 0;
        self.runtime.spawn(async move {
            // The network may refuse the envelope, as it may lose it.
            let _ = match topic {
                Some(topic) => endpoint.kick(&socket.to_string(), topic),
                None => endpoint.disconnect(&socket.to_string()),
            };
        });
    }

    pub(super) fn begin_drain(&mut self) {
        world(|world| world.links[self.id].is_draining = true);
        let endpoint = self.endpoint.clone();
        self.drain.get_or_insert_with(|| Box::pin(async move { endpoint.drain(Drain::default()).await }));
        self.next_run_at = 0;
    }
}

impl Drop for BoardNode {
    fn drop(&mut self) {
        world(|world| world.links[self.id].is_dead = true);
    }
}
