//! Lists the presences of a topic in pages, ordered by key.

use serde::Serialize;
use wingbeat_phoenix::{Topic, shorten};

use super::request::{InvalidField, check_name};
use crate::handle::EndpointHandle;
use crate::params::Params;
use crate::presence::{Listed, PresenceCount, Presences};

/// The largest number of presence keys that one page of the list may have.
const MAX_KEYS: usize = 1_000;

/// The size limit of a page, in bytes of JSON. Once its entries have this size, further keys are left for the next
/// page.
const MAX_BYTES: usize = 1 << 20;

/// The page that a caller asks for.
pub(super) struct PageRequest {
    topic: Topic,
    after: Option<String>,
    limit: usize,
}

#[derive(Serialize)]
pub(super) struct Page {
    /// The number of presences in the whole topic, not only on this page.
    count: PresenceCount,
    presences: Presences,
    /// The value of the query parameter `after` with which the caller gets the next page; `None` on the last page.
    next: Option<String>,
}

impl PageRequest {
    /// Reads `topic=..&after=..&limit=..`.
    pub(super) fn parse(query: &str) -> Result<Self, InvalidField> {
        let params = Params::parse(query).map_err(|error| InvalidField::new("query", error.to_string()))?;
        let text = |name| {
            let text =
                params.param(name).map(|param| param.as_str().ok_or_else(|| InvalidField::new(name, "expected text")));
            text.transpose()
        };
        let topic =
            text("topic")?.ok_or_else(|| InvalidField::new("topic", "expected this parameter, found nothing"))?;
        check_name(topic).map_err(|why| InvalidField::new("topic", why))?;
        let limit = text("limit")?.map_or(Ok(MAX_KEYS), |text| {
            let why = || format!("expected a number from 1 to {MAX_KEYS}, found {:?}", shorten(text));
            text.parse()
                .ok()
                .filter(|limit| (1..=MAX_KEYS).contains(limit))
                .ok_or_else(|| InvalidField::new("limit", why()))
        })?;
        Ok(Self { topic: topic.into(), after: text("after")?.map(str::to_owned), limit })
    }

    pub(super) async fn list(&self, handle: &EndpointHandle) -> Page {
        let (mut count, mut next) = (PresenceCount::default(), None);
        let select = |all: &Presences| {
            count = PresenceCount { keys: all.len(), metas: all.iter().map(|listed| listed.metas().len()).sum() };
            let page;
            (page, next) = self.select(all);
            page
        };
        let presences = handle.presence_service().list_part(&self.topic, select).await;
        Page { count, presences, next }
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
        let next = page.keys().last().filter(|_| page.len() < remaining).map(str::to_owned);
        (page, next)
    }
}
