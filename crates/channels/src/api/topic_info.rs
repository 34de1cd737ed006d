//! Describes one topic: its members on all nodes, and its history.

use serde::Serialize;
use wingbeat_phoenix::Topic;

use super::failure::ApiFailure;
use crate::cluster::MemberCount;
use crate::history::{KeptMessages, now};
use crate::pubsub::PubSub;

#[derive(Serialize)]
struct TopicInfo {
    members: usize,
    history: Option<KeptMessages>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unanswered: Vec<String>,
}

/// Returns the description as JSON.
pub(super) async fn describe(pubsub: &PubSub, topic: &Topic) -> Result<String, ApiFailure> {
    let MemberCount { members, unanswered } =
        pubsub.members_everywhere(topic).await.ok_or_else(ApiFailure::unknown_nodes)?;
    let histories = pubsub.histories();
    let is_reading = histories.and_then(|histories| histories.driver()).is_some_and(|driver| !driver.is_ready());
    let history = histories.and_then(|histories| histories.feed().describe(topic, now().instant));
    if is_reading && history.is_some() {
        return Err(ApiFailure::unread_histories());
    }
    Ok(serde_json::to_string(&TopicInfo { members, history, unanswered }).expect("strings and numbers"))
}
