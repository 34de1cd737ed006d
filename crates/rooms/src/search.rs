//! Finds a room for a join or for the call of a route, and follows it if it moves.
//!
//! A request that has missed the room has not run, so it is made again until its time is over. One that may have run is
//! never repeated.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use wingbeat_channels::{EndpointHandle, Outcome, Payload, Refusal, Topic, hooks};
use wingbeat_transport::timeout;

use crate::cluster::Cluster;
use crate::cluster::wire::SessionId;
use crate::instance::Kind;
use crate::node::Node;
use crate::refused::Refused;
use crate::request::{Answer, Call, Caller, Request};
use crate::room::Room;
use crate::runner::Runner;

/// The delay after the first miss. It doubles with each further one, up to [`MAX_DELAY`].
const FIRST_DELAY: Duration = Duration::from_millis(5);
const MAX_DELAY: Duration = Duration::from_millis(500);

/// Calls the room of `topic` from an HTTP route or a job, on whichever node it is. Loads the room if no node has it.
/// Returns the payload of its `ok` reply, or `{}` if it sends none.
///
/// The call runs at most once. If you drop the future, it may still run. A room that calls itself gets no answer.
///
/// # Errors
/// The payload of any other reply, or one of the server's reasons in `docs/guide/rooms.md`, which also says whether the
/// call has run. Choose the status of an HTTP response by [`Refusal::as_reason`]: [`Refusal::status`] does not tell
/// the reasons apart. If `topic` has no room of the type `R`, the refusal's source says so.
pub async fn call<R: Room>(
    endpoint: &EndpointHandle,
    topic: impl Into<Topic>,
    call: R::In,
) -> Result<Payload, Refusal> {
    let mut search = Search::new::<R>(endpoint, topic.into())?;
    let mut unanswered = Refused::Unavailable;
    let outcome = timeout(search.kind.options.timeout, search.call::<R>(call, &mut unanswered)).await;
    into_result(outcome.unwrap_or_else(|_| Ok(unanswered.into()))?)
}

/// The payload of an `ok` reply, or a refusal with the payload of any other.
pub(crate) fn into_result(outcome: Outcome) -> Result<Payload, Refusal> {
    let (Outcome::Reply(reply) | Outcome::Stop(_, Some(reply))) = outcome else { return Ok(Payload::empty()) };
    match hooks::into_parts(reply) {
        (status, payload) if status == "ok" => Ok(payload.unwrap_or_else(Payload::empty)),
        (_, payload) => Err(payload.map_or_else(Refusal::plain, Refusal::with)),
    }
}

/// The search for the room of one topic.
pub(crate) struct Search {
    pub(crate) node: Arc<Node>,
    pub(crate) kind: Arc<Kind>,
    pub(crate) topic: Topic,
    /// The node to ask next. `None` is this one, which asks the broker.
    owner: Option<Arc<str>>,
    delay: Duration,
}

impl Search {
    pub(crate) fn new<R: Room>(endpoint: &EndpointHandle, topic: Topic) -> Result<Self, Refusal> {
        let (node, kind) = Node::of::<R>(endpoint, &topic)?;
        let owner = node.cluster.get().and_then(|cluster| cluster.guest.owner(&topic));
        Ok(Self { node, kind, topic, owner, delay: FIRST_DELAY })
    }

    /// The session with the node to ask, if that is another one and it is not silent.
    pub(crate) fn guest(&self) -> Option<(&Cluster, SessionId)> {
        let cluster = self.node.cluster.get()?;
        Some((cluster, cluster.wire.session_with(self.owner.as_ref()?)?))
    }

    /// Prepares the next attempt. It waits unless there is another node to ask.
    pub(crate) async fn note_miss(&mut self, owner: Option<Arc<str>>) {
        // The broker names this node if an earlier lease or process of it still has the room.
        self.owner = owner.filter(|owner| **owner != *self.node.endpoint.node_name());
        if self.guest().is_none() {
            self.owner = None;
            tokio::time::sleep(self.delay).await;
            self.delay = MAX_DELAY.min(2 * self.delay);
        }
    }

    /// `unanswered` always has the reason to give if the time is over now.
    async fn call<R: Room>(&mut self, value: R::In, unanswered: &mut Refused) -> Result<Outcome, Refusal> {
        let mut call = Call::Value(Box::new(value));
        loop {
            *unanswered = Refused::NoAnswer;
            let answer = if let Some((cluster, session)) = self.guest() {
                let json = to_json::<R>(call)?;
                match cluster.guest.call((session, self.node.next_id()), &self.topic, None, &json).await {
                    Some(Answer::Miss { .. }) => Some(Answer::Miss { owner: None, call: Some(Call::Json(json)) }),
                    None if planted!(RepeatsCall) => Some(Answer::Miss { owner: None, call: Some(Call::Json(json)) }),
                    answer => answer,
                }
            } else {
                let (sender, answer) = oneshot::channel();
                let request = Request::Call(None, call, Caller::Here(sender));
                self.node.offer((&self.topic, &self.kind), request, Runner::start_on_worker);
                answer.await.ok()
            };
            match answer {
                Some(Answer::Outcome(outcome)) => return Ok(outcome),
                Some(Answer::Miss { owner, call: Some(missed) }) => {
                    (call, *unanswered) = (missed, Refused::Unavailable);
                    self.note_miss(owner).await;
                }
                _ => return Err(Refused::NoAnswer.into()),
            }
        }
    }
}

fn to_json<R: Room>(call: Call) -> Result<Payload, Refusal> {
    match call {
        Call::Json(json) => Ok(json),
        Call::Value(value) => Payload::json(&value.downcast_ref::<R::In>()).map_err(Refusal::internal),
    }
}
