//! `log:*`: topics with history, which the recorded Phoenix app does not have. The reply to `say` confirms that the
//! message cannot be lost.

use std::marker::PhantomData;

use serde_json::json;
use wingbeat_channels::{Channel, Context, Joined, Outcome, Payload, RawEvent, Refusal, Topic};

use super::sockets::AppSocket;

/// The channel of one client in a topic `log:*`.
pub(super) struct Log<S>(PhantomData<S>);

impl<S: AppSocket> Channel for Log<S> {
    type Socket = S;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self(PhantomData).into())
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        if event == "shout" {
            cx.broadcast("shout", payload);
            return Outcome::NoReply;
        }
        if event == "shout_value" {
            cx.broadcast("shout", &payload.parse::<serde_json::Value>().unwrap_or_default()["value"]);
            return Outcome::NoReply;
        }
        match cx.broadcast_confirmed("said", payload).await {
            Ok(()) => Outcome::ok(json!({})),
            Err(error) => Outcome::error(json!({ "reason": error.to_string() })),
        }
    }
}
