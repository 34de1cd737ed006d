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
use std::collections::HashMap;
use std::time::{Duration, Instant};

use wingbeat_phoenix::Topic;

use super::authors::Authors;
use super::feed::Feed;
use super::marks::PositionCheck;
use super::queue::{FeedItem, Serial};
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
    out_of_step: RefCell<HashMap<Topic, OutOfStep>>,
    /// A lower bound of the positions of all members that are ahead of the worker. Until the worker delivers a later
    /// message, all these members stay ahead, so the worker need not look at them.
    nearest_ahead: Cell<Option<LogPlace>>,
    timer: Cell<AheadTimer>,
    /// The members that have joined again lately, by the sender id that their earlier messages carry.
    rejoined: RefCell<Authors<MemberId>>,
}

type OutOfStep = HashMap<MemberId, (Member, Standing)>;

/// The state of a member whose position differs from the position that its worker has delivered.
#[derive(Clone, Copy, Debug)]
pub(super) enum Standing {
    /// The member has got all messages up to `heard`. A replay sends it the next ones, except its own, which have the
    /// sender id `author`.
    Behind { heard: Position, author: Option<Author> },
    /// The member has got the messages up to `heard` from another worker or node. If this node has not read them by
    /// `check_at`, the member gets a gap.
    Ahead { heard: Position, check_at: Option<Instant> },
    /// The member gets no messages while the node reads the log from the start. After that, it gets a gap.
    Paused,
}

/// A member whose standing is `Standing::Ahead`, with the fields of that standing.
struct AheadMember {
    topic: Topic,
    member: Member,
    heard: Position,
    check_at: Option<Instant>,
}

/// The state of the timer that checks the members that are ahead. `Wanted` means that the worker has yet to start it.
#[derive(Clone, Copy, Debug, Default)]
enum AheadTimer {
    #[default]
    Off,
    Wanted(Instant),
    Running,
}

impl WorkerProgress {
    /// The newest message that the worker has delivered; `None` while the node reads the log from the start.
    pub(crate) fn delivered(&self, feed: &Feed) -> Option<Position> {
        self.reached(feed).filter(|delivered| feed.state().knows(*delivered))
    }

    /// The position up to which a client has got all messages. `members` are the client's channels that get positions.
    /// `None` if there are none, or if one of them is behind or ahead of the worker.
    pub(crate) fn position(&self, feed: &Feed, members: impl Iterator<Item = (Topic, MemberId)>) -> Option<Position> {
        let mut members = members.peekable();
        members.peek()?;
        let are_in_step = members.all(|(topic, member)| self.standing(&topic, member).is_none());
        if are_in_step { self.delivered(feed) } else { None }
    }

    /// Whether all members are at the position that the worker has delivered.
    pub(crate) fn is_in_step(&self) -> bool {
        self.out_of_step.borrow().is_empty()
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
                    self.out_of_step.take();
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
        let AheadTimer::Wanted(at) = self.timer.get() else { return None };
        self.timer.set(AheadTimer::Running);
        Some(at)
    }

    /// Sends a gap to the members whose position has been ahead of the node for too long.
    pub(crate) fn handle_timeout(&self, feed: &Feed, members: &mut impl MemberSink, now: Instant) {
        self.timer.set(AheadTimer::Off);
        let delivered = self.delivered(feed);
        for AheadMember { topic, member, heard, check_at } in self.members_ahead() {
            let standing = match delivered {
                _ if check_at.is_none_or(|at| at > now) => Some(Standing::Ahead { heard, check_at }),
                None => Some(Standing::Paused),
                // The node has read that position by now, and only this worker is late. No further check is needed.
                Some(_) if feed.state().marks.check(heard) == PositionCheck::Known => {
                    Some(Standing::Ahead { heard, check_at: None })
                }
                Some(delivered) => {
                    members.send_gap(&topic, &member, delivered);
                    None
                }
            };
            self.set(&topic, member, standing);
        }
    }

    /// Forgets that `member` was behind, ahead or paused, because it has left or is at the worker's position again.
    pub(crate) fn forget(&self, topic: &Topic, member: MemberId) {
        let mut topics = self.out_of_step.borrow_mut();
        if let Some(members) = topics.get_mut(topic)
            && members.remove(&member).is_some()
            && members.is_empty()
        {
            topics.remove(topic);
        }
    }

    /// The state of a member that is behind, ahead or paused; `None` if the member is at the position that the worker
    /// has delivered.
    pub(super) fn standing(&self, topic: &Topic, member: MemberId) -> Option<Standing> {
        let topics = self.out_of_step.borrow();
        let (_, standing) = topics.get(topic)?.get(&member)?;
        Some(*standing)
    }

    /// Sets the standing of `member`; `None` puts it in step. For a member that is ahead, this also asks for the timer,
    /// see [`take_timer`](Self::take_timer).
    pub(super) fn set(&self, topic: &Topic, member: Member, standing: Option<Standing>) {
        let Some(standing) = standing else { return self.forget(topic, member.id) };
        if let Standing::Ahead { heard, check_at } = standing {
            let nearest = self.nearest_ahead.get().map_or(heard.place, |place| place.min(heard.place));
            self.nearest_ahead.set(Some(nearest));
            match (self.timer.get(), check_at) {
                (AheadTimer::Off, Some(at)) => self.timer.set(AheadTimer::Wanted(at)),
                (AheadTimer::Wanted(other), Some(at)) => self.timer.set(AheadTimer::Wanted(at.min(other))),
                _ => {}
            }
        }
        self.out_of_step.borrow_mut().entry(topic.clone()).or_default().insert(member.id, (member, standing));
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
        // `excluded` borrows `out_of_step`, which `set` changes below.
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
        if self.nearest_ahead.get().is_none_or(|nearest| next.place <= nearest) {
            return;
        }
        let (passed, still_ahead): (Vec<_>, _) =
            self.members_ahead().into_iter().partition(|ahead| ahead.heard.place < next.place);
        self.nearest_ahead.set(still_ahead.iter().map(|ahead| ahead.heard.place).min());
        for AheadMember { topic, member, heard, .. } in passed {
            self.forget(&topic, member.id);
            let state = feed.state();
            let is_same_log = state.knows(next) && state.marks.check(heard) == PositionCheck::Known;
            drop(state);
            if !is_same_log {
                members.send_gap(&topic, &member, self.reached(feed).unwrap_or(next));
            }
        }
    }

    /// The members that are [ahead](Standing::Ahead).
    fn members_ahead(&self) -> Vec<AheadMember> {
        let mut ahead = Vec::new();
        for (topic, members) in &*self.out_of_step.borrow() {
            for (member, standing) in members.values() {
                if let Standing::Ahead { heard, check_at } = standing {
                    ahead.push(AheadMember {
                        topic: topic.clone(),
                        member: *member,
                        heard: *heard,
                        check_at: *check_at,
                    });
                }
            }
        }
        ahead
    }

    fn excluded(&self, topic: &Topic, place: LogPlace, author: Option<Author>) -> Excluded<'_> {
        let out_of_step = Ref::filter_map(self.out_of_step.borrow(), |topics| topics.get(topic)).ok();
        Excluded { out_of_step, place, rejoined: self.find_author(author) }
    }
}

/// The members that must not get a message now: they get it later, got it elsewhere, or sent it.
pub(crate) struct Excluded<'a> {
    out_of_step: Option<Ref<'a, OutOfStep>>,
    place: LogPlace,
    rejoined: Option<MemberId>,
}

impl Excluded<'_> {
    pub(crate) fn contains(&self, member: MemberId) -> bool {
        if self.rejoined == Some(member) {
            return true;
        }
        match self.out_of_step.as_ref().and_then(|members| members.get(&member)) {
            Some((_, Standing::Ahead { heard, .. })) => heard.place >= self.place,
            standing => standing.is_some(),
        }
    }

    fn is_empty(&self) -> bool {
        self.out_of_step.is_none() && self.rejoined.is_none()
    }
}
