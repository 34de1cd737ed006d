//! Once the node has learnt of a logout, a kick or an expiry, no message of that client starts, and no join of it is
//! accepted. [`lost_right`](OpenSocket::lost_right) is this rule.
//!
//! The rule itself ends no channel. The event or the alarm that does so is already in the worker's inbox, behind the
//! earlier broadcasts, which the client must still get.

use wingbeat_phoenix::{Message, Outgoing, Ref, Topic, events};
use wingbeat_transport as transport;
use wingbeat_websocket::CloseCode;

use super::open_socket::OpenSocket;
use crate::channel::Right;
use crate::reason::Reason;
use crate::socket::LoginTime;
use crate::worker::StaleLogin;

impl OpenSocket<'_> {
    /// Why the client may no longer use its socket, or its channel in `topic`.
    #[inline]
    pub(super) fn lost_right(&self, topic: Option<&str>) -> Option<&'static Reason> {
        if self.has_expired() { Some(&Reason::Expired) } else { self.client.removal(topic) }
    }

    /// Gives the same rule to a channel that goes on without this socket.
    pub(super) fn right(&self, topic: &Topic, instance: u32) -> Right {
        Right::new(self.client, topic, instance, self.expiry().map(|expiry| expiry.deadline))
    }

    /// The application may have checked the login just before it was revoked. This can be found out only now, when a
    /// later `disconnect` finds the worker of this socket.
    pub(super) fn check_login(&mut self, LoginTime(at): LoginTime, cx: &mut transport::Context<'_>) {
        let Some(id) = self.client.id.as_deref() else { return };
        match self.client.mounted.removals.check_login(id, at, &self.client.checked) {
            Ok(()) => {}
            Err(StaleLogin::LoggedOut) => self.disconnect(CloseCode::GOING_AWAY, "", cx),
            Err(StaleLogin::Unknown) => self.handle_fallen_behind(cx),
        }
    }

    /// Answers a message of a client that has lost its right. Only a kick needs an answer: in the other cases, the
    /// connection is about to close.
    #[cold]
    pub(super) fn turn_away(&self, message: &Message<'_>, reason: &Reason, cx: &mut transport::Context<'_>) {
        let (Reason::Kicked, Some(topic)) = (reason, message.topic.as_str()) else { return };
        match message.event.as_str() {
            Some(events::JOIN) => {
                self.refuse(&message.join_ref, message, &reason.to_string(), cx);
                self.send(&Outgoing::Close { join_ref: message.join_ref.clone(), topic }, cx);
            }
            Some(events::LEAVE) => self.reply(&message.join_ref, message, "ok", None, cx),
            _ => self.refuse(&Ref::NULL, message, "unmatched topic", cx),
        }
    }

    /// Carries out a kick that the node has learnt of at `time`. Afterwards the client may join again.
    pub(super) fn handle_kick(&mut self, topic: &Topic, time: u64, cx: &mut transport::Context<'_>) {
        // The event of an earlier logout may still be on its way, and that logout must hold until then.
        if !self.client.is_logged_out() {
            self.client.checked.advance(time);
        }
        self.kick(topic, cx);
    }
}
