//! Admits pages to the topic `orders`, and answers their requests for a snapshot. The changes need no code here.

use serde::Deserialize;
use wingbeat::prelude::*;

use crate::BoxError;
use crate::snapshots::Snapshots;

pub(crate) struct Viewer;

impl Socket for Viewer {
    type State = Snapshots;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Orders>("orders").with_rate_limit(Rate::per_second(2).with_burst(5));
    }

    /// **This admits everybody.** A real application verifies a session or a token here; see `docs/guide/login.md`.
    async fn connect(_: &Params, _: &ConnectInfo<Snapshots>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Orders;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Event {
    Load,
}

impl TryChannel for Orders {
    type Socket = Viewer;
    type In = Event;
    type Error = BoxError;

    /// Reads no snapshot: the page would miss a change that is broadcast between the read and the reply.
    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, BoxError> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, Event::Load: Event, cx: &mut Context<Self>) -> Result<Outcome, BoxError> {
        Ok(Outcome::ok(cx.state().next().await?))
    }
}
