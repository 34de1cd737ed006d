//! A client of one topic that speaks the Phoenix protocol. It compares each message with what its room has really sent.

use std::hash::Hash as _;

use serde::Deserialize;
use serde_json::value::RawValue;
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::TestSocket;
use wingbeat_transport::{Message, OwnedMessage};

use super::application::{PaddedBody, Snapshot};
use super::truth::{CallId, MemberAhead, Recipients, RoomId, RoomRule, ScheduleRecord, SocketNumber, TOPICS};
use super::world::{Millis, NodeId, World, world};

/// After this time without a reply, the client leaves and joins again, as npm `phoenix` does.
const JOIN_TIMEOUT: Millis = 10_000;

#[derive(Default)]
pub(super) struct BoardClient {
    pub(super) topic: usize,
    pub(super) connection: Option<(NodeId, TestSocket)>,
    /// The number of the client's latest socket.
    pub(super) socket: SocketNumber,
    pub(super) view: Option<BoardView>,
    /// When the client sends its next join. `None` while it is a member.
    pub(super) join_at: Option<Millis>,
    /// The last call for which the client got an `ok` reply.
    pub(super) confirmed: Option<CallId>,
    /// The number of joins that the client has sent. It is also the `join_ref` of the last join.
    joins: u64,
    awaits_join: bool,
    /// The last call since the last join.
    called: Option<CallId>,
    /// The calls since the last join that have no reply yet.
    waiting: Vec<CallId>,
    /// The `join_ref` and the call of the last reply.
    replied: Option<(u64, CallId)>,
    /// A call that was refused with `not saved`. The next `add` repeats it.
    unsaved: Option<CallId>,
}

/// A member's view of its room.
#[derive(Debug)]
pub(super) struct BoardView {
    pub(super) room: RoomId,
    pub(super) member: u64,
    join_ref: u64,
    /// The index in `RoomRecord::sent` of the room's first message that this member has not seen, either in its
    /// snapshot or as a message.
    next: usize,
    changes: Vec<CallId>,
}

#[derive(Deserialize)]
struct BoardReply<'a> {
    status: &'a str,
    response: PaddedBody,
}

impl BoardView {
    /// The index of the next message that the room has sent to this member.
    fn expected(&self, truth: &ScheduleRecord) -> Option<usize> {
        let sent = &truth.rooms[self.room].sent;
        (self.next..sent.len()).find(|index| sent[*index].0.include(self.member))
    }

    /// Whether the member has the state of the room's owner.
    pub(super) fn is_current(&self, truth: &ScheduleRecord) -> bool {
        let room = &truth.rooms[self.room];
        !room.has_ended
            && !truth.is_outdated(self.room)
            && self.expected(truth).is_none()
            && self.changes == room.changes
    }
}

/// The methods with which the simulated client sends messages to the server.
impl BoardClient {
    pub(super) fn new(topic: usize, join_at: Millis) -> Self {
        Self { topic, join_at: Some(join_at), ..Self::default() }
    }

    pub(super) fn node(&self) -> Option<NodeId> {
        self.connection.as_ref().map(|(node, _)| *node)
    }

    /// Sends a join. If the client is already a member, the server replaces its channel.
    pub(super) fn join(&mut self, now: Millis) {
        if self.awaits_join {
            self.leave();
        }
        (self.joins, self.called) = (self.joins + 1, None);
        self.waiting.clear();
        (self.awaits_join, self.join_at) = (true, Some(now + JOIN_TIMEOUT));
        self.send("join", "phx_join", "{}");
    }

    /// Sends a leave. The client joins again some time after its channel has ended.
    pub(super) fn leave(&mut self) {
        self.send("leave", "phx_leave", "{}");
    }

    /// Sends a call, if the client is a member. `event` names an [`Edit`](super::application::Edit).
    pub(super) fn call(&mut self, event: &str) {
        if self.view.is_some() {
            let (call, body) = world(|world| {
                let call = world.truth.new_call();
                if event != "forbidden" {
                    world.truth.calls[call].previous = self.called.replace(call);
                }
                self.waiting.push(call);
                let mut body = PaddedBody::new(Some(call), world);
                body.retries = self.unsaved.take_if(|_| event == "add");
                (call, body)
            });
            self.send(&call.to_string(), event, &serde_json::to_string(&body).expect("a body is JSON"));
        }
    }

    pub(super) fn disconnect(&mut self) {
        (self.connection, self.view, self.awaits_join) = (None, None, false);
        world(|world| {
            let was_ahead = world.truth.ahead.remove(&self.socket).is_some();
            world.truth.reach_if(was_ahead, "calls ahead: the client disconnects");
            self.plan_join(world, 500);
        });
    }

    fn plan_join(&mut self, world: &mut World, longest: Millis) {
        self.join_at = Some(world.now + world.random.within(longest / 4..longest));
    }

    fn send(&self, message_ref: &str, event: &str, payload: &str) {
        let Some((node, socket)) = &self.connection else { return };
        let text = format!(r#"["{}","{message_ref}","{}","{event}",{payload}]"#, self.joins, TOPICS[self.topic]);
        tracing::debug!(node, "a client sends {text:.100}");
        // If the connection is closed, `receive` notices it.
        let _ = memory_client(socket).send(Message::Text(&text));
    }
}

/// The methods with which the simulated client receives and checks the server's messages.
impl BoardClient {
    /// Handles all messages that have arrived.
    pub(super) fn receive(&mut self) {
        let Some((node, socket)) = self.connection.clone() else { return };
        while let Some(message) = memory_client(&socket).try_recv() {
            let OwnedMessage::Text(text) = message else { panic!("expected text, got {message:?}") };
            tracing::debug!(node, connection = ?socket.connection(), "a client gets {:.200}", &*text);
            world(|world| (world.now, &*text).hash(&mut world.truth.trace));
            self.handle_message(node, &text);
        }
        world(|world| self.note_calls_ahead(node, &mut world.truth));
        if memory_client(&socket).is_over() {
            self.disconnect();
        }
    }

    fn note_calls_ahead(&self, node: NodeId, truth: &mut ScheduleRecord) {
        truth.ahead.remove(&self.socket);
        if let Some(BoardView { room, member, .. }) = self.view
            && self.waiting.iter().filter(|call| truth.calls[**call].is_sent).count() > 1
        {
            truth.ahead.insert(self.socket, MemberAhead { member, node, room });
        }
    }

    fn check_reply_order(&mut self, join_ref: u64, call: CallId, reason: &str, truth: &mut ScheduleRecord) {
        if self.replied.replace((join_ref, call)).is_some_and(|(last_join, last)| last_join == join_ref && last >= call)
        {
            truth.fail(RoomRule::Order, format!("the reply to call {call} comes after that to a later one"));
        }
        let is_amid_calls = reason == "unauthorized" && truth.ahead.contains_key(&self.socket);
        truth.reach_if(is_amid_calls, "calls ahead: a filter refuses a call");
        self.waiting.retain(|other| *other != call);
    }

    fn handle_message(&mut self, node: NodeId, text: &str) {
        let (join_ref, message_ref, _, event, payload): (Option<&str>, Option<&str>, &str, &str, &RawValue) =
            serde_json::from_str(text).expect("a Phoenix message");
        let join_ref = join_ref.and_then(|join_ref| join_ref.parse().ok());
        match event {
            "phx_reply" => {
                let BoardReply { status, response } = serde_json::from_str(payload.get()).expect("a reply");
                assert!(response.is_whole(), "the body of a reply is damaged");
                let call = message_ref.and_then(|call| call.parse().ok());
                if let Some((join_ref, call)) = join_ref.zip(call) {
                    world(|world| self.check_reply_order(join_ref, call, &response.reason, &mut world.truth));
                }
                world(|world| match (message_ref, join_ref, call) {
                    (Some("join"), Some(join_ref), _) => self.handle_join_reply(node, join_ref, response, world),
                    (_, _, Some(call)) if status != "ok" => {
                        self.unsaved = (response.reason == "not saved").then_some(call);
                        world.truth.check_refused(call, &response.reason);
                    }
                    (_, _, Some(call)) if response.call == Some(call) => {
                        self.confirmed = Some(call);
                        world.truth.check_confirmed(call);
                        world.truth.check_no_hole(call);
                    }
                    (_, _, Some(call)) => {
                        world.truth.fail(RoomRule::AtMostOnce, format!("call {call} gets {response:?}"));
                    }
                    _ => {}
                });
            }
            "phx_error" | "phx_close" => world(|world| {
                world.truth.reach_if(event == "phx_error", "a channel ends with phx_error");
                self.view.take_if(|view| Some(view.join_ref) == join_ref);
                if join_ref == Some(self.joins) {
                    self.awaits_join = false;
                    self.plan_join(world, 1_000);
                }
            }),
            _ => {
                let body = serde_json::from_str(payload.get()).expect("a body");
                world(|world| self.handle_change(node, &body, &mut world.truth));
            }
        }
    }

    fn handle_join_reply(&mut self, node: NodeId, join_ref: u64, reply: PaddedBody, world: &mut World) {
        if let Some(((room, next), snapshot)) = reply.place.zip(reply.snapshot) {
            let (Snapshot { member, changes, is_outdated, is_unsaved }, truth) = (snapshot, &mut world.truth);
            truth.check_owner(is_outdated, room, "a snapshot");
            truth.check_reported(room, changes.len());
            let was_held = is_unsaved && truth.saves_before_reply && truth.rooms[room].node != node;
            truth.reach_if(was_held, "a snapshot for another node waits for a save");
            self.view = Some(BoardView { room, member, join_ref, next, changes });
        }
        if join_ref == self.joins {
            (self.awaits_join, self.join_at) = (false, None);
            if self.view.take_if(|view| view.join_ref != join_ref).is_some() || self.view.is_none() {
                self.plan_join(world, 2_000);
            }
        }
    }

    fn handle_change(&mut self, node: NodeId, body: &PaddedBody, truth: &mut ScheduleRecord) {
        let (room, index) = body.place.expect("a broadcast has a place");
        let (recipients, was_outdated) = truth.rooms[room].sent[index];
        truth.check_owner(was_outdated, room, "a broadcast");
        let is_next =
            |view: &&mut BoardView| view.room == room && view.expected(truth) == Some(index) && body.is_whole();
        let Some(view) = self.view.as_mut().filter(is_next) else {
            return truth
                .fail(RoomRule::View, format!("a client gets message {index} of room {room} with {:?}", self.view));
        };
        let is_left_out =
            truth.rooms[room].sent[view.next..index].iter().any(|(to, _)| matches!(to, Recipients::Except(_)));
        truth.reach_if(is_left_out, "a member is left out of a broadcast");
        match recipients {
            Recipients::Only(_) => truth.reach("a member gets a push"),
            _ => truth.reach_if(truth.rooms[room].node != node, "a member gets a broadcast from another node"),
        }
        view.next = index + 1;
        view.changes.extend(body.call);
    }
}
