//! Once the node has learnt of a client's logout, kick or expiry, it handles no further message of that client, and
//! accepts no join from it. [`lost_right`](OpenSocket::lost_right) checks this rule: for each
//! message in `routing.rs`, and again wherever work has waited.
//!
//! The check itself ends no channel. An event or an alarm does that later. It is already in the worker's inbox, behind
//! the earlier broadcasts, which the client must still get.

use wingbeat_phoenix::{Message, Ref, Topic, events};
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use crate::access::{LoginTime, RemovalCause, SessionId, StaleLogin};
use crate::channel::AccessRight;
use crate::reason::Reason;
use crate::worker::Deliveries;

impl OpenSocket<'_> {
    /// Why the client may no longer use its socket, or its channel in `topic`: an expiry, a logout or a kick. `None`
    /// while it still may.
    #[inline]
    pub(super) fn lost_right(&self, topic: Option<&str>) -> Option<&'static Reason> {
        if self.has_expired() { Some(&Reason::Expired) } else { self.client.removal(topic) }
    }

    /// Creates the `AccessRight` for a channel that still runs callbacks after its client has left or disconnected.
    /// With it, the channel checks for a logout, a kick or an expiry by itself.
    pub(super) fn access_right(&self, topic: &Topic, instance: u32) -> AccessRight {
        let expires_at = self.expiry().map(|expiry| expiry.deadline);
        AccessRight::new(self.client, topic, instance, expires_at, self.forwarder(instance).cloned())
    }

    /// Closes a new socket if its user was logged out while `connect` was checking the login. This check must wait
    /// until the socket is open, because only from then on does a later `disconnect` reach the socket's worker.
    pub(super) fn check_login(&mut self, LoginTime(at): LoginTime, cx: &mut transport::Context<'_>) {
        let Some(id) = self.client.id.as_deref() else { return };
        let session = self.client.session.get();
        Deliveries::of(cx.turn()).set_session(self.client.connection.id(), session);
        match self.client.mounted.access.removals.check_login(id, session, at) {
            Ok(()) => {}
            Err(StaleLogin::LoggedOut) => self.handle_logout(RemovalCause::Request, cx),
            Err(StaleLogin::Unknown) => self.handle_fallen_behind(cx),
        }
    }

    /// Makes the connection belong to the session of the token that it has renewed with at `login_time`.
    pub(super) fn change_session(
        &mut self,
        session: SessionId,
        login_time: LoginTime,
        cx: &mut transport::Context<'_>,
    ) {
        if session != self.client.session.get() {
            self.client.session.set(session);
            self.check_login(login_time, cx);
        }
    }

    /// Answers a message of a client that was kicked, was logged out or has expired. Only a kicked client needs an
    /// answer: in the other cases, the connection is about to close.
    #[cold]
    pub(super) fn refuse_removed(&self, message: &Message<'_>, reason: &Reason, cx: &mut transport::Context<'_>) {
        if !reason.is_kick() {
            return;
        }
        let Some(topic) = message.topic.as_str() else { return };
        match message.event.as_str() {
            Some(events::JOIN) => {
                self.refuse(&message.join_ref, message, &self.told_reason(reason).to_string(), cx);
                self.send_close(message.join_ref.clone(), topic, reason, cx);
            }
            Some(events::LEAVE) => self.reply(&message.join_ref, message, "ok", None, cx),
            _ => self.refuse(&Ref::NULL, message, "unmatched topic", cx),
        }
    }

    /// Carries out a kick that the node has learnt of at `time`. Afterwards the client may join again.
    pub(super) fn handle_kick(
        &mut self,
        topic: &Topic,
        time: u64,
        cause: RemovalCause,
        cx: &mut transport::Context<'_>,
    ) {
        // Record that all logouts and kicks up to `time` have been applied to this client, unless a logout is still
        // pending. The command that closes the connection may still be on its way, and the client must count as logged
        // out until it arrives.
        if !self.client.is_logged_out() {
            self.client.checked.advance(time);
        }
        match cause {
            RemovalCause::Request => {
                self.kick_returning_client(topic);
                self.end_kicked_channel(topic, Reason::Kicked, cx);
            }
            RemovalCause::Revocation => {
                self.expect_return(topic);
                self.end_kicked_channel(topic, Reason::Revoked, cx);
            }
        }
    }
}
