//! The browser's `WebSocket`. Its events wait in a queue until the socket's task takes them. The queue needs no limit:
//! the browser runs the task after each event, before it delivers the next one.

use std::time::Duration;

use futures_util::future::OptionFuture;
use js_sys::{Array, Function, Uint8Array};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use wasm_bindgen::closure::Closure;
use wasm_bindgen::{JsCast as _, JsValue};
use web_sys::{BinaryType, CloseEvent, Event, MessageEvent, console};
use wingbeat_websocket::{CloseCode, CloseFrame, Message, Received};

use super::global::to_error;
use super::network::NetworkOptions;
use super::time::{Sleep, sleep, timeout};
use crate::error::{BoxError, PushError};
use crate::state::ConnectionEnd;

/// How long connecting and the opening handshake may take together. Without this timeout, browsers wait for minutes.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a closing connection may send nothing before it counts as lost.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct WebSocket {
    socket: web_sys::WebSocket,
    events: UnboundedReceiver<Event>,
    /// Adds the browser's events to `events`.
    listener: Closure<dyn FnMut(Event)>,
    received: Option<Received<'static>>,
    /// While the connection closes: the timeout, and the size of the output when the timeout began.
    closing: Option<(Sleep, u32)>,
    end: Option<ConnectionEnd>,
}

impl WebSocket {
    /// The client cannot pause reading, because the browser reads whatever the server sends.
    pub(crate) const CAN_PAUSE: bool = false;
    /// The browser does not show the status of a failed handshake.
    pub(crate) const HIDES_STATUS: bool = true;
    /// The browser reports a message only when all of it has arrived.
    pub(crate) const SHOWS_PARTS: bool = false;

    /// Opens a WebSocket at `url`. Dropping the future cancels the attempt.
    pub(crate) async fn connect(_: NetworkOptions, url: &str, subprotocols: Vec<String>) -> Result<Self, BoxError> {
        let subprotocols: Array = subprotocols.into_iter().map(JsValue::from).collect();
        let socket = web_sys::WebSocket::new_with_str_sequence(url, &subprotocols).map_err(to_error)?;
        socket.set_binary_type(BinaryType::Arraybuffer);
        let (sender, events) = unbounded_channel();
        let listener = Closure::new(move |event| drop(sender.send(event)));
        let mut this = Self { socket, events, listener, received: None, closing: None, end: None };
        this.set_listener(Some(this.listener.as_ref().unchecked_ref()));
        match timeout(OPEN_TIMEOUT, this.events.recv()).await? {
            Some(event) if event.type_() == "open" => Ok(this),
            _ => Err("the WebSocket did not open; the browser shows the reason only in its console".into()),
        }
    }

    pub(crate) async fn ready(&mut self) -> bool {
        while self.received.is_none() && self.end.is_none() {
            let overdue = OptionFuture::from(self.closing.as_mut().map(|(timeout, _)| timeout));
            tokio::select! {
                biased;
                Some(event) = self.events.recv() => self.handle_event(&event),
                Some(()) = overdue => self.handle_close_timeout(),
            }
        }
        self.end.is_none()
    }

    pub(crate) fn waiting_bytes(&self) -> usize {
        self.socket.buffered_amount() as usize
    }

    pub(crate) fn take_received(&mut self) -> Option<Received<'_>> {
        self.received.take()
    }

    pub(crate) fn feed(&mut self, message: Message<'_>) -> Result<(), PushError> {
        // Fail if the WebSocket is not open: the browser would discard the message without an error.
        if self.socket.ready_state() != web_sys::WebSocket::OPEN {
            return Err(PushError::Lost);
        }
        let sent = match message {
            Message::Text(text) => self.socket.send_with_str(text),
            Message::Binary(bytes) => self.socket.send_with_u8_array(bytes),
        };
        sent.map_err(|_| PushError::Lost)
    }

    /// Starts the closing handshake. The browser still sends the waiting output, but delivers no further messages.
    pub(crate) fn close(&mut self, code: CloseCode, reason: &str) {
        // Closing cannot fail here. The browser throws only for a code that `may_send` rejects, or for a reason that is
        // too long, and `CloseFrame` shortens the reason.
        let _ = if may_send(code) {
            self.socket.close_with_code_and_reason(code.value(), CloseFrame::new(code, reason).reason())
        } else {
            self.socket.close()
        };
        self.closing = Some((sleep(CLOSE_TIMEOUT), self.socket.buffered_amount()));
    }

    pub(crate) fn outcome(&self) -> Option<ConnectionEnd> {
        self.end.clone()
    }

    fn handle_event(&mut self, event: &Event) {
        if let Some(message) = event.dyn_ref::<MessageEvent>() {
            let data = message.data();
            self.received = Some(match data.as_string() {
                Some(text) => Received::Text(text.into()),
                None => Received::Binary(Uint8Array::new(&data).to_vec().into()),
            });
        } else if let Some(close) = event.dyn_ref::<CloseEvent>() {
            let code = match CloseCode::new(close.code()) {
                Some(code) => code,
                None if close.code() == CloseCode::NO_STATUS.value() => CloseCode::NO_STATUS,
                None => CloseCode::ABNORMAL,
            };
            self.end = Some(ConnectionEnd { code, reason: close.reason() });
        }
    }

    /// Restarts the close timeout if the waiting output has shrunk, which shows that the server still reads. Otherwise
    /// ends the connection as lost.
    fn handle_close_timeout(&mut self) {
        let waiting = self.socket.buffered_amount();
        if self.closing.take().is_some_and(|(_, before)| waiting < before) {
            self.closing = Some((sleep(CLOSE_TIMEOUT), waiting));
        } else {
            self.end = Some(ConnectionEnd { code: CloseCode::ABNORMAL, reason: String::new() });
        }
    }

    /// Sets or removes the listener for all events. `error` matters only before `open`, where it ends the attempt:
    /// not every browser lets `close` follow it.
    fn set_listener(&self, listener: Option<&Function>) {
        self.socket.set_onopen(listener);
        self.socket.set_onmessage(listener);
        self.socket.set_onerror(listener);
        self.socket.set_onclose(listener);
    }
}

impl Drop for WebSocket {
    fn drop(&mut self) {
        self.set_listener(None);
        // Close the connection in any case. The call has no effect on a connection that is already closing or closed.
        let _ = self.socket.close();
    }
}

/// A browser hides the status of a refused handshake.
pub(crate) const fn refusal_status(_: &BoxError) -> Option<u16> {
    None
}

/// A browser hides the response to a refused handshake.
pub(crate) const fn retry_after(_: &BoxError) -> Option<Duration> {
    None
}

/// Tells the developer if the browser will not send the code that the application has chosen. The message goes to the
/// console, because few pages collect the log.
pub(crate) fn check_close_code(code: CloseCode) {
    if !may_send(code) {
        let code = code.value();
        let text =
            format!("a browser sends only the close codes 1000 and 3000 to 4999, not {code}: closing without a code");
        console::error_1(&text.into());
    }
}

const fn may_send(code: CloseCode) -> bool {
    matches!(code.value(), 1000 | 3000..=4999)
}
