//! Carries out the commands of the application's handles.

use std::sync::Arc;

use super::SocketDriver;
use crate::callback::call;
use crate::dispatcher::ChannelEntry;
use crate::inbox::{DriverCommand, Responder};
use crate::listeners::{ChannelListeners, SocketListener};
use crate::state::SocketState;
use crate::system::Instant;

impl SocketDriver {
    pub(super) fn handle_command(&mut self, command: DriverCommand, now: Instant) {
        let is_state_call = command.is_state_call();
        let session = &mut self.dispatcher.session;
        match command {
            DriverCommand::Add { channel, topic, payload } => {
                session.add(channel, topic.clone());
                if let Some(rights) = session.rights(channel) {
                    rights.has_function = payload.is_function();
                }
                self.dispatcher.channels.insert(
                    channel,
                    ChannelEntry {
                        topic,
                        failed_joins: 0,
                        listeners: ChannelListeners::new(channel, self.inbox.clone()),
                        payload,
                        payload_call: None,
                        renewal_calls: Arc::default(),
                    },
                );
            }
            DriverCommand::RequestHistory { channel, options } => session.set_history(channel, options),
            DriverCommand::Join { channel, timeout, answer } => {
                session.join(channel, answer, timeout.unwrap_or(self.options.timeout), now);
            }
            DriverCommand::Push { channel, message, answer } => session.push(channel, message, answer, now),
            DriverCommand::Overflow(channel) => session.handle_overflow(channel, now),
            DriverCommand::Leave { channel, timeout, answer } => {
                self.send_ready_answers(Some(channel));
                self.dispatcher.session.leave(channel, answer, timeout.unwrap_or(self.options.timeout), now);
            }
            DriverCommand::Listen { channel, listener } => {
                if let Some(entry) = self.dispatcher.channels.get_mut(&channel) {
                    entry.listeners.add(listener);
                    self.dispatcher.has_hooks |= entry.listeners.has_hook();
                }
            }
            DriverCommand::ListenToSocket(mut listener) => {
                if let SocketListener::Open(_, callback) = &mut listener
                    && session.state() == SocketState::Open
                {
                    call(callback);
                }
                self.dispatcher.listeners.add(listener);
            }
            DriverCommand::Forget { channel: None, callback, .. } => self.dispatcher.listeners.forget(callback),
            DriverCommand::Forget { channel: Some(channel), callback, event } => {
                if let Some(entry) = self.dispatcher.channels.get_mut(&channel) {
                    entry.listeners.forget(callback, event.as_deref());
                }
            }
            DriverCommand::Ping(answer) => session.ping(Responder::Ping(answer, now)),
            DriverCommand::Reauth(answer) => {
                self.credentials.handle_demand();
                session.renew(answer, now);
            }
            DriverCommand::AwaitRenewed(answer) => session.await_renewed(answer, now),
            DriverCommand::Connect => {
                session.connect(now);
                // Let the waiting calls of `disconnect` return now. They wait until there is no connection, and the
                // socket is about to connect again.
                self.disconnect_waiters.clear();
            }
            DriverCommand::Disconnect { code, reason, done } => {
                self.send_ready_answers(None);
                self.dispatcher.session.disconnect(code, reason, now);
                self.disconnect_waiters.push(done);
            }
        }
        self.publish_states(is_state_call);
        // Carry out the actions of this command now, so that the next command sees all its effects.
        self.run_actions();
    }
}
