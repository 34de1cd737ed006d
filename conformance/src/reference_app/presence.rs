//! `presence:*`: channels with presence, in which each user has a status.

use std::marker::PhantomData;

use serde::Deserialize;
use serde_json::{Value, json};
use wingbeat_channels::{Channel, Context, Info, Joined, Outcome, Payload, Reason, Refusal, Reply, Topic};

use super::clause::{Clause, no_clause};
use super::sockets::AppSocket;

/// One client in one topic with presence.
pub(super) struct PresenceChannel<S> {
    user: String,
    of: PhantomData<S>,
}

/// The channel sends this message to itself, to track its user after the reply to the join.
struct AfterJoin;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(super) enum Said {
    Status { status: Value },
    Untrack {},
    List {},
}

#[derive(Deserialize)]
struct JoinPayload {
    user: Option<String>,
}

impl<S: AppSocket> Channel for PresenceChannel<S> {
    type Socket = S;
    type In = Clause<Said>;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let user =
            payload.parse::<JoinPayload>().ok().and_then(|payload| payload.user).unwrap_or_else(|| "anon".to_owned());
        cx.handle().info(AfterJoin).map_err(Refusal::reason)?;
        Ok(Self { user, of: PhantomData }.into())
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        if info.is::<AfterJoin>() {
            if let Err(error) = cx.track(&self.user, json!({ "status": "online" })) {
                return Outcome::stop(Reason::Other(error.to_string().into()));
            }
            cx.push_presences().await;
        }
        Outcome::NoReply
    }

    async fn handle_in(&mut self, Clause(event): Clause<Said>, cx: &mut Context<Self>) -> Outcome {
        let Some(event) = event else { return no_clause() };
        match event {
            Said::Status { status } => match cx.update(&self.user, json!({ "status": status })) {
                Ok(_) => Reply::status("ok").into(),
                Err(error) => Outcome::error(json!({ "reason": error.to_string() })),
            },
            Said::Untrack {} => {
                cx.untrack(&self.user);
                Reply::status("ok").into()
            }
            Said::List {} => Outcome::ok(cx.presences().await),
        }
    }
}
