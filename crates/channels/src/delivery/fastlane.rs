//! The fastlane: a broadcast goes to the connections of its members without waking their channels, encoded at most
//! once per serializer, frame header included. Only channels that intercept the event, or have subscribed from another
//! topic, are woken.
//!
//! Besides channels, the members of a topic include the sockets whose id is the topic's name. They have the instance
//! number `SOCKET`, and are members only so that logouts and kicks find them. Their clients get no broadcasts that way.

use std::cell::OnceCell;
use std::sync::Arc;

use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::{ConnectionId, Turn};
use wingbeat_websocket::CloseCode;

use super::broadcast::Broadcast;
use super::intercept::Intercepted;
use super::member::{Member, SOCKET};
use super::registry::{DeliveryPath, Registry};
use super::topic_members::TopicMembers;
use super::when_slow::PRESENCE_DIFF;
use crate::access::{RemovalCause, SessionId};
use crate::delivery::ConnectionQuestion;
use crate::reason::Reason;
use crate::serializers::SerializerId;

/// A command for the handler of a connection: work that the worker cannot do by just sending a frame to the client.
pub(crate) enum SocketCommand {
    /// Passes the broadcast to `handle_info` of the channel with this instance number. That channel has subscribed to
    /// the broadcast's topic in addition to its own.
    HandleInfo(u32, Broadcast),
    /// Passes the broadcast to `handle_out` of the channel with this instance number.
    HandleOut(u32, Arc<Intercepted>),
    /// Ends the channel with this instance number, after the work that already waits in its mailbox.
    End(u32, &'static Reason),
    /// Ends the client's channel in this topic. The number is the time at which the node has learnt of the kick.
    Kick(Topic, u64, RemovalCause),
    /// Ends the client's channel in this topic, or refuses its next join if it has none. A room has kicked the client
    /// after its channel had ended with `phx_error`, so the client joins again by itself.
    LateKick(Topic),
    /// Ends all channels of the client, whose connection is closing.
    Disconnect(RemovalCause),
    /// Closes the connection, because the node may have missed a message for the client, or a logout or kick of the
    /// client.
    FallenBehind,
    /// Asks the socket to describe its connection.
    Describe(ConnectionQuestion),
}

/// Sends `broadcast` to the members of one worker, each by the [`DeliveryPath`] that its delivery rules give for the
/// event.
pub(crate) fn send_to_members(broadcast: &Broadcast, registry: &Registry, turn: &mut Turn) {
    registry.visit(broadcast.topic(), |members| {
        if registry.is_direct_for_all(members, broadcast.event()) {
            send_to_all(broadcast, members, registry, turn);
        } else {
            let path = |member: &Member| registry.path(member.lane, broadcast.event());
            send_along(path, broadcast, members, registry, turn);
        }
    });
}

/// Sends `broadcast` to the members of its topic on one worker, and then to the channels that listen to that topic.
pub(crate) fn send_to_topic(broadcast: &Broadcast, registry: &Registry, turn: &mut Turn) {
    send_to_members(broadcast, registry, turn);
    notify_listeners(broadcast, registry, turn);
}

/// Sends `broadcast` directly to each of `members`.
#[inline]
pub(crate) fn send_to_all(broadcast: &Broadcast, members: &TopicMembers, registry: &Registry, turn: &mut Turn) {
    send_directly(broadcast, members, registry, |_| true, turn);
}

/// Sends `broadcast` to each of `members` in the way that `path` returns for the member. `path` may override a member's
/// delivery rules only with `Direct` or `Nowhere`.
pub(crate) fn send_along(
    path: impl Fn(&Member) -> DeliveryPath,
    broadcast: &Broadcast,
    members: &TopicMembers,
    registry: &Registry,
    turn: &mut Turn,
) {
    send_directly(broadcast, members, registry, |member| path(member) == DeliveryPath::Direct, turn);
    if members.any_special() {
        send_droppable(broadcast, members, registry, |member| path(member) == DeliveryPath::Droppable, turn);
        intercept(broadcast, members, |member| path(member) == DeliveryPath::ThroughChannel, turn);
    }
}

/// Passes `broadcast` to the channels that have subscribed to its topic in addition to their own. Call this after the
/// members have got it.
#[inline]
pub(crate) fn notify_listeners(broadcast: &Broadcast, registry: &Registry, turn: &mut Turn) {
    registry.listeners(broadcast.topic(), |listener| {
        if !broadcast.is_not_for(listener.into()) {
            let command = SocketCommand::HandleInfo(listener.instance, broadcast.clone());
            turn.info(listener.connection, Box::new(command));
        }
    });
}

/// Closes the sockets with this `id`, because their user was logged out: of one `session`, or else of all.
#[cold]
pub(crate) fn close_sockets(
    id: &Topic,
    session: Option<SessionId>,
    cause: RemovalCause,
    registry: &Registry,
    turn: &mut Turn,
) {
    for connection in sockets(id, registry) {
        if session.is_some_and(|session| session != registry.session(connection)) {
            continue;
        }
        // Close the connection now: further broadcasts may be delivered before its handler gets the `Disconnect`
        // command.
        turn.close(connection, CloseCode::GOING_AWAY, "");
        turn.info(connection, Box::new(SocketCommand::Disconnect(cause)));
    }
}

/// The connections of this worker whose socket has this id.
pub(crate) fn sockets(id: &Topic, registry: &Registry) -> Vec<ConnectionId> {
    let connections = |members: &TopicMembers| {
        members.iter().filter(|member| member.id.instance == SOCKET).map(|socket| socket.id.connection).collect()
    };
    registry.visit(id, connections).unwrap_or_default()
}

/// Kicks the sockets with this `id` from `topic`. The node has learnt of the kick at `time`.
pub(crate) fn stop_broadcasts(
    id: &Topic,
    topic: &Topic,
    time: u64,
    cause: RemovalCause,
    registry: &Registry,
    turn: &mut Turn,
) {
    for connection in sockets(id, registry) {
        // Stop the broadcasts to the channel now: more may be delivered before the handler gets the `Kick` command.
        registry.mute(topic, connection);
        turn.info(connection, Box::new(SocketCommand::Kick(topic.clone(), time, cause)));
    }
}

/// As [`send`], but withholds a presence diff from slow members. A message with a position is never withheld, because a
/// later position would hide the loss.
#[inline]
fn send_directly(
    broadcast: &Broadcast,
    members: &TopicMembers,
    registry: &Registry,
    is_direct: impl Fn(&Member) -> bool,
    turn: &mut Turn,
) {
    if broadcast.event() == PRESENCE_DIFF && broadcast.stamp().is_none() {
        send_diff(broadcast, members, registry, is_direct, turn);
    } else {
        send(broadcast, members, is_direct, turn);
    }
}

/// Sends a presence diff to the members for which `is_direct` holds, except those whose list is stale.
#[inline(never)]
fn send_diff(
    diff: &Broadcast,
    members: &TopicMembers,
    registry: &Registry,
    is_direct: impl Fn(&Member) -> bool,
    turn: &mut Turn,
) {
    let except = diff.except();
    let mut withheld = Vec::new();
    for member in members.iter() {
        let may_skip = member.list.is_some() && Some(member.id) != except && is_direct(member);
        if may_skip && !registry.stale_lists.admit(member, diff, turn) {
            withheld.push(member.id);
        }
    }
    withheld.sort_unstable();
    send(diff, members, |member| is_direct(member) && withheld.binary_search(&member.id).is_err(), turn);
}

/// Sends `broadcast` directly to the members for which `is_direct` holds. Iterates over the members once for each
/// serializer that they use, which is usually one.
fn send(broadcast: &Broadcast, members: &TopicMembers, is_direct: impl Fn(&Member) -> bool, turn: &mut Turn) {
    let except = broadcast.except();
    for serializer in members.serializers() {
        let wants = |member: &&Member| {
            member.serializer == serializer
                && member.id.instance != SOCKET
                && Some(member.id) != except
                && is_direct(member)
        };
        send_encoded(broadcast, serializer, || members.iter().filter(wants).map(|member| member.id.connection), turn);
    }
}

/// Sends `broadcast` to the connections that `ids` returns, which must all use `serializer`. Encodes nothing if there
/// are none.
pub(crate) fn send_encoded<I>(broadcast: &Broadcast, serializer: SerializerId, ids: impl Fn() -> I, turn: &mut Turn)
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

/// Sends `broadcast` to the members that may miss it if they are slow. Iterates over all members once for each set of
/// delivery rules ([`DeliveryLane`](super::DeliveryLane)) that allows dropping it.
fn send_droppable(
    broadcast: &Broadcast,
    members: &TopicMembers,
    registry: &Registry,
    is_droppable: impl Fn(&Member) -> bool,
    turn: &mut Turn,
) {
    let except = broadcast.except();
    for (lane, slow) in registry.dropping(members, broadcast.event()) {
        // Compute how the broadcast may be dropped at most once, and only if a client is slow. That may call the
        // application's function for the key of `WhenSlow::LatestByKey`.
        let shedding = OnceCell::new();
        for serializer in members.serializers() {
            let wants = |member: &&Member| {
                member.lane == lane
                    && member.serializer == serializer
                    && Some(member.id) != except
                    && is_droppable(member)
            };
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
}

/// Passes the broadcast to the channels that intercept it.
fn intercept(broadcast: &Broadcast, members: &TopicMembers, intercepts: impl Fn(&Member) -> bool, turn: &mut Turn) {
    let wants = |member: &&Member| intercepts(member) && !broadcast.is_not_for(member.id.into());
    // All channels of this worker share one `Intercepted`, so that they also share the results of `Intercepted::once`.
    let mut shared = None;
    for member in members.iter().filter(wants) {
        let intercepted: &Arc<Intercepted> =
            shared.get_or_insert_with(|| Arc::new(Intercepted::new(broadcast.clone())));
        let command = SocketCommand::HandleOut(member.id.instance, intercepted.clone());
        turn.info(member.id.connection, Box::new(command));
    }
}
