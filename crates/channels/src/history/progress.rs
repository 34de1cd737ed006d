//! How far one worker has delivered the log, and which of its members are at another position. Only the worker's thread
//! uses this state. This file does no IO.
//!
//! Most members are *in step*: they get each message when the worker delivers it, and need no state in this module. The
//! worker skips the other members until they are in step again. Broadcasts that are not in the log, such as those of
//! presence, reach all members.
//!
//! A *member* is one joined channel of a client. A *position* names a message in the log, and a *gap* tells a client
//! that it may have missed messages. A member that is not in step has a `Standing`: behind, ahead or paused.

use std::cell::{Cell, Ref, RefCell};
use std::iter::from_fn;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use wingbeat_phoenix::Topic;

use super::authors::Authors;
use super::feed::Feed;
use super::marks::PositionCheck;
use super::queue::{FeedItem, Serial};
use super::standings::{AheadMember, Standing, Standings};
use crate::delivery::{Author, Broadcast, LogPlace, Member, MemberId, Position, Stamp};

/// How long a client's position may be ahead of this node, because the client got messages elsewhere that this node has
/// not read. After that the client gets a gap, because the log may have lost those messages.
const AHEAD_FOR: Duration = Duration::from_secs(2);

/// The members of one worker.
pub(crate) trait MemberSink {
    /// Sends `broadcast` to the members of its topic that are not `excluded`. Returns the members that it has skipped
    /// because their output is congested. A [`Replay`](super::Replay) sends them the message once their clients have
    /// read.
    fn send(&mut self, broadcast: &Broadcast, excluded: Option<&Excluded<'_>>) -> Vec<Member>;

    /// Tells a client that it has missed messages before `at`.
    fn send_gap(&mut self, topic: &Topic, member: &Member, at: Position);

    /// All members that get positions.
    fn with_positions(&mut self) -> Vec<(Topic, Member)>;
}

/// How far one worker has delivered the messages of histories, and which of its members are behind or ahead of that;
/// see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct WorkerProgress {
    delivered: Cell<Option<Position>>,
    standings: RefCell<Standings>,
    /// Whether a timer will call `handle_timeout`.
    has_timer: Cell<bool>,
    /// The members that have joined again lately, by the sender id that their earlier messages carry.
    rejoined: RefCell<Authors<MemberId>>,
}

impl WorkerProgress {
    /// The newest message that the worker has delivered; `None` while the node reads the log from the start.
    pub(crate) fn delivered(&self, feed: &Feed) -> Option<Position> {
        self.reached(feed).filter(|delivered| feed.state().knows(*delivered))
    }

    /// The position up to which a client with these `channels` has got all messages. `None` if one of them is behind or
    /// ahead of the worker.
    pub(crate) fn position(&self, feed: &Feed, channels: RangeInclusive<MemberId>) -> Option<Position> {
        if self.are_in_step(channels) { self.delivered(feed) } else { None }
    }

    /// Whether these members are at the position that the worker has delivered.
    pub(crate) fn are_in_step(&self, members: RangeInclusive<MemberId>) -> bool {
        !self.standings.borrow().has_any(members)
    }

    /// Delivers the queue of the worker with this index. Items after `last` stay there.
    pub(crate) fn deliver(&self, feed: &Feed, worker: usize, last: Serial, members: &mut impl MemberSink) {
        for (_, item) in feed.take_items(worker, last) {
            match item {
                FeedItem::Message(broadcast) => self.deliver_message(&broadcast, feed, members),
                FeedItem::Passed(position) => self.move_to(position, feed, members),
                FeedItem::Gap(upto) => {
                    self.release_overtaken(upto, feed, members);
                    self.deliver_gap(upto, members);
                }
                FeedItem::Pause => self.delivered.set(None),
                FeedItem::Resume(position) => {
                    // Clear all standings first, so that the gap reaches every member.
                    self.standings.take();
                    self.deliver_gap(position, members);
                }
            }
        }
    }

    /// Moves past the messages that the worker with this index did not get, because it had no members for them. Call
    /// this before a join, a replay or a timeout, and before a client gets a position.
    pub(crate) fn catch_up(&self, feed: &Feed, worker: usize, members: &mut impl MemberSink) {
        if let Some(position) = feed.passed(worker) {
            self.move_to(position, feed, members);
        }
    }

    /// If a timer must be started, returns when it must call [`handle_timeout`](Self::handle_timeout). Call this after
    /// each join and each timeout.
    pub(crate) fn take_timer(&self) -> Option<Instant> {
        let at = self.standings.borrow().next_check()?;
        if self.has_timer.replace(true) { None } else { Some(at) }
    }

    /// Sends a gap to the members whose position has been ahead of the node for too long.
    pub(crate) fn handle_timeout(&self, feed: &Feed, members: &mut impl MemberSink, now: Instant) {
        self.has_timer.set(false);
        let delivered = self.delivered(feed);
        for AheadMember { topic, member, heard } in from_fn(|| self.standings.borrow_mut().take_due(now)) {
            match delivered {
                None => self.set(&topic, member, Some(Standing::Paused)),
                // The node has read that position by now, and only this worker is late. No further check is needed.
                Some(_) if feed.state().marks.check(heard) == PositionCheck::Known => {
                    self.set(&topic, member, Some(Standing::Ahead { heard, check_at: None }));
                }
                Some(delivered) => members.send_gap(&topic, &member, delivered),
            }
        }
    }

    /// Forgets that `member` was behind, ahead or paused, because it has left or is at the worker's position again.
    pub(crate) fn forget(&self, member: MemberId) {
        self.standings.borrow_mut().remove(member);
    }

    /// The state of a member that is behind, ahead or paused; `None` if the member is at the position that the worker
    /// has delivered.
    pub(super) fn standing(&self, member: MemberId) -> Option<Standing> {
        self.standings.borrow().get(member)
    }

    /// Sets the standing of `member`; `None` puts it in step. A member that is ahead needs the timer, see
    /// [`take_timer`](Self::take_timer).
    pub(super) fn set(&self, topic: &Topic, member: Member, standing: Option<Standing>) {
        match standing {
            Some(standing) => self.standings.borrow_mut().insert(topic, member, standing),
            None => self.forget(member.id),
        }
    }

    /// The state of a client that joins with a position after the newest message of this worker.
    pub(super) fn joins_ahead(heard: Position, now: Instant) -> Standing {
        Standing::Ahead { heard, check_at: Some(now + AHEAD_FOR) }
    }

    /// Remembers that `member` has the sender id `author`, so that it does not get its own messages that are still on
    /// their way through the log.
    pub(super) fn note_author(&self, author: Author, member: MemberId, now: Instant) {
        self.rejoined.borrow_mut().add(author, member, now);
    }

    /// The member that has joined again with this sender id, if any.
    pub(super) fn find_author(&self, author: Option<Author>) -> Option<MemberId> {
        self.rejoined.borrow().get(author?)
    }

    /// As [`delivered`](Self::delivered), but the position may belong to a log that has been replaced.
    fn reached(&self, feed: &Feed) -> Option<Position> {
        self.delivered.get().or_else(|| feed.first_position())
    }

    fn move_to(&self, position: Position, feed: &Feed, members: &mut impl MemberSink) {
        let before = self.delivered.get();
        self.release_overtaken(position, feed, members);
        // Store the position only if no other was stored meanwhile. In a callback, sending a gap first runs the
        // worker's own jobs, which may deliver later messages.
        if self.delivered.get() == before {
            self.delivered.set(Some(position));
        }
    }

    fn deliver_message(&self, broadcast: &Broadcast, feed: &Feed, members: &mut impl MemberSink) {
        let Some(Stamp { position, author, .. }) = broadcast.stamp() else {
            members.send(broadcast, None);
            return;
        };
        self.release_overtaken(position, feed, members);
        let excluded = self.excluded(broadcast.topic(), position.place, author);
        let congested = members.send(broadcast, if excluded.is_empty() { None } else { Some(&excluded) });
        // `excluded` borrows `standings`, which `set` changes below.
        drop(excluded);
        for member in congested {
            let behind = self.reached(feed).map(|heard| Standing::Behind { heard, author: None });
            self.set(broadcast.topic(), member, behind);
        }
        self.delivered.set(Some(position));
    }

    /// Sends a gap to all members that get positions. Skips those that already have the messages up to `upto`, or that
    /// get them or a gap later.
    fn deliver_gap(&self, upto: Position, members: &mut impl MemberSink) {
        for (topic, member) in members.with_positions() {
            if !self.excluded(&topic, upto.place, None).contains(member.id) {
                members.send_gap(&topic, &member, upto);
            }
        }
        self.delivered.set(Some(upto));
    }

    /// Call this before the worker moves on to `next`. Members that were ahead of the worker, but are before `next`,
    /// get new messages again. If their position is from another log, they first get a gap.
    fn release_overtaken(&self, next: Position, feed: &Feed, members: &mut impl MemberSink) {
        for AheadMember { topic, member, heard } in from_fn(|| self.standings.borrow_mut().take_overtaken(next.place)) {
            let state = feed.state();
            let is_same_log = state.knows(next) && state.marks.check(heard) == PositionCheck::Known;
            drop(state);
            if !is_same_log {
                members.send_gap(&topic, &member, self.reached(feed).unwrap_or(next));
            }
        }
    }

    fn excluded(&self, topic: &Topic, place: LogPlace, author: Option<Author>) -> Excluded<'_> {
        let standings = self.standings.borrow();
        Excluded {
            standings: standings.has_topic(topic).then_some(standings),
            place,
            rejoined: self.find_author(author),
        }
    }
}

/// The members that must not get a message now: they get it later, got it elsewhere, or sent it.
pub(crate) struct Excluded<'a> {
    /// `None` if all members of the topic are in step.
    standings: Option<Ref<'a, Standings>>,
    place: LogPlace,
    rejoined: Option<MemberId>,
}

impl Excluded<'_> {
    pub(crate) fn contains(&self, member: MemberId) -> bool {
        if self.rejoined == Some(member) {
            return true;
        }
        match self.standings.as_ref().and_then(|standings| standings.get(member)) {
            Some(Standing::Ahead { heard, .. }) => heard.place >= self.place,
            standing => standing.is_some(),
        }
    }

    fn is_empty(&self) -> bool {
        self.standings.is_none() && self.rejoined.is_none()
    }
}
