//! Finds the node that owns a room, for a join or for the call of a route. The search continues if the room moves.
//!
//! A request that has not reached the room (a *miss*) has not run, so it is repeated until its timeout. A request that
//! may have run is never repeated.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use wingbeat_channels::{EndpointHandle, Outcome, Payload, Refusal, Topic, hooks};
use wingbeat_transport::hooks::timeout;

use crate::call::Call;
use crate::cluster::RoomCluster;
use crate::cluster::wire::SessionId;
use crate::instance::RoomKind;
use crate::node::NodeRooms;
use crate::refused::{NOT_LOADED, ServerRefusal};
use crate::request::{CallOrigin, RoomAnswer, RoomRequest, WaitingCaller};
use crate::room::Room;
use crate::runner::Runner;
use crate::slot::WithdrawGuard;

/// The delay after the first attempt that has not reached the room. It doubles with each further one, up to
/// [`MAX_DELAY`].
const FIRST_DELAY: Duration = Duration::from_millis(5);
const MAX_DELAY: Duration = Duration::from_millis(500);

/// Calls a topic's room from an HTTP route or a background job, no matter which node the room runs on.
///
/// The room is loaded if necessary. This function returns the payload of the room's `ok` reply, which by default means
/// that the change is saved. If the room returns `Outcome::NoReply`, it returns `{}` without waiting for a save.
///
/// ```
/// # use wingbeat_channels::*;
/// # enum Count { Add { n: i32 } }
/// # async fn example<Counter: wingbeat_rooms::Room<In = Count>>(endpoint: &EndpointHandle) -> Result<(), Refusal> {
/// let reply = wingbeat_rooms::call::<Counter>(endpoint, "counter:visits", Count::Add { n: 1 }).await?;
/// let reply: serde_json::Value = reply.parse()?;
/// println!("{} visits", reply["sum"]);
/// # Ok(())
/// # }
/// ```
///
/// The call runs at most once. Dropping the future cancels the call, unless it has already started or was sent to
/// another node. A room that calls itself never gets a reply.
///
/// # Errors
/// Returns a `Refusal` with the reply's payload if the room's reply isn't `ok`. The server can also reject the call
/// itself: `docs/guide/room-reference.md` lists its reasons, and says for each whether the call has run. If `topic` has
/// no room of type `R`, the error's source says so.
///
/// To choose the status of an HTTP response, use [`Refusal::as_reason`]. [`Refusal::status`] does not distinguish the
/// reasons.
pub async fn call<R: Room>(
    endpoint: &EndpointHandle,
    topic: impl Into<Topic>,
    call: R::In,
) -> Result<Payload, Refusal> {
    into_result(call_from::<R>(CallOrigin::Route, endpoint, topic.into(), call).await?)
}

/// Like [`call`], but returns `None` instead of loading a room that isn't in memory. The call doesn't keep the room in
/// memory either. Use it to tell a room about a change that its next load would read anyway.
///
/// In a cluster, each call for a room that is not loaded costs two requests to the broker: to acquire the room, and to
/// release it.
///
/// # Errors
/// Returns the same errors as [`call`].
pub async fn call_if_loaded<R: Room>(
    endpoint: &EndpointHandle,
    topic: impl Into<Topic>,
    call: R::In,
) -> Result<Option<Payload>, Refusal> {
    match call_from::<R>(CallOrigin::RouteIfLoaded, endpoint, topic.into(), call).await? {
        Outcome::Reply(reply) if hooks::has_reason(&reply, NOT_LOADED) => Ok(None),
        outcome => into_result(outcome).map(Some),
    }
}

async fn call_from<R: Room>(
    origin: CallOrigin,
    endpoint: &EndpointHandle,
    topic: Topic,
    call: R::In,
) -> Result<Outcome, Refusal> {
    let mut search = Search::new::<R>(endpoint, topic)?;
    // The refusal to report at a timeout. `Search::call` updates it, depending on whether the call may have run.
    let mut unanswered = ServerRefusal::Unavailable;
    let outcome = timeout(search.kind.options.timeout, search.call::<R>(origin, call, &mut unanswered)).await;
    outcome.unwrap_or_else(|_| Ok(unanswered.into()))
}

/// The payload of an `ok` reply, or a refusal with the payload of any other.
pub(crate) fn into_result(outcome: Outcome) -> Result<Payload, Refusal> {
    let (Outcome::Reply(reply) | Outcome::Stop(_, Some(reply))) = outcome else { return Ok(Payload::empty()) };
    match hooks::into_parts(reply) {
        (status, payload) if status == "ok" => Ok(payload.unwrap_or_else(Payload::empty)),
        (_, payload) => Err(payload.map_or_else(Refusal::plain, Refusal::with)),
    }
}

/// Finds the node that owns the room of one topic, over the repeated attempts of one join or call.
pub(crate) struct Search {
    pub(crate) node: Arc<NodeRooms>,
    pub(crate) kind: Arc<RoomKind>,
    pub(crate) topic: Topic,
    /// The node to ask next. `None` stands for this node, which asks the broker if it does not have the room.
    owner: Option<Arc<str>>,
    /// The name of an owner that does not answer. It is set while this search asks the broker about that owner, on
    /// behalf of all searches that wait for it.
    asking_about: Option<Arc<str>>,
    delay: Duration,
}

impl Search {
    pub(crate) fn new<R: Room>(endpoint: &EndpointHandle, topic: Topic) -> Result<Self, Refusal> {
        let (node, kind) = NodeRooms::of::<R>(endpoint, &topic)?;
        let owner = node.cluster.get().and_then(|cluster| cluster.guest.owner(&topic));
        Ok(Self { node, kind, topic, owner, asking_about: None, delay: FIRST_DELAY })
    }

    /// The session with the node that is believed to own the room. `None` if that is this node, or a node that does not
    /// answer.
    pub(crate) fn guest(&self) -> Option<(&RoomCluster, SessionId)> {
        let cluster = self.node.cluster.get()?;
        Some((cluster, cluster.wire.session_with(self.owner.as_ref()?)?))
    }

    /// Prepares the next attempt after one has not reached the room. Waits first, unless `owner` is another node that
    /// answers.
    pub(crate) async fn note_miss(&mut self, owner: Option<Arc<str>>) {
        // The broker names this node as the owner if the room still belongs to an earlier lease of this node, or to an
        // earlier process with the same name.
        self.owner = owner.filter(|owner| **owner != *self.node.endpoint.node_name());
        if self.guest().is_some() {
            // The named owner answers, so the next attempt goes there at once.
            self.release_other_searches();
            return;
        }

        // No owner is named, or it does not answer. The next attempt goes to this node, which asks the broker again.
        let silent_owner = self.owner.take();
        if self.asking_about == silent_owner {
            // The broker's answer has not changed, so the other searches keep waiting.
            self.asking_about = None;
        } else {
            self.release_other_searches();
        }

        if let Some(silent_owner) = silent_owner
            && let Some(cluster) = self.node.cluster.get()
        {
            // Wait until this search may ask the broker about that owner.
            cluster.absent.wait(&silent_owner).await;
            self.asking_about = Some(silent_owner);
        } else {
            tokio::time::sleep(self.delay).await;
            self.delay = MAX_DELAY.min(2 * self.delay);
        }
    }

    /// Stops asking about a silent owner, and lets the other searches continue that wait for it.
    fn release_other_searches(&mut self) {
        if let Some(silent_owner) = self.asking_about.take()
            && let Some(cluster) = self.node.cluster.get()
        {
            cluster.absent.forget(&silent_owner);
        }
    }

    /// Repeats the call until it reaches the room. Keeps `unanswered` set to the refusal that the caller must report if
    /// its timeout cancels this future.
    async fn call<R: Room>(
        &mut self,
        origin: CallOrigin,
        value: R::In,
        unanswered: &mut ServerRefusal,
    ) -> Result<Outcome, Refusal> {
        let mut call = self.kind.call::<R>(value).map_err(Refusal::internal)?;
        loop {
            *unanswered = ServerRefusal::NoAnswer;
            let answer = if let Some((cluster, session)) = self.guest() {
                let sent = call.into_serialized::<R::In>().map_err(Refusal::internal)?;
                match cluster.guest.call(session, self.node.next_id(), &self.topic, origin, &sent).await {
                    Some(RoomAnswer::Miss { .. }) => {
                        Some(RoomAnswer::Miss { owner: None, call: Some(Call::Serialized(sent)) })
                    }
                    answer => answer,
                }
            } else {
                let (sender, answer) = oneshot::channel();
                let request = RoomRequest::Call(origin, call, WaitingCaller::Here(sender));
                let (offered, slot) = self.node.offer(&self.topic, &self.kind, request, Runner::start_on_worker);
                // Takes the call out of the room's queue if this future is dropped.
                let _pending = WithdrawGuard::new(&slot, offered);
                answer.await.ok()
            };
            match answer {
                Some(RoomAnswer::Outcome(outcome)) => return Ok(outcome),
                Some(RoomAnswer::Miss { owner, call: Some(missed) }) => {
                    call = missed;
                    *unanswered = ServerRefusal::Unavailable;
                    self.note_miss(owner).await;
                }
                _ => return Err(ServerRefusal::NoAnswer.into()),
            }
        }
    }
}

/// Lets the other searches that wait for the same silent owner continue. If a search ends right after it has asked the
/// broker, that owner's lease has usually ended.
impl Drop for Search {
    fn drop(&mut self) {
        self.release_other_searches();
    }
}
