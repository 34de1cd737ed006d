//! How far one worker has delivered the log, and which of its members are at another position. Only the worker's thread
//! uses this state. This file does no IO.
//!
//! Most members are *in step*: they get each message when the worker delivers it, and need no state in this module. The
//! worker skips the other members until they are in step again. Broadcasts that are not in the log, such as those of
//! presence, reach all members.
//!
//! A *member* is one joined channel of a client. A *position* names a message in the log, and a *gap* tells a client
//! that it may have missed messages. A member that is not in step has a `Standing`: behind, ahead or paused.
//!
//! After a loss, all members are owed a gap, and the worker sends these in shares. No position may reach a member
//! before its gap. So a topic's next message first sends the gaps of that topic, and heartbeats get no position until
//! the last share is sent.

use std::cell::{Cell, Ref, RefCell};
use std::iter::from_fn;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use wingbeat_phoenix::Topic;

use super::authors::Authors;
use super::feed::Feed;
use super::marks::PositionCheck;
use super::owed_gaps::{ListedMember, OwedGaps};
use super::queue::{FeedItem, LostTopics, Serial};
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

    /// Tells these members of `topic` that they have missed messages before `at`.
    fn send_gap(&mut self, topic: &Topic, members: &[Member], at: Position);

    /// All members that get positions.
    fn with_positions(&self) -> Vec<ListedMember>;

    /// The members of `topic` that get positions.
    fn with_positions_in(&self, topic: &Topic) -> Vec<Member>;
}

/// How far one worker has delivered the messages of histories, and which of its members are behind or ahead of that;
/// see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct WorkerProgress {
    delivered: Cell<Option<Position>>,
    standings: RefCell<Standings>,
    /// Set from a loss until the last share of its gaps is sent.
    owed_gaps: RefCell<Option<OwedGaps>>,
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
    /// ahead of the worker, or may be owed a gap.
    pub(crate) fn position(&self, feed: &Feed, channels: RangeInclusive<MemberId>) -> Option<Position> {
        if self.are_in_step(channels) && !self.owes_gaps() { self.delivered(feed) } else { None }
    }

    /// Whether `member` has got all messages of `topic` so far, and cannot be owed a gap.
    pub(crate) fn has_missed_nothing(&self, feed: &Feed, topic: &Topic, member: MemberId) -> bool {
        let has_stray = feed.patterns().find(topic).is_some_and(|history| feed.has_stray(history, topic));
        !has_stray && self.position(feed, member..=member).is_some()
    }

    /// Whether these members are at the position that the worker has delivered.
    pub(crate) fn are_in_step(&self, members: RangeInclusive<MemberId>) -> bool {
        !self.standings.borrow().has_any(members)
    }

    /// Delivers the queue of the worker with this index. Items after `last` stay there. Returns whether the worker
    /// must begin to [send gaps](Self::send_gaps).
    #[must_use]
    pub(crate) fn send_queued(&self, feed: &Feed, worker: usize, last: Serial, members: &mut impl MemberSink) -> bool {
        let mut must_begin = false;
        for (_, item) in feed.take_items(worker, last) {
            match item {
                FeedItem::Message(broadcast) => self.deliver_message(&broadcast, feed, members),
                FeedItem::Passed(position) => self.move_to(position, feed, members),
                FeedItem::Gap(upto) => {
                    self.release_overtaken(upto, feed, members);
                    // The history may still have all that a replay asks for, so the replay would send no gap.
                    self.standings.borrow_mut().remove_behind();
                    must_begin |= self.owe_gaps(upto);
                }
                FeedItem::Lost(lost) => self.deliver_lost(&lost, feed, members),
                FeedItem::Pause => self.delivered.set(None),
                FeedItem::Resume(position) => {
                    // Clear all standings first, so that the gap reaches every member.
                    self.standings.take();
                    must_begin |= self.owe_gaps(position);
                }
            }
        }
        must_begin
    }

    /// Sends the gaps that up to `count` members are owed. Returns whether it must be called again.
    #[must_use]
    pub(crate) fn send_gaps(&self, count: usize, members: &mut impl MemberSink) -> bool {
        let mut owed = self.owed_gaps.borrow_mut();
        let Some(gaps) = &mut *owed else { return false };
        let at = gaps.at;
        let share = gaps.take_share(count, || members.with_positions());
        let is_done = gaps.is_done();
        if is_done {
            *owed = None;
        }
        drop(owed);
        for ListedMember { topic, member } in share {
            self.send_owed_gap(&topic, vec![member], at, members);
        }
        !is_done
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
                Some(delivered) => members.send_gap(&topic, &[member], delivered),
            }
        }
    }

    /// Forgets a member that has left.
    pub(crate) fn forget(&self, member: MemberId) {
        self.standings.borrow_mut().remove(member);
        if let Some(gaps) = &mut *self.owed_gaps.borrow_mut() {
            gaps.handle_leave(member);
        }
    }

    /// Notes that `member` is owed no gap for the losses so far, because its own position is checked instead.
    pub(super) fn settle(&self, member: MemberId) {
        if let Some(gaps) = &mut *self.owed_gaps.borrow_mut() {
            gaps.settle_member(member);
        }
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
            None => drop(self.standings.borrow_mut().remove(member.id)),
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
        if self.owes_gaps() {
            self.send_gaps_of(broadcast.topic(), members);
        }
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

    /// Sends a gap to the members of the topics that have lost broadcasts.
    #[cold]
    fn deliver_lost(&self, LostTopics { topics, at }: &LostTopics, feed: &Feed, members: &mut impl MemberSink) {
        self.release_overtaken(*at, feed, members);
        for topic in topics {
            self.send_gaps_of(topic, members);
            let to = members.with_positions_in(topic);
            // A replay would take its member past the loss without a gap, so it ends here.
            for member in &to {
                if let Some(Standing::Behind { .. }) = self.standing(member.id) {
                    self.set(topic, *member, None);
                }
            }
            self.send_owed_gap(topic, to, *at, members);
        }
        self.delivered.set(Some(*at));
    }

    fn owes_gaps(&self) -> bool {
        self.owed_gaps.borrow().is_some()
    }

    /// Moves past a loss that ends at `upto`, for which all members are owed a gap. Returns `false` if the worker is
    /// still sending the gaps of an earlier loss.
    #[cold]
    fn owe_gaps(&self, upto: Position) -> bool {
        self.delivered.set(Some(upto));
        let mut owed = self.owed_gaps.borrow_mut();
        if let Some(gaps) = &mut *owed {
            gaps.handle_loss(upto);
            return false;
        }
        *owed = Some(OwedGaps::new(upto));
        true
    }

    /// Sends the gaps that the members of `topic` are owed.
    #[cold]
    fn send_gaps_of(&self, topic: &Topic, members: &mut impl MemberSink) {
        let mut owed = self.owed_gaps.borrow_mut();
        let Some(gaps) = &mut *owed else { return };
        let at = gaps.at;
        let to = gaps.take_topic(topic, || members.with_positions_in(topic));
        drop(owed);
        self.send_owed_gap(topic, to, at, members);
    }

    /// Skips the members that already have the messages up to `at`, or that get them or a gap later.
    fn send_owed_gap(&self, topic: &Topic, mut to: Vec<Member>, at: Position, members: &mut impl MemberSink) {
        let excluded = self.excluded(topic, at.place, None);
        to.retain(|member| !excluded.contains(member.id));
        drop(excluded);
        members.send_gap(topic, &to, at);
    }

    /// Call this before the worker moves on to `next`. Members that were ahead of the worker, but are before `next`,
    /// get new messages again. If their position is from another log, they first get a gap.
    fn release_overtaken(&self, next: Position, feed: &Feed, members: &mut impl MemberSink) {
        for AheadMember { topic, member, heard } in from_fn(|| self.standings.borrow_mut().take_overtaken(next.place)) {
            let state = feed.state();
            let is_same_log = state.knows(next) && state.marks.check(heard) == PositionCheck::Known;
            drop(state);
            self.settle(member.id);
            if !is_same_log {
                members.send_gap(&topic, &[member], self.reached(feed).unwrap_or(next));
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
