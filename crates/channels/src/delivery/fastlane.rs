//! The fastlane: a broadcast goes to the connections of its members without waking their channels, encoded at most
//! once per serializer, frame header included. Only channels that intercept the event, or have subscribed from another
//! topic, are woken.

use std::cell::OnceCell;
use std::collections::HashSet;
use std::sync::Arc;

use wingbeat_phoenix::{Topic, events};
use wingbeat_transport::{ConnectionId, Turn};
use wingbeat_websocket::CloseCode;

use super::broadcast::Broadcast;
use super::intercept::Intercepted;
use super::member::{Member, MemberId, SOCKET};
use super::registry::{DeliveryPath, Members, Registry};
use crate::reason::Reason;
use crate::serializers::SerializerId;

/// What a connection has to do about a broadcast that is not simply sent to the client.
pub(crate) enum SocketCommand {
    /// Passes it to the channel of this instance, which has joined another topic and subscribed to this one.
    HandleInfo(u32, Broadcast),
    /// Passes it to `handle_out` of the channel of this instance.
    HandleOut(u32, Arc<Intercepted>),
    /// Ends the channel of this instance for its room, after the work that waits for it.
    End(u32, &'static Reason),
    /// Ends the client's channel in this topic.
    Kick(Topic),
    /// Ends all channels of the client, whose connection is closing.
    Disconnect,
}

/// Sends `broadcast` to the members of one worker.
pub(crate) fn deliver(broadcast: &Broadcast, turn: &mut Turn) {
    if *broadcast.event() == *events::KICK {
        return kick(broadcast, turn);
    }
    deliver_to(broadcast, None, turn);
}

/// Like [`deliver`], but not to the members for which `excludes` is true. Returns the members that must get a message
/// of a history later, because they are congested.
pub(crate) fn deliver_to(
    broadcast: &Broadcast,
    excludes: Option<&dyn Fn(MemberId) -> bool>,
    turn: &mut Turn,
) -> Vec<Member> {
    let mut congested = Vec::new();
    let registry = turn.local::<Registry>();
    let is_excluded = |member: &Member| excludes.is_some_and(|excludes| excludes(member.id));
    registry.visit(broadcast.topic(), |members| {
        if members.any_special() {
            let path = |member: &Member| match is_excluded(member) {
                true => DeliveryPath::Nowhere,
                false => registry.path(member.lane, broadcast.event()),
            };
            send(broadcast, members, |member| path(member) == DeliveryPath::Direct, turn);
            congested = send_droppable(broadcast, members, &registry, is_excluded, turn);
            intercept(broadcast, members, |member| path(member) == DeliveryPath::ThroughChannel, turn);
        } else if excludes.is_some() {
            send(broadcast, members, |member| !is_excluded(member), turn);
        } else {
            send(broadcast, members, |_| true, turn);
        }
    });
    if *broadcast.event() == *events::DISCONNECT {
        disconnect(broadcast.topic(), turn);
    }
    registry.listeners(broadcast.topic(), |listener| {
        if !broadcast.is_not_for(listener.into()) {
            let command = SocketCommand::HandleInfo(listener.instance, broadcast.clone());
            turn.info(listener.connection, Box::new(command));
        }
    });
    congested
}

/// Closes the sockets with this id.
#[cold]
fn disconnect(id: &Topic, turn: &mut Turn) {
    for connection in sockets(id, turn) {
        // Further broadcasts may be delivered before the command, so close the connection here.
        turn.close(connection, CloseCode::GOING_AWAY, "");
        turn.info(connection, Box::new(SocketCommand::Disconnect));
    }
}

fn sockets(id: &Topic, turn: &mut Turn) -> HashSet<ConnectionId> {
    let of = |members: &Members| {
        members.iter().filter(|member| member.id.instance == SOCKET).map(|socket| socket.id.connection).collect()
    };
    turn.local::<Registry>().visit(id, of).unwrap_or_default()
}

/// Sends a kick to the sockets with this id.
fn kick(broadcast: &Broadcast, turn: &mut Turn) {
    let Ok(KickPayload { topic }) = broadcast.payload().parse() else { return };
    let (kicked, topic) = (sockets(broadcast.topic(), turn), Topic::from(topic));
    if kicked.is_empty() {
        return;
    }
    // Further broadcasts may be delivered before the commands.
    turn.local::<Registry>().mute(&topic, |member| member.instance != SOCKET && kicked.contains(&member.connection));
    for connection in kicked {
        turn.info(connection, Box::new(SocketCommand::Kick(topic.clone())));
    }
}

/// The payload of a kick.
#[derive(serde::Deserialize)]
struct KickPayload {
    topic: String,
}

/// Goes through the members once for each serializer that they use, which is usually one.
fn send(broadcast: &Broadcast, members: &Members, is_fast: impl Fn(&Member) -> bool, turn: &mut Turn) {
    let except = broadcast.except();
    for serializer in members.serializers() {
        let wants = |member: &&Member| {
            member.serializer == serializer
                && member.id.instance != SOCKET
                && Some(member.id) != except
                && is_fast(member)
        };
        send_to(broadcast, serializer, || members.iter().filter(wants).map(|member| member.id.connection), turn);
    }
}

pub(crate) fn send_to<I>(broadcast: &Broadcast, serializer: SerializerId, ids: impl Fn() -> I, turn: &mut Turn)
where
    I: Iterator<Item = ConnectionId>,
{
    if ids().next().is_some()
        && let Some(message) = broadcast.encoded(serializer)
    {
        let sent = turn.send_many(ids(), message);
        broadcast.telemetry().tally(turn.worker()).deliveries.add(sent as u64);
        if let Some(position) = broadcast.position_message(serializer) {
            turn.send_many(ids(), &position);
        }
    }
}

/// Sends to the members that may miss the broadcast if they are slow. Goes through all members once for each of their
/// lanes.
///
/// A message of a history is never dropped for a client that gets positions: a later position would hide the loss.
/// Returns those of these members that are congested, and did not get it.
fn send_droppable(
    broadcast: &Broadcast,
    members: &Members,
    registry: &Registry,
    is_excluded: impl Fn(&Member) -> bool,
    turn: &mut Turn,
) -> Vec<Member> {
    let (except, mut congested) = (broadcast.except(), Vec::new());
    for (lane, slow) in registry.dropping(members, broadcast.event()) {
        // The key of the broadcast is computed at most once, and only if a client is slow.
        let shedding = OnceCell::new();
        for serializer in members.serializers() {
            let wants = |member: &&Member| {
                member.lane == lane
                    && member.serializer == serializer
                    && Some(member.id) != except
                    && !is_excluded(member)
            };
            if broadcast.in_history().is_some() && broadcast.serializers().sends_positions(serializer) {
                let (slow, fast): (Vec<Member>, _) =
                    members.iter().filter(wants).partition(|member| turn.is_congested(member.id.connection));
                send_to(broadcast, serializer, || fast.iter().map(|member| member.id.connection), turn);
                congested.extend(slow);
                continue;
            }
            let to = members.iter().filter(wants).map(|member| (member.id.connection, member.id.instance));
            let mut to = to.peekable();
            if to.peek().is_some()
                && let Some(message) = broadcast.encoded(serializer)
            {
                let shedding = || *shedding.get_or_init(|| slow.shedding(broadcast));
                let sent = turn.send_many_shed(to, message, shedding);
                broadcast.telemetry().tally(turn.worker()).deliveries.add(sent as u64);
            }
        }
    }
    congested
}

/// Passes the broadcast to the channels that intercept it.
fn intercept(broadcast: &Broadcast, members: &Members, intercepts: impl Fn(&Member) -> bool, turn: &mut Turn) {
    let wants = |member: &&Member| intercepts(member) && !broadcast.is_not_for(member.id.into());
    // All channels of this worker share it, so that `Intercepted::once` works for all of them.
    let mut shared = None;
    for member in members.iter().filter(wants) {
        let intercepted: &Arc<Intercepted> =
            shared.get_or_insert_with(|| Arc::new(Intercepted::new(broadcast.clone())));
        let command = SocketCommand::HandleOut(member.id.instance, intercepted.clone());
        turn.info(member.id.connection, Box::new(command));
    }
}
