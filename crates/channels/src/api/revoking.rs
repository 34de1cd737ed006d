//! Revokes the tokens of users, everywhere or in some topics, and removes their clients.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::Mutex;
use wingbeat_phoenix::events;

use super::failure::ApiFailure;
use super::request::{self, InvalidField, RevokeRequest};
use super::{CONFIRM_TIMEOUT, confirm_appended, confirm_removal};
use crate::access::{Removal, Revocation, RevocationKey};
use crate::cluster::BatchMessage;
use crate::handle::EndpointHandle;
use crate::history::{self, Priority, RevocationBroadcast};
use crate::pubsub::BatchAttempt;
use crate::state_file::{NotStored, POLL_INTERVAL};

/// The response of a server that may not write its state file. It is no error, because a retry would not help.
const NOT_STORED: &str = concat!(
    r#"{"stored":false,"message":"the revocation is in effect, but was not stored, so a restart would undo it: "#,
    r#"the server cannot write its state file"}"#
);

/// The error returned by [`EndpointHandle::revoke`]. The revocation may have taken effect despite the error.
#[derive(thiserror::Error)]
#[error("{0}")]
pub struct RevokeError(String);

wingbeat_base::debug_as_sentence!(RevokeError);

impl EndpointHandle {
    /// Revokes all tokens issued so far to the user `id`, and closes that user's connections on all nodes.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use wingbeat_channels::*;
    /// # async fn example() -> Result<(), RevokeError> {
    /// let endpoint = Endpoint::new(Config::new()).with_revocations(Duration::from_secs(24 * 60 * 60));
    /// let handle = endpoint.handle();
    /// // On logout, after the endpoint has started:
    /// handle.revoke("users:7").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// This method does the same as the HTTP API's `/revoke` route. To reject the revoked tokens, your `connect`
    /// callback must call [`check_revocation`](Self::check_revocation).
    ///
    /// The method waits until the broker or the state file has stored the revocation. It then waits up to one more
    /// second, so that any token you sign afterward is valid.
    ///
    /// # Errors
    /// Returns an error if `id` is invalid, or if the endpoint hasn't been started
    /// [with revocations enabled](crate::Endpoint::with_revocations). All other errors, such as an unavailable broker,
    /// are temporary, so you should retry.
    pub async fn revoke(&self, id: &str) -> Result<(), RevokeError> {
        if self.pubsub().histories().is_none_or(|histories| histories.feed().revocations_last_for().is_none()) {
            return Err(RevokeError("expected an endpoint that has started after with_revocations".into()));
        }
        // The API's parser checks the id.
        let request = request::revoke(serde_json::json!({ "id": id }).to_string().as_bytes());
        let revoked = async { revoke(self, &request?).await };
        Box::pin(revoked).await.map(drop).map_err(|failure| RevokeError(failure.message))
    }
}

/// Returns only when the broker or the state file has the revocations, and late enough that a token which the
/// caller signs afterwards is valid. All revocations of a call share one entry of the shared log, and one wait.
pub(super) async fn revoke(handle: &EndpointHandle, request: &RevokeRequest) -> Result<Bytes, ApiFailure> {
    let keys = keys_of(request);
    if request.topics.is_some() {
        check_enforcement(handle).await?;
    } else if !keys.iter().all(RevocationKey::is_storable) {
        return Err(InvalidField::new("body", "an id is reserved by the protocol").into());
    }
    let feed = handle.pubsub().histories().expect("the endpoint has the history of revocations").feed();
    let now = history::now();
    let space = feed.check_revocation_space(&keys, now);
    space.map_err(|error| ApiFailure::unavailable(error.to_string()))?;
    let revocation = Revocation::at(now.wall);
    let to_message =
        |RevocationBroadcast { topic, event, payload }| BatchMessage { topic, event: event.into(), payload };
    let mut broadcasts = revocation.to_broadcasts(&keys);
    if handle.pubsub().cluster().is_none() {
        // These logouts are for the readers of the shared log. A single node needs only the removals below.
        broadcasts.retain(|broadcast| broadcast.event != events::DISCONNECT);
    }
    let messages = broadcasts.into_iter().map(to_message).collect();
    if let Some(confirmed) = handle.pubsub().begin_batch(messages, BatchAttempt::default(), Priority::Revocation)? {
        confirm_appended(confirmed).await?;
    }
    if let Some(state_file) = handle.state_file() {
        state_file.store_revocations(&keys, revocation);
    }
    // A single node must not wait here: a caller that disconnects would leave the revoked users connected.
    if handle.pubsub().cluster().is_some() {
        wait_for_own_turn().await;
    }

    // A node removes the clients when it reads the shared log, but it may be behind. So also send a removal outside
    // that log: no later broadcast overtakes this one, and a node that misses it fetches it from the other nodes.
    let mut removed = Ok(());
    for key in &keys {
        feed.handle_confirmed_revocation(key, revocation, history::now());
        let result = handle.pubsub().remove_revoked(&Removal { id: key.user.clone(), topic: key.topic.clone() });
        // Keep the first error, but still remove the other users.
        removed = removed.and(result);
    }
    removed?;
    let stored = confirm_stored(handle).await;
    tokio::time::sleep(revocation.time_until_next_second(history::now().wall)).await;
    let body = confirm_removal(handle, &request.ids, request.topics.as_deref().unwrap_or_default()).await?;
    match stored {
        Ok(()) => Ok(body),
        Err(NotStored::NotWritable) => Ok(NOT_STORED.into()),
        Err(NotStored::Failed) => Err(ApiFailure::unavailable(
            "the revocation is in effect, but was not stored, so a restart would undo it: the disk of the state \
             file is full, slow or failing; try again"
                .into(),
        )),
    }
}

/// Waits until the state file has the revocations, and the other server of a deploy has had time to read them.
async fn confirm_stored(handle: &EndpointHandle) -> Result<(), NotStored> {
    let Some(state_file) = handle.state_file() else { return Ok(()) };
    state_file.flush(CONFIRM_TIMEOUT).await?;
    tokio::time::sleep(2 * POLL_INTERVAL).await;
    Ok(())
}

/// Checks that all nodes would keep a user out of a topic.
async fn check_enforcement(handle: &EndpointHandle) -> Result<(), ApiFailure> {
    let pubsub = handle.pubsub();
    if !pubsub.enforces_topic_revocations() {
        let why = "only the standalone server revokes tokens for one topic; refuse the user in join, and use kick";
        return Err(InvalidField::new("topic", why).into());
    }
    let Some(cluster) = pubsub.cluster() else { return Ok(()) };
    let unable = cluster.other_nodes(|node| !node.enforces_topic_revocations).await;
    let Some(node) = unable.ok_or_else(ApiFailure::unknown_nodes)?.pop() else { return Ok(()) };
    Err(ApiFailure::unavailable(format!(
        "nothing was revoked: the node {node:?} cannot revoke tokens for one topic, because it has \
         --revoke-for off or is no standalone server; replace it, or revoke without a topic"
    )))
}

fn keys_of(RevokeRequest { ids, topics }: &RevokeRequest) -> Vec<RevocationKey> {
    let Some(topics) = topics else { return ids.iter().map(|id| RevocationKey::new(id, None)).collect() };
    ids.iter().flat_map(|id| topics.iter().map(|topic| RevocationKey::new(id, Some(topic)))).collect()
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
