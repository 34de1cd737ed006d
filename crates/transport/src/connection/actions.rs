//! Passes events to the rules in `life`, and carries out what they decide.
//!
//! A connection's `Life` decides about its pings, timeouts, pauses and closing, but does no IO. It returns `Action`s
//! instead, and this file performs them.

use crate::clock;
use crate::connection::ConnectionMut;
use crate::connection::life::{Action, LifeMut, PING_PAYLOAD, Recipient};
use crate::connection::turn_state::DeferredEvent;

impl ConnectionMut<'_> {
    /// Calls `change` with the connection's `Life`, carries out the actions that it asks for, and plans the next check.
    pub(crate) fn change_life<R>(&mut self, change: impl FnOnce(&mut LifeMut<'_>) -> R) -> R {
        let was_paused = self.life.is_paused();
        let was_open = self.life.is_open();
        let mut life = LifeMut {
            life: &mut self.connection.life,
            options: &self.connection.options,
            now: self.turn.deadlines.now,
            is_shutting_down: self.turn.is_shutting_down,
            actions: Vec::new(),
        };
        let result = change(&mut life);
        let actions = life.actions;
        if was_open && !self.life.is_open() && self.life.recipient() != Recipient::Callbacks {
            self.turn.credits.close(self.id());
        }
        self.finish_change(actions, was_paused);
        result
    }

    fn finish_change(&mut self, actions: Vec<Action>, was_paused: bool) {
        for action in actions {
            self.carry_out(action);
        }
        if was_paused && !self.life.is_paused() {
            self.read_again();
        }
        self.schedule_timers();
    }

    fn carry_out(&mut self, action: Action) {
        match action {
            Action::SendPing => self.send_own_ping(PING_PAYLOAD),
            Action::SendKeepAlivePing => {
                if let Some(keep_alive) = self.life.keep_alive_mut() {
                    let payload = keep_alive.next_payload(clock::now());
                    self.send_own_ping(&payload);
                }
            }
            Action::SendClose(frame) => self.send_close(frame),
            Action::DiscardOutput => self.read_without_output(),
            Action::EndCongestion => self.congested = false,
            Action::TellLoop => {
                let id = self.id();
                self.turn.events.push_back(DeferredEvent::InputEnds(id));
            }
            Action::ReportLimit(limit) => self.note_limit(limit.name()),
        }
    }

    fn send_own_ping(&mut self, payload: &[u8]) {
        // A Ping is a control frame, so it does not count as a message.
        let messages = 0;
        self.write_corked(messages, |connection, cork| {
            let _ = connection.protocol.send_ping(payload, cork);
        });
    }
}
