//! Decodes a client's message, and passes it on to `routing.rs`.

use wingbeat_phoenix::{DecodeError, PayloadCheck, Serializer as _, UncheckedMessage, V2Json};
use wingbeat_transport as transport;
use wingbeat_websocket::CloseCode;

use super::admission::Admission;
use super::open_socket::OpenSocket;
use super::routing::MessageRoute;
use crate::serializers::with_scratch;

impl OpenSocket<'_> {
    pub(super) fn handle_message(&mut self, message: transport::Message<'_>, cx: &mut transport::Context<'_>) {
        if self.ignores_messages(cx) {
            return;
        }

        // Split the message into its fields, without checking that its payload is JSON.
        let unchecked = match message {
            transport::Message::Text(text) => self.client.serializer().decode_unchecked(text),
            transport::Message::Binary(_) => None,
        };
        if let Some(unchecked) = &unchecked
            && self.try_unchecked_push(unchecked, cx)
        {
            return;
        }
        // Whatever an expired client sends closes its connection, even if the timer has not fired yet.
        if self.has_expired() {
            return self.expire(cx);
        }

        let handled = with_scratch(|scratch| {
            // Reuse those fields if a scan accepts the payload. Otherwise decode the whole message.
            let scanned = unchecked.and_then(UncheckedMessage::scan);
            let check = if scanned.is_some() { PayloadCheck::Readable } else { PayloadCheck::Valid };
            let message = match (scanned, message) {
                (Some(scanned), _) => scanned,
                (None, transport::Message::Text(text)) => self.client.serializer().decode_text(text, scratch)?,
                (None, transport::Message::Binary(bytes)) => self.client.serializer().decode_binary(bytes, scratch)?,
            };
            // An answer to a question of the application needs neither the rate limits nor routing.
            if self.take_answer(&message, cx) {
                return Ok(Admission::Admitted);
            }
            let admission = self.admit(&message, cx);
            if admission == Admission::Admitted {
                self.handle_checked(&message, check, cx);
                self.apply_backpressure_if_large(message.len(), cx);
            }
            Ok::<_, DecodeError>(admission)
        });
        match handled {
            Ok(Admission::TooMany) => self.disconnect(CloseCode::POLICY, "rate limited", cx),
            Ok(_) if self.must_leave => self.send_away(cx),
            Ok(_) => {}
            Err(error) => self.handle_malformed(&error.outline(), self.advice(message, &error), cx),
        }
    }

    /// Saves a pass over the most frequent message, a push to an idle channel: the channel parses the payload straight
    /// from the frame, without a check that it is JSON. Returns `false`, and changes nothing, in all other cases.
    ///
    /// The docs of `Channel::In` name the two effects. A type whose `Deserialize` ignores errors may accept text that
    /// is not JSON, although that text never reaches the application or another client. And a payload that the type
    /// rejects is deserialized a second time.
    #[inline]
    fn try_unchecked_push(&mut self, message: &UncheckedMessage<'_>, cx: &mut transport::Context<'_>) -> bool {
        if self.admits_every_push()
            && let Some(event) = message.event.as_str()
            && let MessageRoute::Push(index) = self.route(message.topic.as_str(), Some(event), &message.join_ref)
            && self.start_unchecked_push(index, event, message, cx)
        {
            self.apply_backpressure_if_large(message.len(), cx);
            return true;
        }
        false
    }

    /// Returns advice for a client that speaks version 2 of the protocol without having asked for it. A client that
    /// has joined a topic does speak the version of its connection.
    #[cold]
    fn advice(&self, message: transport::Message<'_>, error: &DecodeError) -> Option<&'static str> {
        let transport::Message::Text(text) = message else { return None };
        if !matches!(error, DecodeError::Json(_)) {
            return None;
        }
        let speaks_version_2 = self.slots.len() == 0 && V2Json.decode_text(text, &mut Vec::new()).is_ok();
        speaks_version_2.then_some("add vsn=2.0.0 to the URL")
    }

    /// Handles a malformed message: replies with an error, or closes the connection if the client has exceeded
    /// `max_malformed`.
    fn handle_malformed(
        &mut self,
        error: &dyn std::fmt::Display,
        advice: Option<&str>,
        cx: &mut transport::Context<'_>,
    ) {
        let limit = self.client.mounted.options.max_malformed;
        let malformed = self.rare.as_ref().map_or(0, |rare| rare.malformed);
        if malformed < limit {
            self.rare().malformed += 1;
            let client = self.client.name_in_log();
            tracing::debug!(error = error.to_string(), advice, "ignoring a malformed message from a client");
            client.exit();
            return self.refuse_malformed(cx);
        }
        let code = if limit == 0 { CloseCode::INTERNAL_ERROR } else { CloseCode::POLICY };
        if let Some(suppressed) = transport::hooks::count_limit("malformed") {
            let _client = self.client.name_in_log();
            tracing::warn!(
                error = error.to_string(), advice, %code, suppressed,
                "closing the connection: the client sent a malformed message"
            );
        }
        self.disconnect_for("malformed message", code, advice.unwrap_or_default(), cx);
    }
}
