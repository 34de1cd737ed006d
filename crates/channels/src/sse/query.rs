//! The query of a request for server-sent events: its topics, and where to begin in the history of each.

use http::HeaderValue;
use serde_json::json;
use wingbeat_phoenix::events;
use wingbeat_phoenix::hooks::shorten;
use wingbeat_transport::mount::Request;

use super::event_id::EventId;
use crate::params::{Params, ParamsError};

/// The most topics of one stream. An event's id has a position for each of them.
const MAX_TOPICS: usize = 16;

pub(super) struct SseQuery {
    /// The requested topics, without duplicates.
    pub(super) topics: Vec<Box<str>>,
    pub(super) id: EventId,
    /// How many recent messages of each topic a new client wants.
    last: usize,
}

/// The client has made a mistake in its query.
#[derive(Debug, thiserror::Error)]
pub(super) enum SseQueryError {
    #[error(transparent)]
    Params(#[from] ParamsError),
    #[error("expected 1 to {MAX_TOPICS} topics, as in ?topic=orders:7&topic=news, got {0}")]
    Topics(usize),
    #[error("last: expected a number of messages, got {0:?}")]
    Last(String),
}

impl SseQuery {
    /// Reads the query of `request`. Also returns the parameters for `connect`.
    pub(super) fn of(request: &Request) -> Result<(Params, Self), SseQueryError> {
        let params = Params::of(request)?;
        let mut topics: Vec<Box<str>> = Vec::new();
        for topic in Params::repeated(request.head.uri.query().unwrap_or_default(), "topic") {
            let topic = topic?.into();
            if !topics.contains(&topic) {
                topics.push(topic);
            }
        }
        if !(1..=MAX_TOPICS).contains(&topics.len()) {
            return Err(SseQueryError::Topics(topics.len()));
        }
        let last = params.get("last").unwrap_or("0");
        let last = last.parse().map_err(|_| SseQueryError::Last(shorten(last).into()))?;
        // The header field `Last-Event-ID` has priority. A browser reconnects with the same URL, so the parameter
        // `last_event_id` is then outdated. npm `event-source-polyfill` adds `lastEventId` in place of the header.
        let header = request.head.headers.get("last-event-id").map(HeaderValue::as_bytes).filter(|id| !id.is_empty());
        let param = params.get("lastEventId").filter(|id| !id.is_empty()).or(params.get("last_event_id"));
        let id = EventId::read(header.or(param.map(str::as_bytes)).unwrap_or_default(), &topics);
        Ok((params, Self { topics, id, last }))
    }

    /// Builds the `phx_join` message for each topic, with its request for the history. The `join_ref` is the index of
    /// the topic.
    pub(super) fn joins(&self) -> Vec<String> {
        let join = |(index, topic): (usize, _)| {
            let mut history = json!({ "last": self.last });
            if let Some(at) = self.id.position(index) {
                history["at"] = at.into();
            }
            json!([index.to_string(), events::JOIN, topic, events::JOIN, { events::HISTORY: history }]).to_string()
        };
        self.topics.iter().enumerate().map(join).collect()
    }
}
