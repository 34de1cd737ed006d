//! Detects a stream that has lost its files: NATS confirms and counts its entries, but cannot read them, and reports no
//! error to clients.
//!
//! This happens if the stream is created while NATS still deletes the previous stream of that name. Nodes that knew the
//! old stream wait for the deletion, but a node that has just started cannot know about it. NATS gives the same answers
//! while it cannot open the files of a healthy stream, so a node must not repair the stream by itself. The node only
//! stops appending.

use async_nats::jetstream::stream::Info;
use async_nats::jetstream::{Context, ErrorCode};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::json;
use wingbeat_engine::Fault;

use crate::records::code;
use crate::stream::request;

/// The offset of an entry that the stream counts but cannot read, while there is one.
#[derive(Debug, Default)]
pub(crate) struct LostFiles(Mutex<Option<u64>>);

impl LostFiles {
    /// Fails while the stream `name` is known to have an unreadable entry. NATS would confirm new entries, but no node
    /// would receive them.
    pub(crate) fn check(&self, name: &str) -> Result<(), Fault> {
        let Some(offset) = *self.0.lock() else { return Ok(()) };
        let advice = format!("check the disk and the open files of NATS, or run `nats stream rm {name}`");
        Err(format!("the stream {name} counts the entry {offset}, but NATS cannot read it: {advice}").into())
    }

    /// Requests the entry at `offset` directly, after the consumer has not delivered it. Fails if the entry is
    /// unreadable. The entry also counts as unreadable if NATS does not answer, for example because the node lacks the
    /// permission.
    pub(crate) async fn probe(&self, jetstream: &Context, name: &str, offset: u64) -> Result<(), Fault> {
        let is_found = match request(jetstream, "MSG.GET", name, &json!({ "seq": offset })).await {
            Ok(IgnoredAny) => true,
            Err(error) => code(&*error).is_some_and(|code| code != ErrorCode::NO_MESSAGE_FOUND),
        };
        // The entry may have expired meanwhile.
        let is_lost = !is_found && counts(jetstream, name, offset).await?;
        *self.0.lock() = is_lost.then_some(offset);
        self.check(name)
    }

    /// Forgets the unreadable entry if `is_over` returns `true` for its offset: the entry has arrived after all, or the
    /// stream no longer has it.
    pub(crate) fn forget_if(&self, is_over: impl FnOnce(u64) -> bool) {
        self.0.lock().take_if(|offset| is_over(*offset));
    }
}

/// Whether the stream's state shows that it has the entry at `offset`. Returns `false` if an operator has removed
/// single entries, because this entry may be one of them.
pub(crate) async fn counts(jetstream: &Context, name: &str, offset: u64) -> Result<bool, Fault> {
    let Info { state, .. } = request(jetstream, "INFO", name, &()).await?;
    Ok((state.first_sequence..=state.last_sequence).contains(&offset)
        && state.messages > state.last_sequence - state.first_sequence)
}
