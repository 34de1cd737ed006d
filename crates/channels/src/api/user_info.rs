//! Describes one user: the connections on all nodes.

use wingbeat_phoenix::Topic;

use super::failure::ApiFailure;
use crate::pubsub::PubSub;

/// Returns the description as JSON.
pub(super) async fn describe(pubsub: &PubSub, id: &Topic) -> Result<String, ApiFailure> {
    let user = pubsub.connections_everywhere(id).await.ok_or_else(ApiFailure::unknown_nodes)?;
    Ok(serde_json::to_string(&user).expect("strings and numbers"))
}
