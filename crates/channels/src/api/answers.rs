//! Reports the state of the streamed answers in some topics. It comes from this node's own histories, so workers can
//! poll it often.

use serde::Serialize;

use super::failure::ApiFailure;
use crate::history::{AnswerReport, now};
use crate::pubsub::PubSub;

#[derive(Serialize)]
struct AnswerList {
    answers: Vec<Option<AnswerReport>>,
}

/// Returns the states as JSON, in the order of `topics`.
pub(super) fn list(pubsub: &PubSub, topics: &[String]) -> Result<String, ApiFailure> {
    let histories = pubsub.histories();
    if histories.and_then(|histories| histories.driver()).is_some_and(|driver| !driver.is_ready()) {
        return Err(ApiFailure::unread_histories());
    }
    let now = now().instant;
    let answers = topics.iter().map(|topic| histories?.feed().answer_report(topic, now)).collect();
    Ok(serde_json::to_string(&AnswerList { answers }).expect("only strings"))
}
