//! Lists the clients on one worker and their channels, to inspect a running server. This must run between callbacks:
//! a connection whose callback is running would be missing.

use std::any::type_name;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use wingbeat_base::wall_time;
use wingbeat_transport as transport;
use wingbeat_transport::workers::{ConnectionId, Turn};

use super::open_socket::{OpenSocket, SocketState};
use super::slots::{SlotStage, TaskActivity, TopicSlot};
use super::{Multiplexer, SocketPhase};
use crate::delivery::UserConnection;
use crate::handle::{ChannelStatus, ListedChannel, ListedSocket};
use crate::long_poll::SessionHandler;
use crate::socket::Socket;

/// Lists the clients of one socket type on one worker. With `only`, lists only that client, and its channels.
pub(crate) fn list<S: Socket>(turn: &Turn, only: Option<ConnectionId>) -> Vec<(ListedSocket, Vec<ListedChannel>)> {
    let polled = turn.handlers::<SessionHandler>().filter_map(|(id, session)| Some((id, session.handler_of()?)));
    let multiplexers = turn.handlers::<Multiplexer<S>>().chain(polled);

    let mut listed = Vec::new();
    for (connection, multiplexer) in multiplexers {
        if only.is_some_and(|only| only != connection) {
            continue;
        }
        let SocketPhase::Open(client, state) = &multiplexer.phase else { continue };
        let socket = ListedSocket {
            connection,
            socket: type_name::<S>(),
            id: client.id.as_deref().map(str::to_owned),
            channels: state.slots.len(),
            waiting_bytes: turn.waiting_bytes(connection).unwrap_or(0),
        };
        let channels = if only.is_some() { channels(state) } else { Vec::new() };
        listed.push((socket, channels));
    }
    listed
}

impl OpenSocket<'_> {
    /// Describes this connection for the HTTP API. Topics that the client is still joining or leaving are left out.
    pub(super) fn describe(&self, cx: &transport::Context<'_>) -> UserConnection {
        let joined = self.slots.iter().filter(|slot| status(slot) == ChannelStatus::Joined);
        // The deadline comes from another clock. Rounding restores the whole second that the token has.
        let rounded = |remaining| unix_seconds(wall_time() + remaining + Duration::from_millis(500));
        UserConnection {
            node: self.pubsub().node_name().to_owned(),
            transport: self.client.transport_name().to_owned(),
            connected_at: self.client.connected_at,
            expires_at: self.expiry().map(|expiry| rounded(expiry.deadline.remaining())),
            waiting_bytes: cx.waiting_bytes(),
            topics: joined.map(|slot| slot.topic.to_string()).collect(),
        }
    }
}

pub(super) fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

fn channels(state: &SocketState) -> Vec<ListedChannel> {
    state.slots.iter().map(|slot| ListedChannel { topic: slot.topic.clone(), status: status(slot) }).collect()
}

fn status(slot: &TopicSlot) -> ChannelStatus {
    match &slot.stage {
        SlotStage::Idle(..) | SlotStage::Vacant => ChannelStatus::Joined,
        SlotStage::Busy(busy) => match busy.activity {
            TaskActivity::Subscribing(_) | TaskActivity::Joining(_) | TaskActivity::Replacing { .. } => {
                ChannelStatus::Joining
            }
            TaskActivity::Handling(..) => ChannelStatus::Joined,
            TaskActivity::Ending(_) => ChannelStatus::Leaving,
        },
    }
}
