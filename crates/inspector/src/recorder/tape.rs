//! Records one connection.
//!
//! A `Tape` holds the connection's handshake, a `Ring` with its latest frames, and a `MessageReader` for each side,
//! which joins fragments and inflates compressed messages. If secrets are masked, the payload of a fragment or of a
//! compressed frame is *withheld* from readers until its whole message has been searched and has no secret.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use wingbeat_websocket::{MessageKind, Opcode, ProtocolError, RawFrame};

use super::Resources;
use super::membership::JoinedTopics;
use super::message_reader::{JoinedMessage, MessageReader, ReadResult, explains};
use super::remote::Remote;
use super::ring::{ALLOCATION_BYTES, Extra, Ring, StoredFrame, unfragmented_kind};
use crate::masking::{SecretNames, SplitConnect, fill_with_stars, masked_value};
use crate::record::{Connection, End, Frame, Handshake, Message, Origin, Side, Timestamp};

/// The likely cause if a client that offered a subprotocol leaves without a frame.
const NO_SUBPROTOCOL: &str = "the server selected no subprotocol, and a browser that has offered one then gives up";

/// Records one connection. Clones record the same connection.
#[derive(Clone)]
pub struct Tape(pub(super) Arc<TapeInner>);

pub(super) struct TapeInner {
    pub(super) id: u64,
    pub(super) resources: Arc<Resources>,
    /// The memory of the connection's frames. The search for the largest connection reads it without taking the lock.
    pub(super) bytes: AtomicUsize,
    /// The memory of the connection without its frames.
    pub(super) connection_bytes: usize,
    pub(super) content: Mutex<TapeContent>,
    /// The handle with which the inspector sends messages on the connection, or closes it. `None` if that is not
    /// possible, as for a connection from a file.
    pub(super) remote: Option<Box<dyn Remote>>,
}

impl TapeInner {
    pub(super) fn bytes_without_frames(handshake: &Handshake) -> usize {
        /// An estimate of the memory for the socket's id, the connection's end, and the connection's entry in the
        /// recorder's map.
        const OTHER_BYTES: usize = 256;
        let Handshake { url, method, version, request, response, body, faults, .. } = handshake;
        let fields = request.iter().chain(response).flat_map(|(name, value)| [name, value]);
        let texts = [url, method, version, body].into_iter().chain(faults).chain(fields);
        let lists = (request.capacity() + response.capacity()) * size_of::<(String, String)>();
        size_of::<Self>() + OTHER_BYTES + lists + texts.map(|text| text.capacity() + ALLOCATION_BYTES).sum::<usize>()
    }
}

/// A thread that still holds a removed connection can count its frames again.
impl Drop for TapeInner {
    fn drop(&mut self) {
        self.resources.account(*self.bytes.get_mut(), 0);
    }
}

/// The recorded data of a connection.
pub(super) struct TapeContent {
    pub(super) connection: Connection,
    pub(super) ring: Ring,
    /// Readers for the client's and the server's frames.
    readers: [MessageReader; 2],
    /// Finds the joined topics by parsing the messages. `None` if the connection was opened without `checks_protocol`:
    /// a Wingbeat server then reports the joins, or the topics come from a file.
    membership: Option<JoinedTopics>,
    /// The names of secrets, which a topic may contain. `None` if nothing is masked.
    names: Option<Arc<SecretNames>>,
    split_connect: SplitConnect,
    /// Protocol violations that belong to no recorded frame.
    pub(super) violations: Vec<(Timestamp, Side, String)>,
    /// The first Close frame: its sender, code and reason.
    close: Option<(Side, u16, String)>,
    is_clean: bool,
    cause: Option<String>,
    /// Whether the connection was loaded from a file, so nothing is added to it.
    pub(super) is_loaded: bool,
}

impl TapeContent {
    pub(super) fn new(connection: Connection, resources: &Resources, checks_protocol: bool) -> Self {
        let max_message_bytes = resources.options.max_message_bytes;
        let extensions = connection.handshake.response_header("sec-websocket-extensions");
        let readers = [Side::Client, Side::Server]
            .map(|from| MessageReader::new(from, extensions, max_message_bytes, checks_protocol));
        let membership = checks_protocol.then(JoinedTopics::default);
        Self {
            connection,
            ring: Ring::default(),
            readers,
            membership,
            names: resources.names.clone(),
            split_connect: SplitConnect::default(),
            violations: Vec::new(),
            close: None,
            is_clean: false,
            cause: None,
            is_loaded: false,
        }
    }

    /// Whether the recording of the connection is complete, so that it may be removed.
    pub(super) const fn is_over(&self) -> bool {
        self.is_loaded || self.connection.end.is_some()
    }

    /// The current state of the connection.
    pub(super) fn connection(&self) -> Connection {
        let mut connection = Connection { forgotten_frames: self.ring.forgotten(), ..self.connection.clone() };
        if let Some(membership) = &self.membership {
            connection.topics = membership.topics();
        }
        if let Some(names) = &self.names {
            for topic in &mut connection.topics {
                *topic = masked_value(topic, names);
            }
        }
        connection
    }

    /// Whether the client offered a subprotocol, got none, and has sent nothing. RFC 6455 §4.1 allows such a response,
    /// so it is no fault of the handshake, but a browser fails the connection.
    fn may_have_missed_subprotocol(&self) -> bool {
        let Connection { handshake, from_client, .. } = &self.connection;
        let has_offered = handshake.request_header("sec-websocket-protocol").is_some();
        handshake.is_accepted() && has_offered && handshake.subprotocol().is_none() && from_client.frames == 0
    }

    /// Adds a frame to the counters of its sender.
    fn count_frame(&mut self, from: Side, frame: &RawFrame<'_>) {
        let tally = match from {
            Side::Client => &mut self.connection.from_client,
            Side::Server => &mut self.connection.from_server,
        };
        tally.frames += 1;
        // Saturate, because a frame header can announce a length that would overflow the sum.
        tally.wire_bytes = tally.wire_bytes.saturating_add(frame.wire_bytes());
        let is_data = frame.opcode & 8 == 0;
        if is_data && frame.fin {
            tally.messages += 1;
        }
    }

    fn record_close(&mut self, from: Side, payload: &[u8]) {
        match &self.close {
            None => {
                let code = payload.first_chunk().map_or(1005, |code| u16::from_be_bytes(*code));
                let reason = String::from_utf8_lossy(payload.get(2..).unwrap_or_default()).into_owned();
                self.close = Some((from, code, reason));
            }
            Some((first, ..)) if *first != from => self.is_clean = true,
            Some(_) => {}
        }
    }
}

impl Tape {
    /// The number of the connection in the recording.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.0.id
    }

    /// Records a frame.
    pub fn frame(&self, from: Side, at: Timestamp, frame: &RawFrame<'_>) {
        self.frame_of(Origin::Wire, from, at, frame);
    }

    /// Records a frame that the inspector or a rule may have created, dropped or changed.
    pub(crate) fn frame_of(&self, origin: Origin, from: Side, at: Timestamp, frame: &RawFrame<'_>) {
        let resources = &self.0.resources;
        let mut stored = Cow::Borrowed(&frame.payload[..frame.payload.len().min(resources.options.max_payload_bytes)]);
        let mut content = self.0.content.lock();
        let mut record = StoredFrame::new(from, at, frame);
        record.origin = origin;
        record.is_withheld = resources.options.redaction.is_some() && MessageReader::is_piece(frame);
        let is_binary_message = frame.opcode == Opcode::Binary as u8 && !MessageReader::is_piece(frame);
        if from == Side::Client && is_binary_message && content.names.is_some() {
            let masked = cut_ranges(&content.split_connect.handle_message(frame.payload), stored.len());
            if !masked.is_empty() {
                fill_with_stars(stored.to_mut(), &masked);
                record.extra = Some(Box::new(Extra { masked, ..Extra::default() }));
            }
        }
        content.ring.push(record, &stored);
        content.count_frame(from, frame);
        // The receiver never got a dropped frame, so leave it out when joining fragments, checking the protocol and
        // tracking topics.
        if origin != Origin::Dropped {
            self.join(&mut content, from, frame);
        }
        self.enforce_limits(&mut content);
        drop(content);
        resources.wake();
    }

    /// Whether the header of the next frame of `from` violates the protocol.
    pub(crate) fn rejects_header(&self, from: Side, frame: &RawFrame<'_>) -> bool {
        let content = self.0.content.lock();
        content.readers[from as usize].rejects_header(frame, &mut self.0.resources.pool.lock())
    }

    /// Interprets the newest stored frame: records a Close, joins fragments, checks the protocol and tracks topics.
    fn join(&self, content: &mut TapeContent, from: Side, frame: &RawFrame<'_>) {
        // Stray bytes can look like a Close. The receiver fails at such a header, and reads no code.
        if frame.known_opcode() == Some(Opcode::Close)
            && !content.readers[from as usize].rejects_header(frame, &mut self.0.resources.pool.lock())
        {
            content.record_close(from, frame.payload);
        }
        let number = content.ring.last();
        let readers = &mut content.readers[from as usize];
        if readers.can_skip(frame) {
            return;
        }
        match readers.handle_frame(number, frame, &mut self.0.resources.pool.lock()) {
            ReadResult::Nothing => {}
            ReadResult::Message(whole) => self.keep_message(content, from, number, whole),
            ReadResult::Violation(error) => {
                content.ring.update(number, |stored| {
                    stored.extra.get_or_insert_default().violation = Some(error.to_string());
                });
            }
        }
        if let Some(membership) = &mut content.membership {
            membership.handle_frame(from, frame);
        }
    }

    fn keep_message(&self, content: &mut TapeContent, from: Side, number: u64, whole: JoinedMessage) {
        let options = &self.0.resources.options;
        let JoinedMessage { kind, first, fragments, wire_bytes, mut payload } = whole;
        if let Some(membership) = &mut content.membership {
            membership.handle_message(from, &payload);
        }
        let message_bytes = payload.len() as u64;
        let mut masked = self.0.resources.mask(&mut payload);
        if from == Side::Client && kind == MessageKind::Binary && content.names.is_some() {
            masked = content.split_connect.mask(&mut payload, &masked);
        }
        // A secret cannot be masked in compressed bytes, or recognized in a fragment. So only the message is shown.
        if masked.is_empty() {
            content.ring.release(from, first);
        }
        let payload = cut(payload, options.max_payload_bytes);
        let masked = cut_ranges(&masked, payload.len());
        let message = Message { kind, first, fragments, wire_bytes, message_bytes, payload };
        content.ring.update(number, |stored| {
            let extra = stored.extra.get_or_insert_default();
            extra.message = Some(message);
            extra.masked = masked;
        });
    }

    /// Removes old frames if a limit is exceeded. At the recorder's total limit, they are taken from the connection
    /// with the most memory, which may be this connection.
    fn enforce_limits(&self, content: &mut TapeContent) {
        let options = &self.0.resources.options;
        while content.ring.bytes() > options.max_connection_bytes || content.ring.len() > options.max_connection_frames
        {
            content.ring.forget_first();
        }
        self.account(content);
        if self.0.resources.is_full() && !self.0.resources.free_largest(self.0.id, content.ring.bytes()) {
            content.ring.forget(self.0.resources.bytes_to_free());
            self.account(content);
        }
    }

    pub(super) fn account(&self, content: &TapeContent) {
        let after = content.ring.bytes();
        let before = self.0.bytes.swap(after, Ordering::Relaxed);
        self.0.resources.account(before, after);
    }

    /// Records that `from` violated the protocol. If a frame caused it, that frame must have been recorded before.
    pub(crate) fn violation(&self, from: Side, at: Timestamp, error: &ProtocolError) {
        let mut content = self.0.content.lock();
        let last = content.ring.last();
        // Only the latest frame of `from` can be the cause. Look for it among the last 64 frames of both sides.
        let recent =
            content.ring.copy(self.0.id, last.saturating_sub(63), 64).filter(|copied| copied.frame.from == from);
        let culprit = recent.last().filter(|copied| {
            let payload = copied.payload.as_deref().unwrap_or_default();
            let frame = RawFrame { payload, ..copied.frame.header() };
            explains(&frame, from, error)
        });
        match culprit {
            Some(copied) => content.ring.update(copied.frame.number, |stored| {
                stored.extra.get_or_insert_default().violation = Some(error.to_string());
            }),
            None => content.violations.push((at, from, error.to_string())),
        }
        drop(content);
        self.0.resources.wake();
    }

    /// Records that the client has joined a topic.
    pub(crate) fn join_topic(&self, topic: &str) {
        let mut content = self.0.content.lock();
        let topics = &mut content.connection.topics;
        if !topics.iter().any(|known| known == topic) {
            topics.push(topic.to_owned());
        }
    }

    /// Records that the client has left a topic.
    pub(crate) fn leave_topic(&self, topic: &str) {
        self.0.content.lock().connection.topics.retain(|known| known != topic);
    }

    /// Records the client's socket id, and how many bytes of output wait to be written to the client.
    pub(crate) fn describe(&self, socket_id: Option<&str>, waiting_bytes: u64) {
        let mut content = self.0.content.lock();
        content.connection.waiting_bytes = waiting_bytes;
        if content.connection.socket_id.as_deref() != socket_id {
            content.connection.socket_id = socket_id.map(str::to_owned);
        }
    }

    /// Adds a frame of another recording, whose secrets are already masked.
    pub(super) fn load(&self, frame: Frame) {
        let max = self.0.resources.options.max_payload_bytes;
        let mut content = self.0.content.lock();
        let payload = frame.payload.clone().unwrap_or_default();
        let header = frame.header();
        let mut stored = StoredFrame::new(frame.from, frame.at, &header);
        stored.origin = frame.origin;
        stored.is_withheld = frame.payload.is_none();

        let is_whole = unfragmented_kind(&frame).is_some();
        let message = match frame.message {
            Some(message) if !is_whole => Some(Message { payload: cut(message.payload.to_vec(), max), ..message }),
            _ => None,
        };
        let masked =
            cut_ranges(&frame.masked, message.as_ref().map_or(payload.len().min(max), |kept| kept.payload.len()));
        if message.is_some() || !masked.is_empty() || frame.violation.is_some() {
            stored.extra = Some(Box::new(Extra { message, masked, violation: frame.violation }));
        }
        content.ring.push(stored, &payload[..payload.len().min(max)]);
        content.count_frame(frame.from, &header);
        self.enforce_limits(&mut content);
    }

    /// Adds a protocol violation or the connection's end from a loaded recording, such as a file.
    pub(super) fn load_rest(&self, violation: Option<(Timestamp, Side, String)>, end: Option<End>) {
        let mut content = self.0.content.lock();
        if let Some(violation) = violation {
            content.violations.push(violation);
        }
        if end.is_some() {
            content.connection.end = end;
        }
    }

    /// Sets why the connection is about to end, if more is known than its frames tell.
    pub(crate) fn set_cause(&self, cause: Option<String>) {
        self.0.content.lock().cause = cause;
    }

    /// Records the end of the connection. `cause` describes the reason, if [`set_cause`](Self::set_cause) did not.
    pub fn end(&self, at: Timestamp, cause: Option<String>) {
        let mut content = self.0.content.lock();
        if content.connection.end.is_some() {
            return;
        }
        let (by, code, reason) = match content.close.take() {
            Some((by, code, reason)) => (Some(by), code, reason),
            None => (None, 1006, String::new()),
        };
        let mut cause = cause.or_else(|| content.cause.take());
        if by.is_none() && content.may_have_missed_subprotocol() {
            cause = Some(cause.map_or_else(|| NO_SUBPROTOCOL.to_owned(), |cause| format!("{NO_SUBPROTOCOL}; {cause}")));
        }
        let reason = self.0.resources.masked_text(reason);
        let cause = cause.map(|cause| self.0.resources.masked_text(cause));
        content.connection.end = Some(End { at, by, code, reason, is_clean: content.is_clean, cause });
        content.connection.topics = Vec::new();
        content.membership = None;
        content.split_connect = SplitConnect::default();
        for reader in &mut content.readers {
            reader.end();
        }
        drop(content);
        self.0.resources.wake();
    }
}

/// The first `max_bytes` of `payload`, in no more memory than they need.
fn cut(mut payload: Vec<u8>, max_bytes: usize) -> Bytes {
    payload.truncate(max_bytes);
    payload.into_boxed_slice().into()
}

/// The parts of `ranges` within the first `bytes`.
fn cut_ranges(ranges: &[Range<usize>], bytes: usize) -> Vec<Range<usize>> {
    let kept = ranges.iter().filter(|range| range.start < bytes);
    kept.map(|range| range.start..range.end.min(bytes)).collect()
}

impl std::fmt::Debug for Tape {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Tape").field(&self.0.id).finish()
    }
}
