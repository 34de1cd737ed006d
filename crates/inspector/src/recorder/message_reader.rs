//! Reads the frames of one side: joins fragments, and inflates compressed messages. It also checks for protocol
//! violations if no Wingbeat server reports them, as in the proxy. The caller shows the frames of such a message
//! only if the message contains no secret.

use http::HeaderMap;
use http::header::{HeaderValue, SEC_WEBSOCKET_EXTENSIONS};
use wingbeat_websocket::deflate::{DeflateConfig, DeflateParams, DeflatePool};
use wingbeat_websocket::hooks::offered_extensions;
use wingbeat_websocket::{Connection, Limits, MessageKind, ProtocolError, RawFrame, Received, Role};

use crate::record::Side;

/// Reads the frames of one side of a connection.
pub(super) struct MessageReader {
    from: Side,
    deflate: Option<DeflateParams>,
    limits: Limits,
    /// Whether to parse unfragmented and uncompressed frames too. That is needed if compressed messages may refer to
    /// earlier ones, or to check for protocol violations.
    reads_all: bool,
    checks_protocol: bool,
    state: ReaderState,
    reader: Option<Box<Connection>>,
    incomplete: Option<IncompleteMessage>,
}

/// What a `MessageReader` does with the next frame.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReaderState {
    Reading,
    /// The rest of the current message is skipped because it is too long. This is only done if later messages can be
    /// read without it.
    Skipping,
    /// Nothing more is read: the protocol was violated, a frame is missing, or the connection has ended.
    Stopped,
}

/// A message whose last frame has not arrived.
#[derive(Clone, Copy, Default)]
struct IncompleteMessage {
    first: u64,
    fragments: u32,
    wire_bytes: u64,
}

/// The result of reading a frame.
pub(super) enum ReadResult {
    /// There is nothing to record besides the frame itself.
    Nothing,
    /// The end of a message that was fragmented or compressed.
    Message(JoinedMessage),
    /// The frame violates the protocol.
    Violation(ProtocolError),
}

/// A message that was fragmented or compressed.
pub(super) struct JoinedMessage {
    pub(super) kind: MessageKind,
    pub(super) first: u64,
    pub(super) fragments: u32,
    pub(super) wire_bytes: u64,
    pub(super) payload: Vec<u8>,
}

impl MessageReader {
    pub(super) fn new(from: Side, extensions: Option<&str>, max_message_bytes: usize, checks_protocol: bool) -> Self {
        let deflate = extensions.and_then(agreed_deflate);
        let limits = Limits::DEFAULT
            .with_max_frame_bytes(max_message_bytes)
            .with_max_message_bytes(max_message_bytes)
            .with_max_fragments(u32::MAX);
        let reads_all = checks_protocol || deflate.is_some();

        Self {
            from,
            deflate,
            limits,
            reads_all,
            checks_protocol,
            state: ReaderState::Reading,
            reader: None,
            incomplete: None,
        }
    }

    /// Whether a frame is fragmented or compressed, so that its content is known only when the message is complete.
    pub(super) fn is_piece(frame: &RawFrame<'_>) -> bool {
        frame.opcode & 8 == 0 && (!frame.fin || frame.opcode == 0 || frame.reserved != 0)
    }

    /// Frees the window of the decompressor, and the fragments of a message that will not end.
    pub(super) fn end(&mut self) {
        self.reader = None;
        self.state = ReaderState::Stopped;
    }

    /// Whether the caller must skip `handle_frame` for `frame`: parsing has failed earlier, or the frame is neither a
    /// fragment nor compressed and `reads_all` is off.
    pub(super) fn can_skip(&self, frame: &RawFrame<'_>) -> bool {
        let needs_reading = self.reads_all || Self::is_piece(frame);
        self.state == ReaderState::Stopped || !needs_reading
    }

    /// Reads the next frame. Must not be called for frames that [need no reading](Self::can_skip).
    pub(super) fn handle_frame(&mut self, number: u64, frame: &RawFrame<'_>, pool: &mut DeflatePool) -> ReadResult {
        if self.state == ReaderState::Skipping {
            if frame.fin {
                self.state = ReaderState::Reading;
            }
            return ReadResult::Nothing;
        }
        if frame.opcode & 8 == 0 {
            let incomplete =
                self.incomplete.get_or_insert(IncompleteMessage { first: number, ..IncompleteMessage::default() });
            incomplete.fragments = incomplete.fragments.saturating_add(1);
            incomplete.wire_bytes = incomplete.wire_bytes.saturating_add(frame.wire_bytes());
        }
        let result = match self.read(frame, pool) {
            Ok(None) => return ReadResult::Nothing,
            Ok(Some((kind, payload))) => self.finish_message(frame, kind, payload),
            Err(error) => self.handle_error(frame, error),
        };
        // Between messages, the parser is only needed if it must see every frame.
        if !self.reads_all || self.state == ReaderState::Stopped {
            self.reader = None;
        }
        result
    }

    /// Completes the message that ends with `frame`.
    fn finish_message(&mut self, frame: &RawFrame<'_>, kind: MessageKind, payload: Vec<u8>) -> ReadResult {
        let IncompleteMessage { first, fragments, wire_bytes } = self.incomplete.take().unwrap_or_default();
        if !Self::is_piece(frame) {
            // The frame's own payload is the whole message.
            return ReadResult::Nothing;
        }
        ReadResult::Message(JoinedMessage { kind, first, fragments, wire_bytes, payload })
    }

    /// Gives up the current message, and decides whether later ones can still be read.
    fn handle_error(&mut self, frame: &RawFrame<'_>, error: ProtocolError) -> ReadResult {
        self.incomplete = None;
        if !is_limit(&error) {
            self.state = ReaderState::Stopped;
            return if self.checks_protocol { ReadResult::Violation(error) } else { ReadResult::Nothing };
        }

        // The message is only too long for the recorder, which is no fault of the sender.
        self.state = if self.reads_all {
            ReaderState::Stopped
        } else if frame.fin {
            ReaderState::Reading
        } else {
            ReaderState::Skipping
        };
        ReadResult::Nothing
    }

    fn read(
        &mut self,
        frame: &RawFrame<'_>,
        pool: &mut DeflatePool,
    ) -> Result<Option<(MessageKind, Vec<u8>)>, ProtocolError> {
        let reader = self.reader.get_or_insert_with(|| Box::new(reader(self.from, self.limits, self.deflate)));
        let mut wire = Vec::new();
        if frame.payload.len() as u64 != frame.payload_bytes {
            if self.checks_protocol {
                RawFrame { payload: &[], ..*frame }.encode(&mut wire);
                read_message(reader, pool, &mut wire)?;
            }
            let limit = self.limits.max_frame_bytes();
            return Err(ProtocolError::FrameTooBig { limit });
        }
        frame.encode(&mut wire);
        read_message(reader, pool, &mut wire)
    }

    /// Whether [`handle_frame`](Self::handle_frame) would report a violation for `frame`, whatever its payload is.
    pub(super) fn rejects_header(&self, frame: &RawFrame<'_>, pool: &mut DeflatePool) -> bool {
        if self.state == ReaderState::Stopped || !self.checks_protocol {
            return false;
        }
        // Ask a new reader, because ours must still read the frame if it is valid. An empty first fragment tells the
        // new reader that a message has begun.
        let mut wire = match (self.incomplete, self.from) {
            (None, _) => Vec::new(),
            (Some(_), Side::Client) => b"\x02\x80\0\0\0\0".to_vec(),
            (Some(_), Side::Server) => b"\x02\0".to_vec(),
        };
        RawFrame { payload: &[], ..*frame }.encode(&mut wire);
        read_message(&mut reader(self.from, self.limits, self.deflate), pool, &mut wire)
            .is_err_and(|error| !is_limit(&error))
    }
}

/// Whether `error` means that a limit of the recorder was exceeded, not that the sender violated the protocol.
const fn is_limit(error: &ProtocolError) -> bool {
    matches!(
        error,
        ProtocolError::FrameTooBig { .. }
            | ProtocolError::MessageTooBig { .. }
            | ProtocolError::TooManyFragments { .. }
            | ProtocolError::TooManyFinalBlocks
            | ProtocolError::RatioTooHigh { .. }
    )
}

/// Passes the frame in `input` to `reader`. Returns the kind and the payload of the message that ends with it.
pub(crate) fn read_message(
    reader: &mut Connection,
    pool: &mut DeflatePool,
    mut input: &mut [u8],
) -> Result<Option<(MessageKind, Vec<u8>)>, ProtocolError> {
    let mut answers = Vec::new();
    while !input.is_empty() {
        let (used, received) = reader.handle_input_with(pool, input, &mut answers)?;
        match received {
            Some(Received::Text(text)) => return Ok(Some((MessageKind::Text, text.into_owned().into_bytes()))),
            Some(Received::Binary(bytes)) => return Ok(Some((MessageKind::Binary, bytes.into_owned()))),
            Some(Received::Ping(_) | Received::Pong(_) | Received::Close(_)) => {}
            None if used == 0 => break,
            None => {}
        }
        input = &mut input[used..];
    }
    Ok(None)
}

/// Creates a WebSocket `Connection` in the role of the peer of `from`, so that it can read the frames that `from`
/// sends.
pub(crate) fn reader(from: Side, limits: Limits, deflate: Option<DeflateParams>) -> Connection {
    let role = match from {
        Side::Client => Role::Server,
        // The masking key does not matter, because nothing that this reader writes is ever sent.
        Side::Server => Role::Client { mask_key: || [0; 4] },
    };
    let mut connection = Connection::new(role, limits);
    if let Some(deflate) = deflate {
        connection.set_deflate(deflate, None);
    }
    connection
}

/// The negotiated compression, from the header of the server's response.
pub(crate) fn agreed_deflate(extensions: &str) -> Option<DeflateParams> {
    let headers = HeaderMap::from_iter([(SEC_WEBSOCKET_EXTENSIONS, HeaderValue::from_str(extensions).ok()?)]);
    let answer = offered_extensions(&headers).find(|extension| extension.name == "permessage-deflate")?;
    reading_config().check_answer(&answer).ok()
}

/// Creates the pool of decompressors for recorded messages, without a limit on the compression ratio. All connections
/// share it.
pub(crate) fn pool() -> DeflatePool {
    DeflatePool::new(reading_config().with_max_ratio(u32::MAX))
}

/// A configuration that accepts all compression parameters that the recorded client and server may have negotiated.
fn reading_config() -> DeflateConfig {
    DeflateConfig::default()
        .with_server_max_window_bits(15)
        .with_client_max_window_bits(15)
        .with_server_takeover(true)
        .with_client_takeover(true)
}

/// Whether `frame` can be the cause of `error`. If `error` is about a frame header, this parses the frame again by
/// itself, and checks that parsing fails. For other errors, the result is always `true`.
pub(super) fn explains(frame: &RawFrame<'_>, from: Side, error: &ProtocolError) -> bool {
    let is_of_header = matches!(
        error,
        ProtocolError::ReservedBits(_)
            | ProtocolError::ReservedOpcode(_)
            | ProtocolError::NotMasked
            | ProtocolError::Masked
            | ProtocolError::LengthNotMinimal(_)
            | ProtocolError::LengthOverflow(_)
            | ProtocolError::ControlTooLong
            | ProtocolError::ControlFragmented
    );
    let mut wire = Vec::new();
    frame.encode(&mut wire);
    !is_of_header || reader(from, Limits::DEFAULT, None).handle_input(&mut wire, &mut Vec::new()).is_err()
}
