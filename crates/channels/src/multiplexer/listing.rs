//! Lists the clients on one worker and their channels, to inspect a running server. This must run between callbacks:
//! a connection whose callback is running would be missing.

use std::any::type_name;

use wingbeat_transport::{ConnectionId, Turn};

use super::open_socket::SocketState;
use super::slots::{SlotStage, TaskActivity, TopicSlot};
use super::{Multiplexer, SocketPhase};
use crate::handle::{ChannelStatus, ListedChannel, ListedSocket};
use crate::long_poll::SessionHandler;
use crate::socket::Socket;

/// Lists the clients of one socket type on one worker. With `only`, lists only that client, and its channels.
pub(crate) fn list<S: Socket>(turn: &Turn, only: Option<ConnectionId>) -> Vec<(ListedSocket, Vec<ListedChannel>)> {
    let polled = turn.handlers::<SessionHandler>().filter_map(|(id, session)| Some((id, session.handler_of()?)));
    let of_interest =
        turn.handlers::<Multiplexer<S>>().chain(polled).filter(|(id, _)| only.is_none_or(|only| only == *id));
    let open = of_interest.filter_map(|(id, multiplexer)| match &multiplexer.phase {
        SocketPhase::Open(client, state) => Some((id, client, state)),
        SocketPhase::Opening(_) | SocketPhase::Closed(_) => None,
    });
    open.map(|(connection, client, state)| {
        let socket = ListedSocket {
            connection,
            socket: type_name::<S>(),
            id: client.id.as_deref().map(str::to_owned),
            channels: state.slots.len(),
            waiting_bytes: turn.waiting_bytes(connection).unwrap_or(0),
        };
        (socket, if only.is_some() { channels(state) } else { Vec::new() })
    })
    .collect()
}

fn channels(state: &SocketState) -> Vec<ListedChannel> {
    state.slots.iter().map(|slot| ListedChannel { topic: slot.topic.clone(), status: status(slot) }).collect()
}

fn status(slot: &TopicSlot) -> ChannelStatus {
    match &slot.stage {
        SlotStage::Idle(..) | SlotStage::Raw(..) | SlotStage::Vacant => ChannelStatus::Joined,
        SlotStage::Busy(busy) => match busy.activity {
            TaskActivity::Subscribing(_) | TaskActivity::Joining(_) | TaskActivity::Replacing { .. } => {
                ChannelStatus::Joining
            }
            TaskActivity::Handling(..) => ChannelStatus::Joined,
            TaskActivity::Ending(_) => ChannelStatus::Leaving,
        },
    }
}
