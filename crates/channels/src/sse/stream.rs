//! One stream: a connection in memory, whose messages become the body of a response.
//!
//! A stream takes messages only when the HTTP server asks for more. So those of a slow client wait in its connection, where
//! the limits and the budget for output apply.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::{Instant, Sleep};
use wingbeat_transport::{
    CloseCode, MemoryClient, MemoryLimits, Message, OpenError, OwnedMessage, Request, ResponseBody, Upgrade, WorkerId,
    memory, note_limit,
};

use super::answer::Refused;
use super::translator::{Awaited, HEARTBEAT, Translator};
use crate::over_http::Opened;
use crate::telemetry::{Peer, client_span};

/// How often a stream sends a heartbeat to its connection, and a comment to its client.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// If the messages of some topics reach this size while other joins have no reply, the response begins without those.
const MAX_EARLY_BYTES: usize = 256 << 10;

/// No message is added to a piece of the body that has reached this size.
const FULL_PIECE_BYTES: usize = 16 << 10;

/// Larger output is copied piece by piece: an HTTP server keeps what it has taken for as long as the client does not read,
/// and the budget could not free it.
const MAX_PIECE_BYTES: usize = 32 << 10;

/// The lock is for the budget, which can end a stream that nothing polls.
pub(super) struct Stream(Arc<Mutex<State>>);

struct State {
    client: MemoryClient,
    translator: Translator,
    /// How much of the translator's output the HTTP server has taken.
    taken_bytes: usize,
    heartbeat: Pin<Box<Sleep>>,
    peer: Peer,
    socket_id: Option<Box<str>>,
}

/// The messages that have come before the response begins.
#[derive(Default)]
struct Early {
    messages: Vec<String>,
    bytes: usize,
    awaited: Awaited,
    has_sent_heartbeat: bool,
}

impl Stream {
    /// Opens the connection in `worker`, and sends it the `joins`.
    pub(super) fn open(
        request: &Request,
        worker: WorkerId,
        Opened { handler, options, .. }: Opened,
        joins: &[String],
        translator: Translator,
    ) -> Result<Self, OpenError> {
        // The size of a request head limits the joins, and the number of open questions limits the answers.
        let (connection, client) = memory(MemoryLimits::default().with_max_unread_bytes(usize::MAX));
        joins.iter().for_each(|join| _ = client.send(Message::Text(join)));
        let (peer, socket_id) = (Peer::new(request.peer_addr), handler.socket_id().map(Into::into));
        let heartbeat = Box::pin(tokio::time::sleep(HEARTBEAT_INTERVAL));
        let state = Arc::new_cyclic(|state| {
            let (state, runtime) = (state.clone(), Handle::current());
            request.workers.count_memory_of(&client, move |limit| end_for_budget(state.clone(), limit, &runtime));
            client.set_polling(true);
            Mutex::new(State { client, translator, taken_bytes: 0, heartbeat, peer, socket_id })
        });
        request.workers.open(
            worker,
            Upgrade::without_handshake(handler, options).with_client_of(request),
            connection,
        )?;
        Ok(Self(state))
    }

    /// Waits until the status of the response is known, but not beyond the first heartbeat.
    ///
    /// # Errors
    /// A join is refused, or the connection has ended.
    pub(super) async fn wait_for_joins(&self) -> Result<(), Refused> {
        let mut early = Early::default();
        poll_fn(|cx| self.0.lock().poll_joins(&mut early, cx)).await?;
        let mut state = self.0.lock();
        early.messages.iter().for_each(|text| state.translate(text));
        Ok(())
    }

    pub(super) fn into_body(self) -> ResponseBody {
        let closed = self.0.lock().client.until_closed();
        ResponseBody::fed_by(move |cx| self.0.lock().poll_piece(cx), closed)
    }
}

impl State {
    fn poll_joins(&mut self, early: &mut Early, cx: &mut Context<'_>) -> Poll<Result<(), Refused>> {
        while early.awaited != Awaited::Nothing
            && early.bytes < MAX_EARLY_BYTES
            && self.heartbeat.as_mut().poll(cx).is_pending()
        {
            let Poll::Ready(message) = self.client.poll_recv(cx) else {
                if early.awaited == Awaited::Positions && !std::mem::replace(&mut early.has_sent_heartbeat, true) {
                    self.send(HEARTBEAT);
                }
                return Poll::Pending;
            };
            let OwnedMessage::Text(text) = message.ok_or_else(Refused::closed)? else { continue };
            early.awaited = self.translator.preview(&text)?;
            early.bytes += text.len();
            early.messages.push(text);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if !self.translator.has_ended && self.heartbeat.as_mut().poll(cx).is_ready() {
            self.heartbeat.as_mut().reset(Instant::now() + HEARTBEAT_INTERVAL);
            self.send(HEARTBEAT);
            self.translator.write_comment();
        }
        while self.translator.output.len() < FULL_PIECE_BYTES && !self.translator.has_ended {
            match self.client.poll_recv(cx) {
                Poll::Ready(Some(OwnedMessage::Text(text))) => self.translate(&text),
                Poll::Ready(Some(OwnedMessage::Binary(_))) => {}
                Poll::Ready(None) => self.translator.handle_close(&self.client.closed().expect("it is closed")),
                Poll::Pending => break,
            }
        }
        let piece = self.take_piece();
        self.client.set_kept_bytes(self.translator.output.len());
        match piece {
            None if !self.translator.has_ended => Poll::Pending,
            piece => Poll::Ready(piece),
        }
    }

    fn take_piece(&mut self) -> Option<Bytes> {
        let output = &mut self.translator.output;
        if output.len() <= MAX_PIECE_BYTES {
            return (!output.is_empty()).then(|| std::mem::take(output).into());
        }
        let end = output.len().min(self.taken_bytes + MAX_PIECE_BYTES);
        let piece = Bytes::copy_from_slice(&output[self.taken_bytes..end]);
        self.taken_bytes = end;
        if end == output.len() {
            (*output, self.taken_bytes) = (Vec::new(), 0);
        }
        Some(piece)
    }

    fn translate(&mut self, text: &str) {
        if let Some(answer) = self.translator.handle_message(text) {
            self.send(&answer);
        }
        // The other channels must not wait until the client has read the last event.
        if self.translator.has_ended {
            self.client.close(CloseCode::GOING_AWAY, "");
        }
    }

    /// If the connection is closed, the next message shows that.
    fn send(&self, text: &str) {
        let _ = self.client.send(Message::Text(text));
    }
}

/// Ends a stream, and frees its messages. A task does this, because the caller may hold the lock.
fn end_for_budget(state: Weak<Mutex<State>>, limit: &'static str, runtime: &Handle) {
    runtime.spawn(async move {
        let Some(state) = state.upgrade() else { return };
        let state = &mut *state.lock();
        client_span(state.peer, state.socket_id.as_deref()).in_scope(|| note_limit(limit, None));
        (state.translator.output, state.taken_bytes, state.translator.has_ended) = (Vec::new(), 0, true);
        state.client.abort();
    });
}
