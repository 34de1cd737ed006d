//! The socket and the channel, whose callbacks let the [`OrderWorld`] act inside a turn of the worker.

use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::oneshot;
use wingbeat_phoenix::{Payload, RawEvent, Topic};

use super::world::{OrderWorld, SimulatedTopic};
use crate::channel::{Channel, Context, Joined, Outcome};
use crate::hooks;
use crate::params::Params;
use crate::refusal::Refusal;
use crate::socket::{ConnectInfo, Routes, Socket};

/// The socket of the simulation. It holds the index of its client.
pub(super) struct IndexedSocket(usize);

impl Socket for IndexedSocket {
    type State = Arc<Mutex<OrderWorld>>;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<SendingChannel>("topic:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<Self::State>) -> Result<Self, Refusal> {
        Ok(Self(params.get("client").and_then(|client| client.parse().ok()).expect("each client has an index")))
    }

    fn id(&self) -> Option<String> {
        Some(self.0.to_string())
    }
}

struct SendingChannel;

impl Channel for SendingChannel {
    type Socket = IndexedSocket;
    type In = RawEvent;

    /// For the room's topic, the join waits for its snapshot. The room makes it at once, or later and perhaps on
    /// another thread.
    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let (client, (admit, admitted)) = (cx.socket().0, oneshot::channel());
        cx.state().lock().act_anywhere(cx.endpoint());
        if SimulatedTopic::of(topic) == SimulatedTopic::Room {
            {
                let world = &mut *cx.state().lock();
                let join = world.joins.get_mut(&(client, SimulatedTopic::Room)).expect("the client has noted its join");
                (join.recipient, join.waiting) = (hooks::recipient(cx), Some(admit));
                if world.random.chance(50) {
                    world.admit(client);
                }
            }
            admitted.await.map_err(|_| Refusal::reason("the schedule is over"))?;
            cx.state().lock().act_anywhere(cx.endpoint());
        }
        Ok(Self.into())
    }

    /// Broadcasts a message, and replies with that message's number. The client must get the broadcast before the
    /// reply.
    async fn handle_in(&mut self, _: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let world = &mut *cx.state().lock();
        world.act_anywhere(cx.endpoint());
        let number = world.broadcast(SimulatedTopic::of(cx.topic()), cx.endpoint());
        Outcome::ok(json!({ "after": number }))
    }
}
