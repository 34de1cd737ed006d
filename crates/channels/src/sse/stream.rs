//! One stream: a connection in memory, whose messages become the body of a response.
//!
//! A stream takes the next piece of its messages only when the HTTP server asks for more. So the messages of a slow
//! client wait in its connection, as those of a WebSocket do: the limits and the output budget apply, the worker
//! sees the client's progress, and all streams share one copy of a broadcast.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, Sleep};
use wingbeat_transport::hooks::ResponseBody;
use wingbeat_transport::in_memory::{MemoryClient, MemoryLimits, memory};
use wingbeat_transport::mount::Request;
use wingbeat_transport::workers::{OpenError, WorkerId};
use wingbeat_transport::{CloseCode, Message, OwnedMessage};

use super::answer::StreamRefusal;
use super::translator::{AwaitedMessages, PIECE_BYTES, Translator};
use crate::over_http::AcceptedHandler;

/// How often a stream sends a heartbeat to its connection, and a keep-alive to its client.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

const HEARTBEAT: &str = r#"[null,"heartbeat","phoenix","heartbeat",{}]"#;

/// The most input that a stream buffers while it waits for the replies to its joins. If the joined topics send more,
/// the response begins without the missing replies.
const MAX_EARLY_BYTES: usize = 64 << 10;

/// The most messages that may wait in the connection for the stream to take them.
const MAX_WAITING_MESSAGES: usize = 128;

pub(super) struct SseStream {
    client: MemoryClient,
    /// The bytes of messages that the stream has received, and not translated yet.
    input: Vec<u8>,
    translator: Translator,
    heartbeat: Pin<Box<Sleep>>,
}

/// What a stream has received and still waits for while it joins its topics, before its HTTP response begins.
#[derive(Default)]
struct JoinsProgress {
    /// How many bytes of the buffered input have been passed to `Translator::preview`.
    seen_bytes: usize,
    awaited: AwaitedMessages,
    has_sent_heartbeat: bool,
}

impl SseStream {
    /// Opens the connection in `worker`, and sends it the `joins`.
    pub(super) fn open(
        request: &Request,
        worker: WorkerId,
        AcceptedHandler { handler, options, .. }: AcceptedHandler,
        joins: &[String],
        translator: Translator,
    ) -> Result<Self, OpenError> {
        // The messages that the stream sends to its connection need no size limit. There are few: the joins come from
        // the request's URL, whose size is limited, and there is one answer for each of the limited number of open
        // questions.
        let limits = MemoryLimits::default()
            .with_max_waiting(PIECE_BYTES / 2, MAX_WAITING_MESSAGES)
            .with_max_unread_bytes(usize::MAX);
        let (connection, client) = memory(limits);
        client.receive_as_lines();
        for join in joins {
            let _ = client.send(Message::Text(join));
        }
        request.open_in_memory(worker, handler, options, connection)?;
        Ok(Self { client, input: Vec::new(), translator, heartbeat: Box::pin(tokio::time::sleep(HEARTBEAT_INTERVAL)) })
    }

    /// Waits until the replies to the joins show the status of the response, but at most for `HEARTBEAT_INTERVAL`.
    ///
    /// # Errors
    /// A join is refused, or the connection has ended.
    pub(super) async fn wait_for_joins(&mut self) -> Result<(), StreamRefusal> {
        let mut progress = JoinsProgress::default();
        let joined = poll_fn(|cx| self.poll_joins(&mut progress, cx)).await;
        // Without a Close, the connection would count as lost.
        joined.inspect_err(|_| self.client.close(CloseCode::GOING_AWAY, ""))
    }

    pub(super) fn into_body(mut self) -> ResponseBody {
        let closed = self.client.until_closed();
        ResponseBody::fed_by(move |cx| self.poll_piece(cx), closed)
    }

    /// Previews each complete line of the input, and reads more input, until no message is awaited any more. The lines
    /// stay in `input`, to be translated later. The timer of the first heartbeat serves as the time limit.
    fn poll_joins(&mut self, progress: &mut JoinsProgress, cx: &mut Context<'_>) -> Poll<Result<(), StreamRefusal>> {
        while progress.awaited != AwaitedMessages::Nothing && self.heartbeat.as_mut().poll(cx).is_pending() {
            let unseen = &self.input[progress.seen_bytes..];
            if let Some(end) = unseen.iter().position(|byte| *byte == b'\n') {
                progress.awaited = self.translator.preview(&unseen[..end])?;
                progress.seen_bytes += end + 1;
            } else if self.input.len() >= MAX_EARLY_BYTES {
                break;
            } else {
                let Poll::Ready(lines) = self.poll_lines(cx) else {
                    // A topic may not send its position right away. The reply to a heartbeat then ends the wait.
                    if progress.awaited == AwaitedMessages::Positions && !progress.has_sent_heartbeat {
                        progress.has_sent_heartbeat = true;
                        self.send(HEARTBEAT);
                    }
                    return Poll::Pending;
                };
                self.input.extend_from_slice(&lines.ok_or_else(StreamRefusal::closed)?);
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        if !self.translator.has_ended && self.heartbeat.as_mut().poll(cx).is_ready() {
            self.heartbeat.as_mut().reset(Instant::now() + HEARTBEAT_INTERVAL);
            self.send(HEARTBEAT);
            self.translator.write_keep_alive();
        }
        while self.translator.has_space() && self.poll_translate(cx).is_ready() {}

        let piece = std::mem::take(&mut self.translator.output);
        if !piece.is_empty() {
            Poll::Ready(Some(piece.into()))
        } else if self.translator.has_ended {
            Poll::Ready(None)
        } else {
            Poll::Pending
        }
    }

    /// Passes the next bytes from the connection to the `Translator`, which turns them into events. If the connection
    /// has closed, passes on its Close frame instead.
    fn poll_translate(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.input.is_empty() {
            let Some(lines) = ready!(self.poll_lines(cx)) else {
                self.translator.handle_close(&self.client.closed().expect("it is closed"));
                return Poll::Ready(());
            };
            self.input = lines;
        }
        let used = self.translator.handle_input(&self.input);
        self.input = self.input[used..].to_vec();
        for answer in std::mem::take(&mut self.translator.answers) {
            self.send(&answer);
        }
        // Close the connection at once, so that the stream's other channels end without waiting until the client has
        // read the last event.
        if self.translator.has_ended {
            self.client.close(CloseCode::GOING_AWAY, "");
        }
        Poll::Ready(())
    }

    fn poll_lines(&self, cx: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        self.client.poll_recv(cx).map(|message| match message? {
            OwnedMessage::Binary(lines) => Some(lines),
            OwnedMessage::Text(lines) => Some(lines.into_bytes()),
        })
    }

    /// Sends a message to the connection. Errors are ignored, because the stream notices a closed connection when it
    /// next reads.
    fn send(&self, text: &str) {
        let _ = self.client.send(Message::Text(text));
    }
}
