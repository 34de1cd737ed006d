//! Sends one client the messages that it has missed, as fast as it reads them. This file does no IO.
//!
//! The call that sends the client its last missed message also makes it get new messages from its worker. If those were
//! two calls, the worker could deliver a new message between them, and the client would miss it.
//!
//! A *member* is one joined channel of a client. Its `Standing` says whether it is behind or ahead of its worker, or
//! paused. With the standing `None`, it gets each new message from the worker. A *gap* tells the client that it may
//! have missed messages.

use std::time::Instant;

use wingbeat_phoenix::Topic;

use super::feed::Feed;
use super::memory::KeptRecord;
use super::progress::WorkerProgress;
use super::request::{HistoryRequest, Recovery, RecoveryState};
use super::standings::Standing;
use super::state::HistoryId;
use crate::delivery::{Author, Broadcast, Interest, Member, MemberIndex, Position, Registry, SubscriberId};

/// The connection of the member that a [`Replay`] is for.
pub(crate) trait ReplayClient {
    fn send_answer(&mut self, answer: HistoryAnswer);

    /// Returns `false` if the connection is closing.
    fn send(&mut self, broadcast: &Broadcast) -> bool;

    /// Tells the client that it has missed messages before `at`.
    fn send_gap(&mut self, at: Position);

    /// Whether the connection has too much unsent output. If so, the implementation must call [`Replay::resume`] once
    /// the client has read.
    fn is_congested(&mut self) -> bool;
}

/// The answer to a history request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HistoryAnswer {
    pub(crate) state: RecoveryState,
    /// The number of missed messages that follow.
    pub(crate) missed: usize,
    pub(crate) at: Position,
    pub(crate) author: Author,
}

/// Replays a history to one member. It borrows the state that the member's node and worker keep.
pub(crate) struct Replay<'a> {
    pub(crate) feed: &'a Feed,
    pub(crate) progress: &'a WorkerProgress,
    pub(crate) registry: &'a Registry,
    pub(crate) topic: &'a Topic,
    pub(crate) member: Member,
}

impl Replay<'_> {
    /// Adds the member to its topic, answers its request, and starts to send what it has missed. `interest` is the
    /// worker's registration for the topic. The worker must have [caught up](WorkerProgress::catch_up) after it
    /// registered.
    pub(crate) fn join(
        &self,
        history: HistoryId,
        request: &HistoryRequest,
        interest: Interest,
        client: &mut impl ReplayClient,
        now: Instant,
    ) -> MemberIndex {
        let Self { feed, progress, registry, topic, member } = *self;
        let index = registry.subscribe(topic, member, interest);
        progress.settle(member.id);
        if let Some(author) = request.author {
            progress.note_author(author, member.id, now);
        }
        let answer = progress.delivered(feed).and_then(|delivered| {
            // If a broadcast to this topic has bypassed the log, the history is incomplete, so the client gets a gap.
            let request = if feed.has_stray(history, topic) { &request.with_gap() } else { request };
            let may_get = |record: &KeptRecord| self.may_get(record, request.author);
            Some((delivered, feed.state().answer(history, topic, request, delivered, may_get, now)?))
        });
        // Without an answer, the node is reading the log from the start. The member gets a gap after that.
        let Some((delivered, Recovery { state, after, missed })) = answer else {
            progress.set(topic, member, Some(Standing::Paused));
            return index;
        };
        // If missed messages follow, each carries its own position. Otherwise the client has everything that this
        // worker has delivered.
        let (at, standing) = match missed {
            0 if after.place > delivered.place => (after, Some(WorkerProgress::joins_ahead(after, now))),
            0 => (delivered, None),
            _ => (after, Some(Standing::Behind { heard: after, author: request.author })),
        };
        let author = request.author.unwrap_or_else(|| SubscriberId::author_of(member.id));
        client.send_answer(HistoryAnswer { state, missed, at, author });
        progress.set(topic, member, standing);
        self.resume(client);
        index
    }

    /// Sends missed messages until the member has all that its worker has delivered, or its connection is congested.
    pub(crate) fn resume(&self, client: &mut impl ReplayClient) {
        let Self { feed, progress, topic, member, .. } = *self;
        let Some(Standing::Behind { heard, author }) = progress.standing(member.id) else { return };
        let Some(history) = feed.patterns().find(topic) else { return };
        let standing = self.send_missed(history, heard, author, client);
        progress.set(topic, member, standing);
    }

    /// Sends the messages after `heard`, a few at a time. Returns the member's new standing, which is `None` if it gets
    /// the next messages from its worker.
    fn send_missed(
        &self,
        history: HistoryId,
        mut heard: Position,
        author: Option<Author>,
        client: &mut impl ReplayClient,
    ) -> Option<Standing> {
        let Self { feed, progress, topic, .. } = *self;
        loop {
            let Some(delivered) = progress.delivered(feed) else { return Some(Standing::Paused) };
            let may_get = |record: &KeptRecord| self.may_get(record, author);
            let missed = feed.state().next_missed(history, topic, heard.place, delivered, may_get);
            let has_caught_up = missed.as_ref().is_some_and(Vec::is_empty);
            if has_caught_up {
                return None;
            }
            if client.is_congested() {
                return Some(Standing::Behind { heard, author });
            }
            let Some(missed) = missed else {
                // The client reads so slowly that the next messages are no longer kept.
                client.send_gap(delivered);
                return None;
            };

            for broadcast in &missed {
                // Check before each message, because a few large messages are enough to fill the output.
                if client.is_congested() {
                    return Some(Standing::Behind { heard, author });
                }
                heard = broadcast.stamp().map_or(delivered, |stamp| stamp.position);
                if !client.send(broadcast) {
                    return Some(Standing::Paused);
                }
            }
        }
    }

    /// Whether the client gets this message: it did not send it, and its channel does not exclude the event.
    fn may_get(&self, record: &KeptRecord, own: Option<Author>) -> bool {
        let is_own = |author| {
            Some(author) == own
                || record.sender() == Some(SubscriberId::author_of(self.member.id))
                || self.progress.find_author(Some(author)) == Some(self.member.id)
        };
        !record.author().is_some_and(is_own) && self.registry.hears(self.member.lane, record.event())
    }
}
