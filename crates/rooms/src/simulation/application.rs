//! The application on each node: a room that keeps a list of changes, and its channel. Both record their actions in
//! `ScheduleRecord`, against which the rules are checked.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, Payload, Refusal, Routes, Socket, Topic,
};

use super::network::MAX_ENVELOPE_BYTES;
use super::store;
use super::truth::{CallId, Recipients, RoomId, RoomRecord, RoomRule, SocketNumber, TOPICS};
use super::world::{Millis, NodeId, OutageKind, World, wait, world};
use crate::access::CallFilter;
use crate::{AuthorizedChannel, Member, Room, RoomContext, RoomError, enter};

/// A call of the simulated room.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(super) enum Edit {
    /// Makes a change, and broadcasts it. A retry changes nothing if the room has the change of the first attempt.
    Add(PaddedBody),
    /// Broadcasts to all but the caller.
    Point(PaddedBody),
    /// Pushes to one member.
    Whisper(PaddedBody),
    /// Kicks one member.
    Kick(PaddedBody),
    /// The channel's filter refuses this call.
    Forbidden(PaddedBody),
}

impl Edit {
    fn body(&self) -> &PaddedBody {
        let (Self::Add(body) | Self::Point(body) | Self::Whisper(body) | Self::Kick(body) | Self::Forbidden(body)) =
            self;
        body
    }

    /// The filter of the channel.
    fn is_allowed(&self) -> bool {
        let is_allowed = !matches!(self, Self::Forbidden(_));
        world(|world| world.truth.calls[self.body().call.expect("a call has an id")].is_sent = is_allowed);
        is_allowed
    }
}

/// The payload of all messages. Each kind of message uses some of the fields.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PaddedBody {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) call: Option<CallId>,
    /// For a retry: the earlier call that was refused with `not saved`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) retries: Option<CallId>,
    /// The room, and the number of broadcasts and pushes that it has made before this message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) place: Option<(RoomId, usize)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) snapshot: Option<Snapshot>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) reason: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    padding: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Snapshot {
    pub(super) member: u64,
    pub(super) changes: Vec<CallId>,
    /// Whether a newer generation of the room had begun to load when the snapshot was made.
    pub(super) is_outdated: bool,
    /// Whether one of the snapshot's changes was not in the store when the snapshot was made.
    pub(super) is_unsaved: bool,
}

impl PaddedBody {
    /// Creates a body. Some bodies get so much padding that they need two or three envelopes. The padding repeats its
    /// own length, so that the receiver can detect damage.
    pub(super) fn new(call: Option<CallId>, world: &mut World) -> Self {
        let words = if world.random.chance(world.large_percent) {
            MAX_ENVELOPE_BYTES / 4 * (1 + world.random.index(2))
        } else {
            0
        };
        let words = words + world.random.index(1 + words / 8);
        Self { call, padding: format!("{words:04}").repeat(words), ..Self::default() }
    }

    pub(super) fn is_whole(&self) -> bool {
        let words = self.padding.len() / 4;
        self.padding.is_empty() || self.padding == format!("{words:04}").repeat(words)
    }
}

pub(super) struct Board {
    id: RoomId,
    topic: usize,
    changes: Vec<CallId>,
    /// The changes whose replies wait for the next save.
    unanswered: Vec<CallId>,
    /// When the timer is due.
    deadline: Option<Instant>,
    /// Whether `handle_timer` has set the timer again without a delay. Waiting joins and calls may then run although
    /// the timer is due.
    is_timer_repeated: bool,
    has_failed_save: bool,
}

impl Board {
    /// Delays a callback now and then. During an `OutageKind::Callbacks`, the callback may also hang or panic.
    async fn stumble(&self, node: NodeId) {
        let time = world(|world| {
            if let Some(time) = world.next_stall.take() {
                world.note_fault(world.now + time, true);
                return Some(time);
            }
            if !world.is_hit(OutageKind::Callbacks) {
                return Some(if world.random.chance(8) { world.random.within(1..40) } else { 0 });
            }
            if world.random.chance(25) {
                world.truth.rooms[self.id].has_panicked = true;
                world.truth.reach("a room panics");
                return None;
            }
            let is_only_change = world.truth.rooms[self.id].unsaved_since == Some(world.now);
            if world.random.chance(if is_only_change { 50 } else { 8 }) {
                world.note_fault(world.now + 32_000, true);
                world.truth.rooms[self.id].has_hung = true;
                world.truth.reach("a callback hangs");
                world.truth.reach_if(is_only_change, "a callback hangs after the only unsaved change");
                return Some(Millis::MAX);
            }
            let longest = if world.random.chance(25) { 12_000 } else { 800 };
            let time = world.random.within(1..longest);
            world.note_fault(world.now + time, true);
            Some(time)
        });
        match time {
            None => std::panic::resume_unwind(Box::new("a planned panic")),
            Some(0) => {}
            Some(Millis::MAX) => std::future::pending().await,
            Some(time) => wait(node, time).await,
        }
    }

    /// Sets the timer in `percent` of 100 calls, often with a delay of zero.
    fn play_with_timer(&mut self, percent: u64, cx: &mut RoomContext<Self>) {
        let delay = world(|World { random, .. }| random.chance(percent).then(|| [0, 10, 300, 1_500][random.index(4)]));
        if let Some(delay) = delay.map(Duration::from_millis) {
            (self.deadline, self.is_timer_repeated) = (Some(Instant::now() + delay), false);
            cx.set_timer(delay);
        }
    }

    fn is_timer_due(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }

    fn check_timer(&self) {
        if self.is_timer_due() && !self.is_timer_repeated {
            world(|world| {
                world.truth.fail(RoomRule::Timer, format!("a request gets past the timer of room {}", self.id));
            });
        }
    }

    /// Records a broadcast or a push in `ScheduleRecord`, and returns its payload.
    fn announce(&self, to: Recipients, change: Option<CallId>) -> Payload {
        let body = world(|world| {
            let is_outdated = world.truth.is_outdated(self.id);
            let sent = &mut world.truth.rooms[self.id].sent;
            sent.push((to, is_outdated));
            PaddedBody { place: Some((self.id, sent.len() - 1)), ..PaddedBody::new(change, world) }
        });
        Payload::json(&body).expect("a body is JSON")
    }
}

impl Room for Board {
    type State = NodeId;
    type In = Edit;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        let topic = TOPICS.iter().position(|known| *known == topic.as_str()).expect("a known topic");
        let (node, generation) = (*cx.state(), cx.generation());
        world(|world| world.truth.note_load(node, topic, generation));
        let changes = store::load(node, topic, generation).await?;
        let id = world(|World { truth, .. }| {
            truth.rooms.push(RoomRecord { node, topic, generation, changes: changes.clone(), ..RoomRecord::default() });
            truth.rooms.len() - 1
        });
        let (unanswered, deadline, is_timer_repeated, has_failed_save) = Default::default();
        let mut board = Self { id, topic, changes, unanswered, deadline, is_timer_repeated, has_failed_save };
        board.play_with_timer(10, cx);
        Ok(board)
    }

    fn snapshot(&self, member: &Member) -> impl Serialize {
        world(|world| {
            let is_outdated = world.truth.is_outdated(self.id);
            if !is_outdated {
                world.truth.check_has_saved_changes(self.topic, &self.changes);
            }
            let (member, changes) = (member.id(), self.changes.clone());
            let is_unsaved = world.truth.unsaved_change(self.id, changes.len()).is_some();
            let snapshot = Some(Snapshot { member, changes, is_outdated, is_unsaved });
            PaddedBody {
                place: Some((self.id, world.truth.rooms[self.id].sent.len())),
                snapshot,
                ..PaddedBody::new(None, world)
            }
        })
    }

    async fn handle_call(&mut self, edit: Edit, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        assert!(!matches!(edit, Edit::Forbidden(_)), "a call gets past the filter");
        let body = edit.body();
        let call = body.call.expect("a call has an id");
        let members: BTreeSet<_> = cx.members().map(Member::id).collect();
        tracing::debug!(call, room = self.id, generation = cx.generation(), "a call runs");
        assert!(body.is_whole(), "the body of a call is damaged");
        self.check_timer();
        let is_known = body.retries.is_some_and(|first| self.changes.contains(&first));
        world(|World { truth, .. }| {
            truth.note_run(call, self.id);
            truth.reach_if(is_known && self.has_failed_save, "a retry finds its change while saves fail");
            if members != truth.rooms[self.id].members {
                truth.fail(RoomRule::Recovery, format!("{members:?} are not those that have joined and not left"));
            }
        });
        self.stumble(*cx.state()).await;
        match (&edit, from, members.iter().nth(call % members.len().max(1))) {
            _ if is_known => {}
            (Edit::Add(_), ..) => {
                self.changes.push(call);
                self.unanswered.push(call);
                world(|World { truth, now, .. }| {
                    truth.rooms[self.id].changes.push(call);
                    truth.rooms[self.id].unsaved_since.get_or_insert(*now);
                });
                cx.broadcast("added", self.announce(Recipients::All, Some(call)));
            }
            (Edit::Point(_), Some(from), _) => {
                cx.broadcast_from(from, "pointed", self.announce(Recipients::Except(from.id()), None));
            }
            (Edit::Kick(_), _, Some(member)) => {
                world(|World { truth, .. }| {
                    let is_ahead = truth.ahead.values().any(|ahead| ahead.member == *member);
                    truth.reach_if(is_ahead, "calls ahead: the room kicks the member");
                });
                cx.kick(*member);
            }
            (_, _, Some(to)) => cx.push(*to, "whispered", self.announce(Recipients::Only(*to), None)),
            _ => {}
        }
        if is_known || !matches!(edit, Edit::Add(_)) {
            cx.skip_save();
        }
        self.play_with_timer(15, cx);
        self.stumble(*cx.state()).await;
        let reply = world(|world| {
            world.truth.calls[call].is_outdated = world.truth.is_outdated(self.id);
            world.truth.calls[call].changes = self.changes.len();
            PaddedBody::new(Some(call), world)
        });
        Outcome::ok(Payload::json(&reply).expect("a body is JSON"))
    }

    async fn handle_join(&mut self, member: &Member, cx: &mut RoomContext<Self>) -> Result<(), Refusal> {
        self.check_timer();
        if !member.id().is_multiple_of(3) {
            cx.skip_save();
        }
        self.stumble(*cx.state()).await;
        if world(|world| world.is_hit(OutageKind::Callbacks)) {
            return Err(Refusal::reason("not now"));
        }
        world(|world| world.truth.rooms[self.id].members.insert(member.id()));
        if member.id().is_multiple_of(4) {
            cx.broadcast("joined", self.announce(Recipients::All, None));
        }
        Ok(())
    }

    async fn handle_leave(&mut self, member: &Member, cx: &mut RoomContext<Self>) {
        cx.skip_save();
        let was_member = world(|world| world.truth.rooms[self.id].members.remove(&member.id()));
        assert!(was_member, "a member leaves twice, or without a join");
        self.stumble(*cx.state()).await;
        if member.id().is_multiple_of(4) {
            cx.broadcast("left", self.announce(Recipients::All, None));
        }
    }

    /// Broadcasts at each tick, but only until the simulated faults end. If the ticks went on, the next broadcast would
    /// reveal each lost one, and the loss of a room's last broadcast would never be tested.
    async fn handle_tick(&mut self, _: Duration, cx: &mut RoomContext<Self>) {
        cx.skip_save();
        if world(|world| world.now < world.faults_until) {
            cx.broadcast("ticked", self.announce(Recipients::All, None));
        }
    }

    async fn handle_timer(&mut self, cx: &mut RoomContext<Self>) {
        cx.skip_save();
        assert!(self.is_timer_due(), "the timer runs early, or twice");
        self.deadline = None;
        self.play_with_timer(20, cx);
        self.is_timer_repeated = self.is_timer_due();
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        let unanswered = std::mem::take(&mut self.unanswered);
        world(|world| world.note_save(self.id));
        let was_timer_due = self.is_timer_due();
        self.has_failed_save = true;
        store::save(*cx.state(), self.topic, cx.generation(), self.changes.clone()).await?;
        self.has_failed_save = false;
        world(|World { truth, .. }| {
            truth.reach_if(self.is_timer_due() && !was_timer_due, "a timer becomes due during a save");
            if truth.saves_before_reply && truth.is_outdated(self.id) {
                unanswered.into_iter().for_each(|call| truth.calls[call].is_outdated = true);
            }
        });
        Ok(())
    }
}

impl Drop for Board {
    fn drop(&mut self) {
        world(|world| world.note_end(self.id));
    }
}

pub(super) struct BoardSocket(SocketNumber);

impl Socket for BoardSocket {
    type State = NodeId;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<BoardChannel>("board:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<NodeId>) -> Result<Self, Refusal> {
        Ok(world(|World { truth, .. }| {
            truth.sockets += 1;
            Self(truth.sockets)
        }))
    }

    fn id(&self) -> Option<String> {
        Some(self.0.to_string())
    }
}

/// Most of these channels send their pushes ahead, as an `AuthorizedChannel` does. The others make one call at a time,
/// as an application's own channel does.
struct BoardChannel(AuthorizedChannel<BoardSocket, Board>);

impl Channel for BoardChannel {
    type Socket = BoardSocket;
    type In = Edit;

    /// Enters the room, and sometimes waits before it replies. During an `OutageKind::Callbacks`, it may then refuse
    /// the join.
    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let (mut membership, snapshot) = enter(cx, Payload::empty()).await?;
        let mut filter: CallFilter<Board> = Box::new(Edit::is_allowed);
        if world(|world| world.random.chance(70)) {
            filter = membership.forward_pushes(cx, filter);
        }
        if let Some(time) = world(|world| world.random.chance(25).then(|| world.random.within(1..600))) {
            wait(*cx.state(), time).await;
            let (room, next) =
                snapshot.parse().ok().and_then(|body: PaddedBody| body.place).expect("a snapshot has a place");
            world(|World { truth, .. }| {
                let has_backlog = truth.rooms[room].node == *cx.state() && truth.rooms[room].sent.len() > next;
                truth.reach_if(has_backlog, "a broadcast waits for the reply to a join");
            });
            if world(|world| world.is_hit(OutageKind::Callbacks)) {
                return Err(Refusal::reason("not now"));
            }
        }
        Ok(Joined::with(Self(AuthorizedChannel::new(membership, filter)), snapshot))
    }

    async fn handle_in(&mut self, edit: Edit, _: &mut Context<Self>) -> Outcome {
        self.0.call(edit).await
    }
}
