//! Records the connections of a Wingbeat server from inside: it observes the server's workers and channels.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

use foldhash::fast::RandomState;
use parking_lot::Mutex;
use wingbeat_channels::{EndpointHandle, ObservedConnect, ObservedJoin, ObservedTerminate, Transport, Verdict};
use wingbeat_transport::observer::{Direction, Exchange, Frame};
use wingbeat_transport::workers::{ConnectionId, Workers};
use wingbeat_transport::{Cause, Closed, ConnectionHandle, EncodedMessage, MessageKind};
use wingbeat_websocket::{CloseCode, Message, ProtocolError, RawFrame};

use crate::record::{Connection, Handshake, Side, Timestamp};
use crate::recorder::{Recorder, Remote, RemoteError, Tape};

/// The number of maps, each with its own lock, in which the tap looks up the recording of a connection. Each worker has
/// its own map, unless there are more workers than maps, so workers rarely wait for each other. A power of two.
const SHARDS: usize = 16;

/// Records the connections of a server. It observes both the server and, for the topics, the endpoint. Clones share
/// their state.
#[derive(Clone)]
pub(crate) struct Tap(Arc<TapInner>);

struct TapInner {
    recorder: Recorder,
    /// Connections to this path and below it are not recorded: those of the inspector itself.
    own_path: Option<String>,
    shards: [Mutex<HashMap<ConnectionId, Tape, RandomState>>; SHARDS],
    workers: OnceLock<Workers>,
}

impl Tap {
    /// Records all connections, except those to `own_path` and paths below it.
    #[must_use]
    pub(crate) fn new(recorder: Recorder, own_path: Option<&str>) -> Self {
        let own_path = own_path.map(str::to_owned);
        Self(Arc::new(TapInner { recorder, own_path, shards: Default::default(), workers: OnceLock::new() }))
    }

    /// Asks `endpoint` for the socket id of each client and the size of its waiting output, and stores both with the
    /// recorded connections. After the first call the inspector can also send messages to clients. Cancel-safe.
    pub(crate) async fn refresh(&self, endpoint: &EndpointHandle) {
        if let Some(workers) = endpoint.workers() {
            self.0.workers.get_or_init(|| workers.without_hold());
        }
        for socket in endpoint.list_sockets().await {
            if let Some(tape) = self.tape(socket.connection) {
                tape.describe(socket.id.as_deref(), socket.waiting_bytes as u64);
            }
        }
    }

    /// The recorder that stores the connections.
    #[must_use]
    pub(crate) fn recorder(&self) -> &Recorder {
        &self.0.recorder
    }

    fn shard(&self, connection: ConnectionId) -> &Mutex<HashMap<ConnectionId, Tape, RandomState>> {
        &self.0.shards[connection.worker().index() % SHARDS]
    }

    fn tape(&self, connection: ConnectionId) -> Option<Tape> {
        self.shard(connection).lock().get(&connection).cloned()
    }

    fn is_own(&self, target: &str) -> bool {
        let below = |own: &String| {
            target.strip_prefix(own.as_str()).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
        };
        self.0.own_path.as_ref().is_some_and(below)
    }

    fn open(&self, exchange: &Exchange<'_>) -> Option<Tape> {
        if exchange.request.is_some_and(|request| self.is_own(&request.target)) {
            return None;
        }
        let recorder = &self.0.recorder;
        let connection = Connection {
            opened_at: recorder.time_of(exchange.at),
            client: exchange.request.and_then(|request| request.peer_addr),
            handshake: handshake(exchange),
            ..Connection::default()
        };
        let remote = exchange
            .connection
            .map(|id| Box::new(ServerConnection { tap: Arc::downgrade(&self.0), id }) as Box<dyn Remote>);
        recorder.open(connection, false, remote)
    }
}

impl wingbeat_transport::observer::Observer for Tap {
    fn handle_open(&self, exchange: &Exchange<'_>) {
        if let Some(tape) = self.open(exchange)
            && let Some(connection) = exchange.connection
        {
            self.shard(connection).lock().insert(connection, tape);
        }
    }

    fn handle_refusal(&self, exchange: &Exchange<'_>) {
        // The observer also sees plain HTTP requests, such as those for files. A successful response or a redirect is
        // no refused WebSocket, so skip it.
        if exchange.status.is_success() || exchange.status.is_redirection() {
            return;
        }
        if let Some(tape) = self.open(exchange) {
            tape.end(self.0.recorder.time_of(exchange.at), Some("refused".to_owned()));
        }
    }

    fn handle_frame(&self, connection: ConnectionId, frame: &Frame<'_>) {
        let shard = self.shard(connection).lock();
        let Some(tape) = shard.get(&connection) else { return };
        let Frame { fin, reserved, opcode, mask, payload_bytes, header_bytes, payload, .. } = *frame;
        let raw = RawFrame { fin, reserved, opcode, mask, payload_bytes, header_bytes, payload };
        tape.frame(side(frame.direction), self.0.recorder.time_of(frame.at), &raw);
    }

    fn handle_violation(&self, connection: ConnectionId, error: &ProtocolError) {
        if let Some(tape) = self.tape(connection) {
            tape.violation(Side::Client, Timestamp::now(), error);
        }
    }

    fn handle_close(&self, connection: ConnectionId, closed: &Closed) {
        if let Some(tape) = self.tape(connection) {
            tape.set_cause(cause(closed.cause));
        }
    }

    fn handle_end(&self, connection: ConnectionId) {
        let tape = self.shard(connection).lock().remove(&connection);
        if let Some(tape) = tape {
            tape.end(Timestamp::now(), None);
        }
    }
}

impl wingbeat_channels::Observer for Tap {
    fn handle_connect(&self, connect: &ObservedConnect<'_>) {
        if connect.transport != Transport::WebSocket.name() {
            self.0.recorder.note_http_client();
        }
    }

    fn handle_join(&self, join: &ObservedJoin<'_>) {
        if let Some(tape) = self.tape(join.connection)
            && matches!(join.result, Verdict::Ok)
        {
            tape.join_topic(join.topic.as_str());
        }
    }

    fn handle_terminate(&self, terminate: &ObservedTerminate<'_>) {
        if let Some(tape) = self.tape(terminate.connection) {
            tape.leave_topic(terminate.topic.as_str());
        }
    }
}

const fn side(direction: Direction) -> Side {
    match direction {
        Direction::Received => Side::Client,
        Direction::Sent => Side::Server,
    }
}

fn handshake(exchange: &Exchange<'_>) -> Handshake {
    let fields = |headers: &http::HeaderMap| {
        let fields = headers.iter();
        fields.map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())).collect()
    };
    let answer = Handshake {
        status: exchange.status.as_u16(),
        response: fields(exchange.headers),
        body: String::from_utf8_lossy(exchange.body).into_owned(),
        ..Handshake::default()
    };
    let Some(request) = exchange.request else { return answer };
    let scheme = if request.scheme == http::uri::Scheme::HTTPS { "wss" } else { "ws" };
    let host = request.headers.get(http::header::HOST).and_then(|host| host.to_str().ok()).unwrap_or("localhost");
    Handshake {
        url: format!("{scheme}://{host}{}", request.target),
        method: request.method.to_string(),
        version: format!("{:?}", request.version),
        request: fields(&request.headers),
        ..answer
    }
}

/// Why a connection ended, if its close code does not tell.
fn cause(cause: Cause) -> Option<String> {
    Some(match cause {
        Cause::Peer | Cause::Local | Cause::Lost => return None,
        Cause::Shutdown => "the server shuts down".to_owned(),
        Cause::Protocol | Cause::Encoding | Cause::TooBig => {
            "the client violated the protocol or a size limit".to_owned()
        }
        Cause::Idle => "the client was silent for too long".to_owned(),
        Cause::SlowConsumer => "the client did not read".to_owned(),
        Cause::Io(error) => error.to_string(),
        Cause::Panic => "the handler panicked".to_owned(),
        cause => format!("{cause:?}"),
    })
}

/// Sends messages to a client of the server.
struct ServerConnection {
    tap: Weak<TapInner>,
    id: ConnectionId,
}

impl ServerConnection {
    fn handle(&self) -> Result<ConnectionHandle, RemoteError> {
        let tap = self.tap.upgrade().ok_or(RemoteError::Closed)?;
        let workers = tap.workers.get().ok_or(RemoteError::Unable("the endpoint has not received a request yet"))?;
        Ok(workers.handle(self.id))
    }
}

impl Remote for ServerConnection {
    fn send(&self, from: Side, kind: MessageKind, payload: &[u8]) -> Result<(), RemoteError> {
        if from == Side::Client {
            return Err(RemoteError::Unable(
                "inside a server, the inspector can send only to clients; a proxy reaches both",
            ));
        }
        let message = match kind {
            MessageKind::Text => {
                let text = std::str::from_utf8(payload);
                Message::Text(text.map_err(|error| RemoteError::Invalid(format!("text must be UTF-8: {error}")))?)
            }
            MessageKind::Binary => Message::Binary(payload),
        };
        self.handle()?.send(EncodedMessage::from(message)).map_err(|_| RemoteError::Closed)
    }

    fn close(&self, code: CloseCode, reason: &str) -> Result<(), RemoteError> {
        self.handle()?.close(code, reason).map_err(|_| RemoteError::Closed)
    }
}

impl std::fmt::Debug for Tap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tap")
            .field("recorder", &self.0.recorder)
            .field("own_path", &self.0.own_path)
            .finish_non_exhaustive()
    }
}
