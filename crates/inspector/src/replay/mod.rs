//! Sends a client's recorded messages to a server again, and compares the answers with the recorded ones.
//!
//! Any two sessions can be [compared](compare), not only replayed ones.

mod comparison;
mod session;
mod variable;

use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use wingbeat_client::{
    ClientSendError, CloseCode, ConnectError, ConnectOptions, DeflateConfig, Message, OwnedMessage, WebSocket,
};
use wingbeat_websocket::MessageKind;

pub use self::comparison::{Ignored, compare};
pub use self::session::Session;
use self::session::SessionMessage;
pub use self::variable::Variable;
use self::variable::VariableValues;
use crate::record::{End, Side, Timestamp};

/// The most data that a server may send to a replay, in bytes.
const MAX_RECEIVED_BYTES: usize = 64 << 20;

/// How long a replay waits until the server has sent as many messages as in the recording. Then it continues.
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Options of [`replay`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ReplayOptions {
    /// How to connect to the server, and headers for the request. Recorded headers are not sent, because their secrets
    /// are masked.
    connect: ConnectOptions,
    /// When each message is sent. Default: [`Pace::Replies`].
    pace: Pace,
    /// Values that replace recorded ones. Default: none.
    variables: Vec<Variable>,
}

/// When the messages of a replay are sent.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Pace {
    /// Each message is sent once the server has sent as many messages as it had at that point of the recording.
    #[default]
    Replies,
    /// Messages are sent at their recorded times, divided by this factor.
    Timed(f64),
}

impl ReplayOptions {
    /// Sets how to connect to the server.
    #[must_use]
    pub fn with_connect(self, connect: ConnectOptions) -> Self {
        Self { connect, ..self }
    }

    /// Sets when the messages are sent.
    #[must_use]
    pub fn with_pace(self, pace: Pace) -> Self {
        Self { pace, ..self }
    }

    /// Adds a value that replaces a recorded one.
    #[must_use]
    pub fn with_variable(mut self, variable: Variable) -> Self {
        self.variables.push(variable);
        self
    }
}

/// Why a session could not be replayed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// The recorded handshake was refused, so there are no messages.
    #[error("the recorded handshake was refused with {0}: there are no messages to replay")]
    Refused(u16),
    /// Some of the client's messages are not completely recorded.
    #[error("message {0} of the client was too long to be recorded completely")]
    Incomplete(usize),
    /// The recorded URL has a masked secret in this part, and no [`Variable`] replaces it.
    #[error("the recorded URL has a masked secret ({0}), which cannot be sent")]
    MaskedUrl(String),
    /// The client's message with this number has a masked secret, and no [`Variable`] replaces it.
    #[error("message {0} of the client has a masked secret, which cannot be sent")]
    MaskedMessage(usize),
    /// The connection to the server failed.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The server sent more data than a replay accepts.
    #[error("the server has sent more than {} MiB", MAX_RECEIVED_BYTES >> 20)]
    TooMuch,
}

/// Sends the client's messages of `session` to the server at `url`, and returns the new session. If `url` has no path,
/// the recorded one is used. Recorded subprotocols and compression are offered again.
///
/// A masked secret is never sent, so a [`Variable`] must replace it. If `session` has masked messages, the secrets in
/// the new session are [masked](Session::mask) too, so that the two can be compared.
///
/// # Errors
/// The session cannot be replayed, or the connection failed. A server that closes early is not an error: the returned
/// session shows it.
pub async fn replay(session: &Session, url: &str, options: &ReplayOptions) -> Result<Session, ReplayError> {
    if !session.handshake.is_accepted() {
        return Err(ReplayError::Refused(session.handshake.status));
    }
    let mut values = VariableValues::new(&options.variables);
    let url = values.address(&session.handshake, url).map_err(ReplayError::MaskedUrl)?;
    // Fail before the server has got a part of the session, if possible.
    if !values.learns()
        && let Some(index) = session.messages_from(Side::Client).position(|message| values.fill(message).is_none())
    {
        return Err(ReplayError::MaskedMessage(index + 1));
    }
    let socket = WebSocket::connect(&url, &connect_options(session, &options.connect)).await?;
    let mut replaying = Replaying::new(socket, url);
    let mut answers = 0;
    for (index, recorded) in session.messages.iter().enumerate() {
        if recorded.from == Side::Server {
            answers += 1;
            continue;
        }
        match options.pace {
            Pace::Replies => replaying.receive_messages(answers).await?,
            Pace::Timed(factor) => replaying.receive_until(replaying.began + scale_time(recorded.at, factor)).await?,
        }
        if !recorded.is_whole() {
            return Err(ReplayError::Incomplete(index + 1));
        }
        values.learn(session, &replaying.now);
        let payload = values.fill(recorded).ok_or(ReplayError::MaskedMessage(index + 1 - answers))?;
        if replaying.send(recorded.kind, payload).await.is_err() {
            break;
        }
    }
    let answers = session.messages.iter().filter(|recorded| recorded.from == Side::Server).count();
    replaying.receive_messages(answers).await?;
    let mut now = replaying.end(session.end.as_ref()).await?;
    if session.messages.iter().any(|message| !message.masked.is_empty()) {
        now.mask();
    }
    Ok(now)
}

/// The time divided by `factor`, at most one day.
fn scale_time(time: Duration, factor: f64) -> Duration {
    const DAY: f64 = 86_400.0;
    let seconds = time.as_secs_f64() / factor;
    Duration::from_secs_f64(if (0.0..DAY).contains(&seconds) { seconds } else { DAY })
}

/// Offers the subprotocol and compression of the recording.
fn connect_options(session: &Session, options: &ConnectOptions) -> ConnectOptions {
    let mut options = options.clone();
    // A replay has waited for its answers before it closes, so the close timeout also applies to the code 1000.
    let close_timeout = options.socket.close_timeout;
    options.socket = options.socket.with_normal_close_timeout(close_timeout);
    let request = &mut options.socket.request;
    if request.subprotocols.is_empty() {
        let offered =
            session.handshake.request_header("sec-websocket-protocol").unwrap_or_default().split(',').map(str::trim);
        // Leave out subprotocols that contain `*`: they were tokens, which the recorder has masked.
        request.subprotocols =
            offered.filter(|name| !name.is_empty() && !name.contains('*')).map(str::to_owned).collect();
    }
    let is_compressed = session.handshake.response_header("sec-websocket-extensions").is_some();
    if is_compressed && request.deflate.is_none() {
        request.deflate = Some(DeflateConfig::DEFAULT);
    }
    options
}

/// A running replay.
struct Replaying {
    socket: WebSocket,
    began: Instant,
    /// The new session, as far as it has happened.
    now: Session,
    /// The number of messages that the server has sent.
    answers: usize,
    received_bytes: usize,
}

impl Replaying {
    fn new(socket: WebSocket, url: String) -> Self {
        let now = Session::of_response(url, socket.response());
        Self { socket, began: Instant::now(), now, answers: 0, received_bytes: 0 }
    }

    /// Receives until the server has sent this number of messages in total, or the timeout is over.
    async fn receive_messages(&mut self, answers: usize) -> Result<(), ReplayError> {
        let deadline = Instant::now() + REPLY_TIMEOUT;
        while self.answers < answers && self.receive_one(deadline).await? {}
        Ok(())
    }

    /// Receives messages until `due`.
    async fn receive_until(&mut self, due: Instant) -> Result<(), ReplayError> {
        while self.receive_one(due).await? {}
        Ok(())
    }

    /// Receives one message. Returns false if none arrived before `deadline`.
    async fn receive_one(&mut self, deadline: Instant) -> Result<bool, ReplayError> {
        let Ok(Some(message)) = timeout_at(deadline, self.socket.recv()).await else { return Ok(false) };
        let (kind, payload) = match message {
            OwnedMessage::Text(text) => (MessageKind::Text, text.into_bytes()),
            OwnedMessage::Binary(bytes) => (MessageKind::Binary, bytes),
        };
        self.answers += 1;
        self.received_bytes += payload.len();
        if self.received_bytes > MAX_RECEIVED_BYTES {
            return Err(ReplayError::TooMuch);
        }
        self.record(Side::Server, kind, payload);
        Ok(true)
    }

    async fn send(&mut self, kind: MessageKind, payload: Vec<u8>) -> Result<(), ClientSendError> {
        let message = match std::str::from_utf8(&payload) {
            Ok(text) if kind == MessageKind::Text => Message::Text(text),
            _ => Message::Binary(&payload),
        };
        self.socket.send(message).await?;
        self.record(Side::Client, kind, payload);
        Ok(())
    }

    fn record(&mut self, from: Side, kind: MessageKind, payload: Vec<u8>) {
        let at = self.began.elapsed();
        self.now.messages.push(SessionMessage {
            from,
            at,
            kind,
            message_bytes: payload.len() as u64,
            payload: payload.into(),
            masked: Vec::new(),
        });
    }

    /// Ends the session as the recorded session ended (`then`). If the server closed that session, waits for it to
    /// close again. Otherwise closes with the recorded code.
    async fn end(mut self, then: Option<&End>) -> Result<Session, ReplayError> {
        if then.and_then(|end| end.by) == Some(Side::Server) {
            let deadline = Instant::now() + REPLY_TIMEOUT;
            while self.receive_one(deadline).await? {}
        }
        let code = then.and_then(|end| CloseCode::new(end.code)).unwrap_or(CloseCode::NORMAL);
        self.socket.close(code, "");
        // Receive the messages that arrive before the server's Close. The loop ends long before this deadline, because
        // the client has its own timeout for the answer to a Close.
        while self.receive_one(Instant::now() + Duration::from_hours(1)).await? {}
        let closed = self.socket.closed().await;
        let by = match closed.cause {
            wingbeat_client::EndCause::Peer => Some(Side::Server),
            wingbeat_client::EndCause::Local => Some(Side::Client),
            _ => None,
        };
        self.now.end = Some(End {
            at: Timestamp::now(),
            by,
            code: closed.code.value(),
            reason: closed.reason.clone(),
            is_clean: by.is_some(),
            cause: Some(closed.to_string()),
        });
        Ok(self.now)
    }
}
