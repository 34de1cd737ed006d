//! Writes the multiplexer's own messages to the client, above all the replies that no channel has made.

use wingbeat_base::error_throttled;
use wingbeat_phoenix::{EncodeError, Message, Outgoing, Payload, Ref, events};
use wingbeat_transport::{self as transport, MessageKind};

use super::open_socket::OpenSocket;
use crate::refusal::Refusal;
use crate::socket::story;

impl OpenSocket<'_> {
    pub(super) fn reply(
        &self,
        join_ref: &Ref<'_>,
        message: &Message<'_>,
        status: &str,
        payload: Option<&Payload>,
        cx: &mut transport::Context<'_>,
    ) {
        if status != "ok" && story::is_enabled() {
            self.log_refusal(message, payload);
        }
        let join_ref = join_ref.clone();
        let message_ref = message.message_ref.clone();
        self.send(&Outgoing::Reply { join_ref, message_ref, topic: &message.topic, status, payload }, cx);
    }

    /// Logs that the server itself has refused `message` with this `payload`, if it is a join or a renewal.
    #[cold]
    pub(super) fn log_refusal(&self, message: &Message<'_>, payload: Option<&Payload>) {
        let refusal = || payload.cloned().map_or_else(Refusal::plain, Refusal::with);
        let topic = message.topic.as_str();
        match message.event.as_str() {
            Some(events::JOIN) => story::refused_join(self.client, topic, &refusal().to_string()),
            Some(events::REAUTH) => {
                let topic = topic.filter(|topic| *topic != events::PHOENIX);
                story::refused_renewal(self.client, topic, &refusal(), &Payload::empty());
            }
            _ => {}
        }
    }

    /// Sends an error reply to a malformed message, whose refs and topic are unknown.
    pub(super) fn refuse_malformed(&self, cx: &mut transport::Context<'_>) {
        let refusal = Refusal::reason("malformed message");
        let topic = &events::PHOENIX.into();
        let payload = refusal.payload();
        let reply = Outgoing::Reply { join_ref: Ref::NULL, message_ref: Ref::NULL, topic, status: "error", payload };
        self.send(&reply, cx);
    }

    /// Sends an error reply without calling a channel.
    pub(super) fn refuse(
        &self,
        join_ref: &Ref<'_>,
        message: &Message<'_>,
        reason: &str,
        cx: &mut transport::Context<'_>,
    ) {
        let refusal = Refusal::reason(reason);
        self.reply(join_ref, message, "error", refusal.payload(), cx);
    }

    /// Writes a message directly to the connection's output. The pushes of channels go through
    /// [`transport::ConnectionHandle`] instead. The transport keeps the messages of both paths in order.
    pub(super) fn send(&self, outgoing: &Outgoing<'_>, cx: &mut transport::Context<'_>) {
        if let Err(error) = self.try_send(outgoing, cx) {
            let _client = self.client.name_in_log();
            error_throttled!(error = error.to_string(), "cannot send a message to a client");
        }
    }

    /// Like [`send`](Self::send), but returns an error if the client's serializer cannot encode the message.
    pub(super) fn try_send(&self, outgoing: &Outgoing<'_>, cx: &mut transport::Context<'_>) -> Result<(), EncodeError> {
        let serializer = self.client.serializer();
        let kind = if serializer.is_binary(outgoing) { MessageKind::Binary } else { MessageKind::Text };
        // Ignore a full output or a closed connection: in both cases, `handle_close` will end the channels.
        cx.try_send_with(kind, |output| serializer.encode(outgoing, output)).unwrap_or(Ok(()))
    }
}
