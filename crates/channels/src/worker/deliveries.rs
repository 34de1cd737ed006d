//! The state that one worker keeps about its members. Only the worker's thread uses it, so there is no lock.
//!
//! The methods in this file are reentrant, because sending to a client first runs the events that the current callback
//! has posted. Each part of the state therefore has its own `RefCell`.
//!
//! A *member* is a channel or a socket that gets the broadcasts of a topic. A `Turn` gives code on the worker's thread
//! access to the worker's connections. The `Feed` queues the broadcasts of topics with a history for each worker.

use std::rc::Rc;
use std::sync::Arc;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};
use wingbeat_phoenix::Topic;
use wingbeat_transport::hooks::OwnTask;
use wingbeat_transport::workers::{ConnectionId, Turn};

use super::dismissals::Dismissals;
use super::event::{PostedRemoval, WorkerEvent};
use super::history_members::HistoryMembers;
use super::post;
use super::recipient::Joiners;
use crate::access::{Scope, SessionId};
use crate::delivery::{
    DeliveryLane, Interest, ListSize, Member, MemberId, MemberIndex, Registry, SOCKET, SlowPolicy, StaleLists, fastlane,
};
use crate::history::{Feed, Replay, WorkerProgress};

/// How many members get their gap in one turn, after the log has lost messages.
const GAPS_PER_TURN: usize = 1_024;

/// The members of one worker, and the state for delivering broadcasts, histories and changes of rooms to them.
#[derive(Default)]
pub(crate) struct Deliveries {
    registry: Registry,
    progress: WorkerProgress,
    joiners: Joiners,
    dismissals: Dismissals,
}

impl Deliveries {
    /// The `Deliveries` of the worker that runs `turn`.
    #[inline]
    pub(crate) fn of(turn: &mut Turn) -> Rc<Self> {
        turn.local()
    }

    pub(super) fn handle(&self, event: WorkerEvent, turn: &mut Turn) {
        let Self { registry, progress, joiners, dismissals } = self;
        let worker = turn.worker().index();
        match event {
            WorkerEvent::Broadcast(broadcast) | WorkerEvent::BatchPart(broadcast) => {
                fastlane::send_to_topic(&broadcast, registry, turn);
            }
            WorkerEvent::Inbound(broadcasts) => {
                for (to, broadcast) in broadcasts.iter() {
                    if to.contains(worker) {
                        fastlane::send_to_topic(broadcast, registry, turn);
                    }
                }
            }
            WorkerEvent::Removal(removal) => self.handle_removal(&removal, turn),
            WorkerEvent::History(feed, last) => {
                if let Some(last) = last.take()
                    && progress.send_queued(&feed, worker, last, &mut HistoryMembers { feed: &feed, registry, turn })
                {
                    self.send_gaps(&feed, turn);
                }
            }
            WorkerEvent::HistoryGaps(feed) => self.send_gaps(&feed, turn),
            WorkerEvent::HistoryTimeout(feed) => {
                self.catch_up(&feed, turn);
                let members = &mut HistoryMembers { feed: &feed, registry, turn };
                progress.handle_timeout(&feed, members, Instant::now().into_std());
                self.start_timer(&feed, turn);
            }
            WorkerEvent::Snapshot(recipient) => joiners.add(&recipient),
            WorkerEvent::Change(broadcast) => {
                joiners.keep(&broadcast);
                fastlane::send_to_topic(&broadcast, registry, turn);
            }
            WorkerEvent::Push(recipient, broadcast) => recipient.handle_push(&broadcast, registry, turn),
            WorkerEvent::End(recipient, ending) => recipient.handle_end(ending, registry, turn),
            WorkerEvent::ForgetJoiner(topic, channel) => joiners.forget(&topic, channel),
            WorkerEvent::Listen(topic, channel, wanted) => registry.listen(&topic, channel, &wanted),
            WorkerEvent::Unlisten(topic, channel, wanted) => {
                registry.stop_listening(&topic, channel);
                drop(wanted);
            }
            WorkerEvent::LateReply(channel, _) if dismissals.contains(channel) => {}
            // Ignore the result: a full inbox never refuses what a worker posts to itself.
            WorkerEvent::LateReply(channel, reply) => {
                let _ = post::push(&turn.workers().handle(channel.connection), reply);
            }
            WorkerEvent::Count(answer) => {
                let _ = answer.send(registry.counts());
            }
        }
    }

    /// Carries out a kick or a logout. Channels in the topic with the user's id also get a logout of all sessions as a
    /// broadcast.
    #[cold]
    fn handle_removal(&self, removal: &PostedRemoval, turn: &mut Turn) {
        let PostedRemoval { broadcast, scope, time, cause, .. } = removal;
        let id = broadcast.topic();
        match scope {
            Scope::Topic(topic) => fastlane::stop_broadcasts(id, topic, *time, *cause, &self.registry, turn),
            Scope::Session(session) => fastlane::close_sockets(id, Some(*session), *cause, &self.registry, turn),
            Scope::Everywhere => {
                fastlane::send_to_members(broadcast, &self.registry, turn);
                fastlane::close_sockets(id, None, *cause, &self.registry, turn);
                fastlane::notify_listeners(broadcast, &self.registry, turn);
            }
        }
    }

    /// Sends a share of the gaps that follow a loss, and leaves the rest to later turns.
    #[cold]
    fn send_gaps(&self, feed: &Arc<Feed>, turn: &mut Turn) {
        let members = &mut HistoryMembers { feed, registry: &self.registry, turn };
        if self.progress.send_gaps(GAPS_PER_TURN, members) {
            post_after(yield_now(), WorkerEvent::HistoryGaps(feed.clone()), turn);
        }
    }
}

/// Methods for the callbacks of the worker's connections.
impl Deliveries {
    /// Returns the number under which the worker stores these delivery rules of a member; see [`Registry::lane`].
    pub(crate) fn lane(
        &self,
        intercepts: &'static [&'static str],
        deaf_to: &'static [&'static str],
        slow: Option<&Arc<SlowPolicy>>,
    ) -> DeliveryLane {
        self.registry.lane(intercepts, deaf_to, slow)
    }

    /// Adds a member that has not asked for a history. `interest` is this worker's registration for the broadcasts of
    /// `topic`.
    pub(crate) fn add_member(&self, topic: &Topic, member: Member, interest: Interest) -> MemberIndex {
        self.registry.subscribe(topic, member, interest)
    }

    /// Records the session of a connection, so that the logout of that session finds it. [`SessionId::NONE`] removes
    /// the record.
    pub(crate) fn set_session(&self, connection: ConnectionId, session: SessionId) {
        self.registry.set_session(connection, session);
    }

    /// Whether `topic` is a room that has made a snapshot for the joining channel `member`.
    pub(crate) fn is_entering_room(&self, topic: &Topic, member: MemberId) -> bool {
        self.joiners.contains(topic, member)
    }

    /// If `topic` is a room, sends a new member the changes that the room has made since the member's snapshot.
    pub(crate) fn send_backlog(&self, topic: &Topic, member: MemberId, index: MemberIndex, turn: &mut Turn) {
        if let Some(recipient) = self.joiners.take(topic, member) {
            recipient.handle_joined(index, &self.registry, turn);
        }
    }

    pub(crate) fn member(&self, topic: &Topic, index: MemberIndex) -> Option<Member> {
        self.registry.member(topic, index)
    }

    /// Whether broadcasts of `event` reach `member`, which they don't after a kick.
    pub(crate) fn hears(&self, member: &Member, event: &str) -> bool {
        self.registry.hears(member.lane, event)
    }

    /// Records that a member's client got a presence list of this size.
    pub(crate) fn note_list(&self, topic: &Topic, index: MemberIndex, size: ListSize) {
        self.registry.note_list(topic, index, size);
    }

    pub(crate) fn stale_lists(&self) -> &StaleLists {
        &self.registry.stale_lists
    }

    /// The number of channels in `topic`. The sockets whose id has the same name do not count.
    pub(super) fn count_members(&self, topic: &Topic) -> usize {
        let count =
            self.registry.visit(topic, |members| members.iter().filter(|member| member.id.instance != SOCKET).count());
        count.unwrap_or(0)
    }

    /// The connections whose socket has this id.
    pub(super) fn sockets(&self, id: &Topic) -> Vec<ConnectionId> {
        fastlane::sockets(id, &self.registry)
    }

    pub(crate) fn remove_member(&self, topic: &Topic, member: MemberId, index: MemberIndex) -> Option<Member> {
        self.progress.forget(member);
        self.registry.unsubscribe(topic, index)
    }

    /// Drops all later replies of a channel that was kicked or has expired. Returns `false` if its connection has too
    /// many such channels, and must be closed instead.
    #[must_use]
    pub(crate) fn dismiss(&self, channel: MemberId) -> bool {
        self.dismissals.note_dismissed(channel)
    }

    /// Forgets the kicked and expired channels of a connection that has ended, and so gets no replies anyway.
    pub(crate) fn forget_dismissals(&self, connection: ConnectionId) {
        self.dismissals.forget(connection);
    }

    /// Returns how far the worker has delivered the messages of histories, after [moving
    /// past](WorkerProgress::catch_up) those for which it had no members.
    pub(crate) fn catch_up(&self, feed: &Feed, turn: &mut Turn) -> &WorkerProgress {
        let worker = turn.worker().index();
        let registry = &self.registry;
        self.progress.catch_up(feed, worker, &mut HistoryMembers { feed, registry, turn });
        &self.progress
    }

    /// Creates the `Replay` that sends `member` the messages that it has missed. Call [`catch_up`](Self::catch_up)
    /// first.
    pub(crate) fn replay<'a>(&'a self, feed: &'a Feed, topic: &'a Topic, member: Member) -> Replay<'a> {
        Replay { feed, progress: &self.progress, registry: &self.registry, topic, member }
    }

    /// Starts the timer for members whose position is ahead of this node, if one is needed. Call this after a member
    /// has joined with a replay.
    pub(crate) fn start_timer(&self, feed: &Arc<Feed>, turn: &Turn) {
        let Some(at) = self.progress.take_timer() else { return };
        post_after(sleep_until(at.into()), WorkerEvent::HistoryTimeout(feed.clone()), turn);
    }
}

/// Posts `event` to the worker of `turn`, once this turn and `wait` have ended.
fn post_after(wait: impl Future<Output = ()> + Send + 'static, event: WorkerEvent, turn: &Turn) {
    let workers = turn.workers().clone();
    let worker = turn.worker();
    tokio::spawn(OwnTask::new(async move {
        wait.await;
        // An error only means that the worker has ended.
        let _ = post::event(&workers, worker, event);
    }));
}
