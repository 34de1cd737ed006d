//! The state of one connection, and its closing handshake.

#[cfg(feature = "deflate")]
mod deflating;
mod direct_input;
mod incomplete;
mod receiving;
mod sending;
mod streaming;

use alloc::boxed::Box;
use alloc::string::ToString;
use alloc::vec::Vec;

pub use self::direct_input::DirectInput;
pub use self::incomplete::IncompleteMessage;
use self::streaming::StreamedMessage;
use crate::assembler::Assembler;
use crate::close::CloseFrame;
#[cfg(feature = "deflate")]
use crate::deflate::{DeflateParams, TakeoverState};
use crate::encoder::encode_frame;
use crate::error::ProtocolError;
use crate::header;
use crate::limits::Limits;
use crate::message::MessageKind;
use crate::opcode::Opcode;
use crate::utf8::PartialCharacter;

/// Which side of the connection this is.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    /// Reads masked frames, writes frames without a mask (§5.1).
    Server,
    /// Reads frames without a mask, masks every frame it writes (§5.1).
    Client {
        /// Returns the masking key for the next frame. Each key must be new and unpredictable: take it from the random
        /// number generator of the operating system (§5.3, §10.3).
        mask_key: fn() -> [u8; 4],
    },
}

/// The state of the closing handshake (§7.1).
///
/// ```text
///            close                  Close received
///   Open ───────────────► Sent ────────────────────► Done
///     │ Close received, answered at once               ▲
///     ├────────────────────────────────────────────────┤
///     │ ProtocolError                        fail      │
///     └─────────────────► Failed ──────────────────────┘
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClosingState {
    Open,
    /// This side has sent its Close. The peer may send messages until it answers.
    Sent,
    /// The peer broke the protocol, and this side has not sent a Close yet.
    Failed,
    /// Both sides have sent a Close, or the connection has failed. The TCP connection can be closed.
    Done,
}

/// A fragmented message that this side has begun to send (§5.4).
#[derive(Clone, Copy, Debug)]
struct OutgoingFragments {
    kind: MessageKind,
    pending: PartialCharacter,
}

/// State that only some connections need. It is on the heap, so that an idle connection stays small.
#[derive(Debug, Default)]
struct HeapState {
    /// The incomplete message that `handle_input` reads.
    message: Option<Assembler>,
    /// The incomplete message that `handle_fragment` reads.
    streamed: Option<StreamedMessage>,
    /// Whether `message` began after the last call of `take_begun`.
    has_begun: bool,
    /// The compression state with context takeover, from the handshake on.
    #[cfg(feature = "deflate")]
    contexts: Option<TakeoverState>,
}

/// The protocol state of one WebSocket connection after its opening handshake.
///
/// It does no IO and has no clock. You read from the socket, pass the bytes in, and write the output.
///
/// - [`handle_input`](Self::handle_input) takes received bytes and returns messages. It appends Pongs and the answer to
///   a Close to the output.
/// - `send_*`, [`close`](Self::close) and [`fail`](Self::fail) append frames to the output.
/// - [`can_send`](Self::can_send), [`is_closing`](Self::is_closing) and [`is_done`](Self::is_done) return the state of
///   the closing handshake.
///
/// Between messages, it uses no heap memory unless compression with context takeover was negotiated.
///
/// ```
/// use wingbeat_websocket::{Connection, Limits, Received, Role};
///
/// let mut connection = Connection::new(Role::Server, Limits::DEFAULT);
/// // "Hello" from a client, as in RFC 6455 §5.7.
/// let mut input = *b"\x81\x85\x37\xFA\x21\x3D\x7F\x9F\x4D\x51\x58";
/// let mut output = Vec::new();
/// let (used_bytes, received) = connection.handle_input(&mut input, &mut output)?;
/// assert_eq!((used_bytes, received), (11, Some(Received::Text("Hello".into()))));
///
/// connection.send_text("Hi", &mut output)?;
/// assert_eq!(output, b"\x81\x02Hi");
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Connection {
    limits: Limits,
    role: Role,
    heap: Option<Box<HeapState>>,
    unfinished: Option<OutgoingFragments>,
    closing: ClosingState,
    /// The negotiated parameters of permessage-deflate; `None` if messages are not compressed.
    #[cfg(feature = "deflate")]
    deflate: Option<DeflateParams>,
}

impl Connection {
    /// Creates a connection whose opening handshake is complete.
    pub const fn new(role: Role, limits: Limits) -> Self {
        Self {
            limits,
            role,
            heap: None,
            unfinished: None,
            closing: ClosingState::Open,
            #[cfg(feature = "deflate")]
            deflate: None,
        }
    }

    /// Returns whether messages and Pings may still be sent: this side has sent no Close, and the connection has not
    /// failed.
    #[inline]
    pub fn can_send(&self) -> bool {
        self.closing == ClosingState::Open
    }

    /// Returns whether the closing handshake has begun, or the connection has failed.
    #[inline]
    pub fn is_closing(&self) -> bool {
        self.closing != ClosingState::Open
    }

    /// Returns whether the connection is finished, because both sides have sent a Close or [`fail`](Self::fail) was
    /// called.
    ///
    /// At that point, write the remaining output and close the TCP connection.
    #[inline]
    pub fn is_done(&self) -> bool {
        self.closing == ClosingState::Done
    }

    /// Returns the limits on what the peer may send.
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Changes the limits, starting with the next frame.
    ///
    /// If a partly received message already exceeds the new limits, its next frame causes an error.
    pub const fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    /// Starts the closing handshake by appending a Close frame, after which nothing can be sent (§5.5.1).
    ///
    /// Pass `None` to send the frame without a code. This method does nothing if the handshake has already started. The
    /// peer can send messages until it answers, so keep reading until [`is_done`](Self::is_done) returns `true`.
    pub fn close(&mut self, frame: Option<CloseFrame>, output: &mut Vec<u8>) {
        if self.can_send() {
            self.append_close(frame.as_ref(), output);
            self.closing = ClosingState::Sent;
        }
    }

    /// Fails the connection after a protocol error (§7.1.7).
    ///
    /// Appends a Close frame with the error's code and text, unless this side has already sent one. Nothing more is
    /// read or written after that.
    pub fn fail(&mut self, error: &ProtocolError, output: &mut Vec<u8>) {
        if matches!(self.closing, ClosingState::Open | ClosingState::Failed) {
            self.append_close(Some(&CloseFrame::new(error.close_code(), &error.to_string())), output);
        }
        self.abandon();
    }

    fn append_close(&self, frame: Option<&CloseFrame>, output: &mut Vec<u8>) {
        let mut payload = Vec::new();
        if let Some(frame) = frame.filter(|frame| frame.code().may_travel()) {
            payload.extend_from_slice(&frame.code().value().to_be_bytes());
            payload.extend_from_slice(frame.reason().as_bytes());
        }
        encode_frame(self.role, header::FIN, Opcode::Close, &payload, output);
    }
}
