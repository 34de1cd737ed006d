//! Revokes the tokens of users, everywhere, in one session or in some topics, and removes their clients.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use serde_json::json;
use tokio::sync::Mutex;
use wingbeat_base::wall_time;

use super::failure::ApiFailure;
use super::request::{self, InvalidField, RevokeRequest};
use super::{CONFIRM_TIMEOUT, confirm_appended, confirm_removal};
use crate::access::{LateRemoval, Revocation, RevocationKey, SessionId};
use crate::cluster::BatchMessage;
use crate::handle::EndpointHandle;
use crate::history::{self, Priority, RevocationBroadcast, RevocationSource};
use crate::pubsub::BatchAttempt;
use crate::state_file::{NotStored, POLL_INTERVAL};

/// A session's revocation also covers its tokens of this much later. A session in a signed cookie lasts until the
/// response to the logout reaches the browser, so another tab can still fetch a token.
const SESSION_ENDS_WITHIN: Duration = Duration::from_secs(60);

const NOT_STORED: &str = "the revocation is in effect, but was not stored, so a restart would undo it";
const NOT_WRITABLE: &str = "the server cannot write its state file";
const NO_LOCKS: &str = "the file system of the state file has no working locks, as on some network shares";

/// The error returned by [`EndpointHandle::revoke`] and [`EndpointHandle::revoke_session`].
///
/// The revocation may have taken effect despite the error.
#[derive(thiserror::Error)]
#[error("{0}")]
pub struct RevokeError(String);

wingbeat_base::debug_as_sentence!(RevokeError);

impl EndpointHandle {
    /// Logs the user `id` out everywhere: revokes all tokens issued to that user so far, and closes their connections on
    /// all nodes.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use wingbeat_channels::*;
    /// # async fn example() -> Result<(), RevokeError> {
    /// let endpoint = Endpoint::new(Config::new()).with_revocations(Duration::from_secs(24 * 60 * 60));
    /// let handle = endpoint.handle();
    /// // After a password change, once the endpoint has started:
    /// handle.revoke("users:7").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// This method does the same as the HTTP API's `/revoke` route. For an ordinary logout, use
    /// [`revoke_session`](Self::revoke_session). To reject the revoked tokens, your `connect` callback must call
    /// [`login`](crate::ConnectInfo::login) or [`check_revocation`](Self::check_revocation).
    ///
    /// The method waits until the broker or the state file has stored the revocation. It then waits up to one more
    /// second, so that any token you sign afterward is valid.
    ///
    /// # Errors
    /// Returns an error if `id` is invalid, if the endpoint hasn't been started
    /// [with revocations enabled](crate::Endpoint::with_revocations), or if the server isn't allowed to write its state
    /// file. All other errors, such as an unavailable broker, are temporary, so you should retry.
    pub async fn revoke(&self, id: &str) -> Result<(), RevokeError> {
        Box::pin(self.revoke_by(json!({ "id": id }))).await
    }

    /// Logs the user `id` out of one session, and closes that session's connections on all nodes. The user's other
    /// sessions stay connected.
    ///
    /// This revokes the session's tokens, including those that are issued up to a minute after the call, so each login
    /// needs a new random `session`. It also revokes the user's earlier tokens that have no session.
    ///
    /// # Errors
    /// Returns the same errors as [`revoke`](Self::revoke). Also returns an error, and revokes nothing, while a node
    /// is running that can't enforce the revocation.
    pub async fn revoke_session(&self, id: &str, session: &str) -> Result<(), RevokeError> {
        Box::pin(self.revoke_by(json!({ "id": id, "session": session }))).await
    }

    /// `body` is that of an API call, so that the API's parser checks the names.
    async fn revoke_by(&self, body: serde_json::Value) -> Result<(), RevokeError> {
        if !self.pubsub().has_started() || !self.pubsub().access().has_revocations() {
            return Err(RevokeError("expected an endpoint that has started after with_revocations".into()));
        }
        let revoked = async { carry_out(self, &request::revoke(body.to_string().as_bytes())?).await };
        match revoked.await {
            Ok(None) => Ok(()),
            Ok(Some(cause)) => Err(RevokeError(format!("{NOT_STORED}: {cause}"))),
            Err(failure) => Err(RevokeError(failure.message)),
        }
    }
}

/// Answers an API call. A state file that the server may not write causes no error status, because a retry would not
/// help.
pub(super) async fn revoke(handle: &EndpointHandle, request: &RevokeRequest) -> Result<Bytes, ApiFailure> {
    let Some(cause) = carry_out(handle, request).await? else { return Ok("{}".into()) };
    Ok(format!(r#"{{"stored":false,"message":"{NOT_STORED}: {cause}"}}"#).into())
}

/// Returns only when the broker or the state file has the revocations, and late enough that a token which the
/// caller signs afterward is valid. Returns the cause if the server cannot write its state file at all.
async fn carry_out(handle: &EndpointHandle, request: &RevokeRequest) -> Result<Option<&'static str>, ApiFailure> {
    check_enforcement(handle, request).await?;
    let called_at = wall_time();
    let revocations = revocations_of(request, called_at);
    let keys = || revocations.iter().map(|(key, _)| key);
    if !keys().all(RevocationKey::is_storable) {
        return Err(InvalidField::new("body", "an id is reserved by the protocol").into());
    }
    let access = handle.pubsub().access();
    let space = access.revocations().expect("the endpoint has revocations").reserve(keys(), called_at);
    space.map_err(|error| ApiFailure::unavailable(error.to_string()))?;

    if handle.pubsub().cluster().is_some() {
        add_to_log(handle, &revocations).await?;
    } else {
        // A single node must not wait here: a caller that disconnects would leave the revoked users connected.
        add_to_node(handle, &revocations);
    }

    // A node removes the clients when it reads the shared log, but it may be behind. So also send a removal outside
    // that log: no later broadcast overtakes this one, and a node that misses it fetches it from the other nodes.
    let mut removed = Ok(());
    for key in keys() {
        // Keep the first error, but still remove the other users.
        removed = removed.and(handle.pubsub().remove_revoked(&key.to_removal()));
    }
    removed?;

    let stored = confirm_stored(handle).await;
    tokio::time::sleep(Revocation::at(called_at).time_until_next_second(wall_time())).await;
    confirm_removal(handle, &request.ids, request.topics.as_deref().unwrap_or_default()).await?;
    match stored {
        Ok(()) => Ok(None),
        Err(NotStored::NotWritable) => Ok(Some(NOT_WRITABLE)),
        Err(NotStored::NoLocks) => Ok(Some(NO_LOCKS)),
        Err(NotStored::Failed) => Err(ApiFailure::unavailable(format!(
            "{NOT_STORED}: the disk of the state file is full, slow or failing; try again"
        ))),
    }
}

/// All revocations of a call share one entry of the shared log.
async fn add_to_log(handle: &EndpointHandle, revocations: &[(RevocationKey, Revocation)]) -> Result<(), ApiFailure> {
    let to_message =
        |RevocationBroadcast { topic, event, payload }| BatchMessage { topic, event: event.into(), payload };
    let messages = revocations.iter().flat_map(|(key, revocation)| revocation.to_broadcasts(key)).map(to_message);
    let pubsub = handle.pubsub();
    if let Some(confirmed) = pubsub.begin_batch(messages.collect(), BatchAttempt::default(), Priority::Revocation)? {
        confirm_appended(confirmed).await?;
    }
    wait_for_own_turn().await;
    let feed = pubsub.histories().expect("a node with revocations reads the shared log").feed();
    for (key, revocation) in revocations {
        feed.add_revocation(key, *revocation, RevocationSource::Confirmation, history::now());
    }
    Ok(())
}

fn add_to_node(handle: &EndpointHandle, revocations: &[(RevocationKey, Revocation)]) {
    let now = wall_time();
    if let Some(mut known) = handle.pubsub().access().revocations() {
        for (key, revocation) in revocations {
            known.add(key, *revocation, LateRemoval::Never, now);
        }
    }
    if let Some(state_file) = handle.state_file() {
        state_file.store_revocations(revocations);
    }
}

/// Waits until the state file has the revocations, and the other server of a deploy has had time to read them.
async fn confirm_stored(handle: &EndpointHandle) -> Result<(), NotStored> {
    let Some(state_file) = handle.state_file() else { return Ok(()) };
    state_file.flush_now(CONFIRM_TIMEOUT).await?;
    tokio::time::sleep(2 * POLL_INTERVAL).await;
    Ok(())
}

/// Checks that all nodes would keep a user out of a topic or a session.
async fn check_enforcement(handle: &EndpointHandle, request: &RevokeRequest) -> Result<(), ApiFailure> {
    let pubsub = handle.pubsub();
    let has_topics = request.topics.is_some();
    if has_topics && !pubsub.enforces_topic_revocations() {
        let why = "only the standalone server revokes tokens for one topic; refuse the user in join, and use kick";
        return Err(InvalidField::new("topic", why).into());
    }
    let Some(cluster) = pubsub.cluster() else { return Ok(()) };
    let (unable, why) = if has_topics {
        let why = "cannot revoke tokens for one topic, because it has --revoke-for off or is no standalone server; \
                   replace it, or revoke without a topic";
        (cluster.other_nodes(|node| !node.enforces_topic_revocations).await, why)
    } else if request.session.is_some() {
        let why = "cannot revoke one session, because it has no revocations or runs an earlier release; replace it, \
                   or revoke without a session";
        (cluster.other_nodes(|node| !node.enforces_session_revocations).await, why)
    } else {
        return Ok(());
    };
    let Some(node) = unable.ok_or_else(ApiFailure::unknown_nodes)?.pop() else { return Ok(()) };
    Err(ApiFailure::unavailable(format!("nothing was revoked: the node {node:?} {why}")))
}

fn revocations_of(request: &RevokeRequest, now: SystemTime) -> Vec<(RevocationKey, Revocation)> {
    let revocation = Revocation::at(now);
    let mut revocations = Vec::new();
    for id in &request.ids {
        if let Some(session) = &request.session {
            let key = RevocationKey::of_session(id, SessionId::of(Some(session)));
            revocations.push((key, Revocation::at(now + SESSION_ENDS_WITHIN)));
            // A token without a session may belong to this one.
            revocations.push((RevocationKey::of_session(id, SessionId::NONE), revocation));
        } else if let Some(topics) = &request.topics {
            revocations.extend(topics.iter().map(|topic| (RevocationKey::new(id, Some(topic)), revocation)));
        } else {
            revocations.push((RevocationKey::new(id, None), revocation));
        }
    }
    revocations
}

/// Lets the worker serve its clients before each of its calls goes on. The broker confirms many calls together, and
/// each may then take milliseconds.
async fn wait_for_own_turn() {
    thread_local! {
        static CALLS: Arc<Mutex<()>> = Arc::default();
    }
    let _first_in_line = CALLS.with(Arc::clone).lock_owned().await;
    tokio::task::yield_now().await;
}
