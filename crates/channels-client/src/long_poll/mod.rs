//! The long-poll transport, for networks that block WebSockets (`docs/protocol.md`). One HTTP
//! request waits for messages of the server while another carries messages to it. There is never more than one of each,
//! so that messages keep their order. [`LongPoll`] has the same methods as a WebSocket, so the driver treats both
//! alike.
//!
//! A poll is the request that waits for messages, and a post is the one that carries them. The statuses of the protocol
//! resemble those of HTTP: 200 is success, 204 means no messages, and 410 means that the request had no live session.

mod request;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use wingbeat_websocket::{CloseCode, Message, Received};

use self::request::{LongPollResponse, PolledMessage, Requester, numbered_post};
pub(crate) use self::request::{NoSession, upload_time};
use crate::error::{BoxError, PushError};
use crate::options::ClientSocketOptions;
use crate::state::ConnectionEnd;
use crate::system::{BoxFuture, Instant, sleep, timeout};

/// The maximum number of messages in one request. Phoenix ignores all messages after the first 100.
const MAX_BATCH_LINES: usize = 100;
/// The maximum size of a request body, in bytes. Phoenix waits 15 s for a body, so a body of this size needs an upload
/// speed of 5 kB/s. A single message may be larger.
const MAX_BATCH_BYTES: usize = 64 << 10;
/// The largest body that Phoenix and Wingbeat servers accept by default, in bytes. A larger message is still sent,
/// because a server may have a higher limit.
const USUAL_BODY_LIMIT_BYTES: usize = 8_000_000;
const TOO_BIG: &str = "message too big: long poll takes 8,000,000 bytes";
/// The delays before repeating a failed poll, in milliseconds. Polls are repeated only if the server numbers its
/// messages: then it can send lost ones again. After the last delay the session ends.
const RETRY_MILLIS: [u64; 3] = [100, 500, 2000];
/// The close code that the client reports when the server no longer has the long-poll session. Messages without a reply
/// are lost.
const SESSION_GONE: CloseCode = match CloseCode::new(3410) {
    Some(code) => code,
    None => CloseCode::ABNORMAL,
};

/// One long-poll session.
pub(crate) struct LongPoll {
    requester: Arc<Requester>,
    /// The session's token, which identifies it in each request.
    token: String,
    /// How many messages have arrived; `None` if the server does not count them.
    cursor: Option<u64>,
    /// Whether the server can send lost messages again.
    can_repeat: bool,
    /// The number of consecutive polls without a response.
    failures: usize,
    /// The request that waits for messages of the server.
    polling: Option<BoxFuture<'static, Option<LongPollResponse>>>,
    /// The request that carries messages to the server.
    posting: Option<BoxFuture<'static, Option<LongPollResponse>>>,
    /// The number of POSTs so far.
    posts: u64,
    /// The messages that wait to be sent. `waiting_bytes` is their total size.
    lines: VecDeque<BatchLine>,
    waiting_bytes: usize,
    /// The size of the request that is being sent.
    posted_bytes: usize,
    received: VecDeque<Received<'static>>,
    /// The close code, once the application has closed the session. The session ends when all queued messages are sent.
    closing: Option<CloseCode>,
    /// Whether the polls have failed while the session closes.
    have_polls_ended: bool,
    closed: Option<ConnectionEnd>,
    /// The `Retry-After` of the response that ended the session.
    pub(crate) retry_after: Option<Duration>,
}

/// A message to the server: one line of a request body.
struct BatchLine {
    text: String,
    /// Whether the message must be the only one in its request. In a batch, the server reads a line as text only if the
    /// line starts with `[`, and decodes all other lines as base64.
    is_alone: bool,
}

impl LongPoll {
    /// Opens a session at `url`. The server confirms it with status 410 and a token.
    pub(crate) async fn connect(
        url: &str,
        auth_token: Option<String>,
        options: &ClientSocketOptions,
    ) -> Result<Self, BoxError> {
        let mut requester = Requester::new(url, auth_token.as_deref(), None, options)?;
        // Limit the total time of this request. A poll only times out if the server is silent, but an attempt to
        // connect must end even if the server keeps sending.
        let answer = timeout(options.long_poll_timeout, requester.request(None, None, None)).await??;
        let token = match answer.token {
            Some(token) if answer.status == 410 => token,
            _ => return Err(NoSession { status: answer.status, retry_after: answer.retry_after }.into()),
        };
        // Only a Wingbeat server sends a cursor, and it keeps the token for the whole session.
        if auth_token.is_some() && answer.cursor.is_some() {
            requester = Requester::new(url, auth_token.as_deref(), Some(&token), options)?;
        }
        Ok(Self {
            requester: Arc::new(requester),
            token,
            cursor: Some(0),
            can_repeat: false,
            failures: 0,
            polling: None,
            posting: None,
            posts: 0,
            lines: VecDeque::new(),
            waiting_bytes: 0,
            posted_bytes: 0,
            received: VecDeque::new(),
            closing: None,
            have_polls_ended: false,
            closed: None,
            retry_after: None,
        })
    }

    /// Waits until messages have arrived, and sends queued messages meanwhile. Returns false when the session has
    /// ended. Cancel-safe.
    pub(crate) async fn ready(&mut self) -> bool {
        poll_fn(|cx| self.poll_ready(cx)).await
    }

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        loop {
            if self.closed.is_some() {
                return Poll::Ready(!self.received.is_empty());
            }
            if let Some(code) = self.closing
                && self.lines.is_empty()
                && self.posting.is_none()
            {
                self.end(code, "");
                continue;
            }
            if self.posting.is_none() && !self.lines.is_empty() {
                self.post();
            }
            if let Some(posting) = &mut self.posting
                && let Poll::Ready(answer) = posting.as_mut().poll(cx)
            {
                self.posting = None;
                self.handle_post_answer(answer);
                continue;
            }
            // Start the next poll only after the driver has taken the received messages. This slows the server down if
            // the client is slow.
            if !self.received.is_empty() {
                return Poll::Ready(true);
            }
            if !self.have_polls_ended {
                let polling = self.polling.get_or_insert_with(|| poll(&self.requester, &self.token, self.cursor, None));
                if let Poll::Ready(answer) = polling.as_mut().poll(cx) {
                    self.polling = None;
                    self.handle_poll_answer(answer);
                    continue;
                }
            }
            return Poll::Pending;
        }
    }

    /// Handles the response to a POST; `None` if there was none. Every failure ends the session.
    fn handle_post_answer(&mut self, answer: Option<LongPollResponse>) {
        let posted_bytes = std::mem::take(&mut self.posted_bytes);
        self.retry_after = match &answer {
            Some(answer) if answer.status != 200 => answer.retry_after,
            _ => None,
        };
        match answer.map(|answer| answer.status) {
            Some(200) => {}
            Some(410) => self.end(SESSION_GONE, "session_gone"),
            // The request's body was probably too large. This includes the case without a response, because a server
            // that refuses a body may close the connection before the client has read the status.
            None | Some(400 | 413) if posted_bytes > USUAL_BODY_LIMIT_BYTES => {
                tracing::warn!(bytes = posted_bytes, "{TOO_BIG}");
                self.end(CloseCode::TOO_BIG, TOO_BIG);
            }
            _ => self.end(CloseCode::INTERNAL_ERROR, "a message was not taken"),
        }
    }

    /// Handles the response to a poll; `None` if there was none.
    fn handle_poll_answer(&mut self, answer: Option<LongPollResponse>) {
        let Some(answer) = answer else {
            let retry = if self.can_repeat { RETRY_MILLIS.get(self.failures) } else { None };
            self.failures += 1;
            match retry {
                Some(millis) => {
                    let after = Some(Duration::from_millis(*millis));
                    self.polling = Some(poll(&self.requester, &self.token, self.cursor, after));
                }
                None => self.end_polls(CloseCode::INTERNAL_ERROR, "a poll was not answered"),
            }
            return;
        };
        self.failures = 0;
        self.retry_after = if matches!(answer.status, 200 | 204) { None } else { answer.retry_after };
        match answer.status {
            200 | 204 => {
                self.cursor = answer.cursor;
                self.can_repeat = answer.cursor.is_some();
                if let Some(token) = answer.token {
                    self.token = token;
                }
                let marks_bytes = answer.marks_bytes;
                self.received.extend(answer.messages.into_iter().map(|message| frame(message, marks_bytes)));
            }
            // A 403 also means that the session is gone, not that the login is invalid. A server that does not know the
            // session treats the poll as a new connection, and passes the session's token to its `connect` callback,
            // which may refuse that token.
            403 | 410 => self.end_polls(SESSION_GONE, "session_gone"),
            _ => self.end_polls(CloseCode::INTERNAL_ERROR, "internal server error"),
        }
    }

    /// Returns the next message that has arrived.
    pub(crate) fn take_received(&mut self) -> Option<Received<'static>> {
        self.received.pop_front()
    }

    pub(crate) const fn waiting_bytes(&self) -> usize {
        self.waiting_bytes + self.posted_bytes
    }

    pub(crate) fn progress_at(&self) -> Option<Instant> {
        self.requester.progress_at()
    }

    pub(crate) fn feed(&mut self, message: Message<'_>) -> Result<(), PushError> {
        if self.closing.is_some() || self.closed.is_some() {
            return Err(PushError::Lost);
        }
        let line = match message {
            Message::Text(text) => BatchLine { text: text.to_owned(), is_alone: !text.starts_with('[') },
            Message::Binary(bytes) => BatchLine { text: STANDARD.encode(bytes), is_alone: false },
        };
        self.waiting_bytes += line.text.len();
        self.lines.push_back(line);
        Ok(())
    }

    /// Sends the queued messages, then ends the session. There is no closing request: the server notices that the polls
    /// stop. They go on until then, because the server takes no more messages while too many replies wait.
    pub(crate) fn close(&mut self, code: CloseCode) {
        self.closing.get_or_insert(code);
    }

    pub(crate) fn outcome(&self) -> Option<&ConnectionEnd> {
        self.closed.as_ref()
    }

    /// Sends the next batch of messages, as many as one request may carry but at least one. Only one batch is on its
    /// way at a time, so that the server gets them in order.
    fn post(&mut self) {
        let mut body = String::new();
        let is_alone = self.lines.front().is_some_and(|line| line.is_alone);
        let mut count = 0;
        // The first line is always taken, whatever its size.
        while let Some(line) = self.lines.front() {
            let has_space = count < MAX_BATCH_LINES && body.len() + line.text.len() < MAX_BATCH_BYTES;
            if count > 0 && (is_alone || line.is_alone || !has_space) {
                break;
            }
            if count > 0 {
                body.push('\n');
            }
            body.push_str(&line.text);
            self.waiting_bytes -= line.text.len();
            self.lines.pop_front();
            count += 1;
        }
        self.posted_bytes = body.len();
        let requester = self.requester.clone();
        let token = self.token.clone();
        let content_type = if is_alone { "application/json" } else { "application/x-ndjson" };
        self.posts += 1;
        let post = numbered_post(self.posts, content_type, body);
        self.posting = Some(Box::pin(async move { requester.request(Some(&token), None, Some(post)).await.ok() }));
    }

    /// Ends the session after a failed poll. A closing session still sends its messages, which may well succeed.
    fn end_polls(&mut self, code: CloseCode, reason: &str) {
        if self.closing.is_some() {
            // Stop polling. `poll_ready` ends the session after the last post.
            self.have_polls_ended = true;
        } else {
            self.end(code, reason);
        }
    }

    fn end(&mut self, code: CloseCode, reason: &str) {
        self.polling = None;
        self.posting = None;
        self.closed.get_or_insert(ConnectionEnd { code, reason: reason.to_owned() });
    }
}

/// Converts a message of a response into the frame that a WebSocket would receive. If the server does not mark binary
/// messages, a message is text if it starts like JSON.
fn frame(message: PolledMessage, marks_bytes: bool) -> Received<'static> {
    let base64 = match message {
        PolledMessage::Plain(text) if marks_bytes || text.starts_with(['[', '{']) => {
            return Received::Text(text.into());
        }
        PolledMessage::Plain(base64) | PolledMessage::Marked { binary: base64 } => base64,
    };
    // Invalid base64 is passed on as text. The serializer then reports it like any malformed frame.
    match STANDARD.decode(&base64) {
        Ok(bytes) => Received::Binary(bytes.into()),
        Err(_) => Received::Text(base64.into()),
    }
}

/// Sends a poll for the messages that follow the first `cursor` messages of the session. The retry of a failed poll
/// first waits for `after`.
fn poll(
    requester: &Arc<Requester>,
    token: &str,
    cursor: Option<u64>,
    after: Option<Duration>,
) -> BoxFuture<'static, Option<LongPollResponse>> {
    let requester = requester.clone();
    let token = token.to_owned();
    Box::pin(async move {
        if let Some(after) = after {
            sleep(after).await;
        }
        requester.request(Some(&token), cursor, None).await.ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_messages_are_recognized_with_and_without_marks() {
        let (text, bytes) = (|text: &'static str| Received::Text(text.into()), Received::Binary(vec![0, 255].into()));
        for (answer, expected) in [
            (r#"{"status":200,"messages":["[1]",{"binary":"AP8="}]}"#, [text("[1]"), bytes.clone()]),
            (r#"{"status":200,"cursor":2,"messages":["{}","AP8="]}"#, [text("{}"), bytes.clone()]),
            (
                r#"{"status":200,"binary":"object","messages":["AP8=",{"binary":"AP8="}]}"#,
                [text("AP8="), bytes.clone()],
            ),
            (r#"{"status":200,"messages":["no base64",{"binary":"nor this"}]}"#, [text("no base64"), text("nor this")]),
        ] {
            let LongPollResponse { messages, marks_bytes, .. } = serde_json::from_str(answer).unwrap();
            let frames: Vec<_> = messages.into_iter().map(|message| frame(message, marks_bytes)).collect();
            assert_eq!(frames, expected, "{answer}");
        }
    }
}
