//! Tracks a channel's position in the history of its topic, and requests the missed messages when it rejoins
//! (`docs/protocol.md`).
//!
//! After each join the server sends the channel's starting position (`phx_history`), and then the missed messages. Each
//! message has a position, and so have replies to heartbeats. The session accepts a position only if the channel is
//! joined and has got its starting position. Messages that arrive earlier belong to a previous join. The server sends
//! them again after the current join, so the session drops them.

use serde::Deserialize;
use wingbeat_phoenix::{Incoming, Payload, Topic};

use super::cursor::HistoryCursor;
use super::{ChannelId, ProtocolSession, SessionAction};
use crate::history::{HistoryOptions, HistoryState, NO_POSITION};
use crate::state::ChannelState;

/// The payload of `phx_history`.
#[derive(Deserialize)]
struct HistoryEvent {
    state: Option<Box<str>>,
    #[serde(default)]
    missed: u64,
    at: Box<str>,
    #[serde(rename = "self")]
    client: Option<Box<str>>,
}

/// The response to a heartbeat, with the current position.
#[derive(Deserialize)]
struct HeartbeatResponse {
    at: Option<Box<str>>,
}

impl<A> ProtocolSession<A> {
    /// Sets what each later join of `channel` requests from the history. Without options, it requests nothing.
    pub(crate) fn set_history(&mut self, channel: ChannelId, options: Option<HistoryOptions>) {
        if let Some(record) = self.channels.get_mut(&channel) {
            record.cursor = options.map(HistoryCursor::new);
        }
    }

    /// Handles `phx_history`. A channel that has turned off the history ignores it.
    pub(super) fn handle_history(&mut self, incoming: &Incoming<'_>) {
        let Some(channel) = self.channel_for(incoming) else { return };
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let Some(cursor) = &mut record.cursor else { return };
        let Ok(event) = incoming.payload.parse::<HistoryEvent>() else { return };
        let missed = event.missed;
        let state = match event.state.as_deref() {
            Some("new") if cursor.has_rejoined_as_new() => Some(HistoryState::Gap { missed }),
            Some("new") => Some(HistoryState::New { missed }),
            Some("recovered") => Some(HistoryState::Recovered { missed }),
            Some("gap") => Some(HistoryState::Gap { missed }),
            _ => None,
        };
        if record.state == ChannelState::Joined && (cursor.is_confirmed || state.is_some()) {
            cursor.is_confirmed = true;
            if let Some(client) = event.client {
                cursor.client = Some(client);
            }
            cursor.move_to(&event.at);
            let not_kept = (&*event.at == NO_POSITION).then(|| event.at.clone());
            self.actions.push_back(SessionAction::HistoryMoved { channel, at: event.at, state });
            if let Some(at) = not_kept {
                // This topic has no history, so the channel must ignore the positions in replies to heartbeats, which
                // belong to other topics.
                cursor.is_confirmed = false;
                self.actions.push_back(SessionAction::HistoryMoved { channel, at, state: Some(HistoryState::NotKept) });
            }
        }
    }

    /// Returns the topic of `channel`, and whether the application has requested its history.
    pub(crate) fn history_request(&self, channel: ChannelId) -> Option<(&Topic, bool)> {
        let record = self.channels.get(&channel)?;
        Some((&record.topic, record.cursor.as_ref().is_some_and(HistoryCursor::is_explicit)))
    }

    /// Stores the history position of an event that has arrived for `channel`. Returns whether to deliver the event to
    /// the application. Returns false if the event arrives before the current join has got its starting position,
    /// because the server will send the event again.
    pub(super) fn handle_position(&mut self, channel: ChannelId, incoming: &Incoming<'_>) -> bool {
        let Some(at) = &incoming.message_ref else { return true };
        let Some(record) = self.channels.get_mut(&channel) else { return true };
        let Some(cursor) = &mut record.cursor else { return true };
        if !cursor.is_sent() {
            return true;
        }
        let is_current = record.state == ChannelState::Joined && cursor.is_confirmed;
        if is_current {
            cursor.move_to(at);
        }
        is_current
    }

    /// Moves each joined channel with history to the position in a heartbeat's response. Up to that position, the
    /// server has no further messages for this client.
    pub(super) fn handle_heartbeat_response(&mut self, response: &Payload) {
        if self.channels.values().all(|record| !record.cursor.as_ref().is_some_and(|cursor| cursor.is_confirmed)) {
            return;
        }
        let Ok(HeartbeatResponse { at: Some(at) }) = response.parse() else { return };
        for (channel, record) in &mut self.channels {
            if let Some(cursor) = &mut record.cursor
                && cursor.is_confirmed
                && record.state == ChannelState::Joined
            {
                cursor.move_to(&at);
                self.actions.push_back(SessionAction::HistoryMoved { channel: *channel, at: at.clone(), state: None });
            }
        }
    }
}
