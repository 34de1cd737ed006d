//! Lists the presences of a topic, or the users who are online, in pages that are ordered by key.

use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use wingbeat_phoenix::Topic;
use wingbeat_phoenix::hooks::shorten;
use wingbeat_transport::hooks::timeout;

use super::failure::ApiFailure;
use super::query::ApiQuery;
use super::request::{InvalidField, check_name};
use crate::handle::EndpointHandle;
use crate::presence::{Listed, PresenceCount, Presences};

/// The largest number of presence keys or users that one page may have.
const MAX_KEYS: usize = 1_000;

/// The size limit of a page, in bytes of JSON. Once its entries have this size, further keys are left for the next
/// page.
const MAX_BYTES: usize = 1 << 20;

/// How long the thread of the online reports may take to answer. It can be waiting for the broker.
const ONLINE_TIMEOUT: Duration = Duration::from_secs(5);

/// The page that a caller asks for.
pub(super) struct PageRequest {
    /// The topic of a list of presences; `None` for the users who are online.
    topic: Option<Topic>,
    after: Option<String>,
    limit: usize,
}

#[derive(Serialize)]
struct Page {
    /// The number of presences in the whole topic, not only on this page.
    count: PresenceCount,
    presences: Presences,
    /// The value of the query parameter `after` with which the caller gets the next page; `None` on the last page.
    next: Option<String>,
}

impl PageRequest {
    /// Reads `after=..&limit=..`, and `topic=..` if the list `has_topic`.
    pub(super) fn parse(query: &str, has_topic: bool) -> Result<Self, InvalidField> {
        let query = ApiQuery::parse(query)?;
        let topic = if has_topic { Some(query.topic(check_name)?) } else { None };
        let limit = match query.text("limit")? {
            Some(text) => parse_limit(text)?,
            None => MAX_KEYS,
        };
        Ok(Self { topic, after: query.text("after")?.map(str::to_owned), limit })
    }

    /// Returns the page as JSON.
    pub(super) async fn list(self, handle: &EndpointHandle) -> Result<String, ApiFailure> {
        let Some(topic) = &self.topic else { return self.list_users(handle).await };
        if !handle.pubsub().is_connected() {
            return Err(ApiFailure::unavailable("the broker is away, so other nodes' presences are unknown".into()));
        }
        let mut count = PresenceCount::default();
        let mut next = None;
        let select = |all: &Presences| {
            count = PresenceCount { keys: all.len(), metas: all.iter().map(|listed| listed.metas().len()).sum() };
            let (page, last_key) = self.select(all);
            next = last_key;
            page
        };
        let presences = handle.presence_service().list_part(topic, select).await;
        Ok(serde_json::to_string(&Page { count, presences, next }).expect("strings, numbers and JSON"))
    }

    async fn list_users(self, handle: &EndpointHandle) -> Result<String, ApiFailure> {
        let online = handle.online().ok_or_else(ApiFailure::no_online_reports)?;
        let Ok(Some(users)) = timeout(ONLINE_TIMEOUT, online.list(self.after, self.limit + 1)).await else {
            let why = "this node cannot tell who is online: it starts or stops, or has lost the broker lately";
            return Err(ApiFailure::unavailable(why.into()));
        };
        let page: Vec<&str> = users.iter().take(self.limit).map(|id| &**id).collect();
        let next = if users.len() > page.len() { page.last() } else { None };
        Ok(json!({ "users": page, "next": next }).to_string())
    }

    /// Selects the requested page from `all`. Also returns the page's last key if more keys follow it.
    fn select(&self, all: &Presences) -> (Presences, Option<String>) {
        let is_later = |listed: &&Listed| self.after.as_deref().is_none_or(|after| listed.key() > after);
        let mut later: Vec<_> = all.iter().filter(is_later).collect();
        let remaining = later.len();
        // Only the keys of the page are sorted, because this code runs on a worker, and a topic may have 100,000 keys.
        if remaining > self.limit {
            later.select_nth_unstable_by_key(self.limit, |listed| listed.key());
            later.truncate(self.limit);
        }
        later.sort_unstable_by_key(|listed| listed.key());
        let mut bytes = 0;
        let fits = |listed: &&Listed| {
            let has_space = bytes < MAX_BYTES;
            bytes += serde_json::to_vec(listed).map_or(0, |json| json.len());
            has_space
        };
        let page: Presences = later.into_iter().take_while(fits).cloned().collect();
        let next = if page.len() < remaining { page.keys().last().map(str::to_owned) } else { None };
        (page, next)
    }
}

fn parse_limit(text: &str) -> Result<usize, InvalidField> {
    match text.parse::<usize>() {
        Ok(limit @ 1..=MAX_KEYS) => Ok(limit),
        _ => {
            let why = format!("expected a number from 1 to {MAX_KEYS}, found {:?}", shorten(text));
            Err(InvalidField::new("limit", why))
        }
    }
}
