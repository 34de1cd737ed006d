//! Compressors and a decompressor that connections share, so an idle connection without context takeover holds none. A
//! shared compressor is reset before each message: otherwise the message could refer to one that this peer never
//! received.

use alloc::vec::Vec;

use super::DeflateConfig;
use super::deflater::Deflater;
use super::inflater::Inflater;
use super::quick::QuickDeflater;
use crate::connection::Role;
use crate::encoder::encode_frame;
use crate::error::ProtocolError;
use crate::header;
use crate::message::MessageKind;

/// The buffer for compressed data is freed after use if it is larger than this, in bytes.
const MAX_SCRATCH_BYTES: usize = 64 << 10;
/// The highest level that [`QuickDeflater`] serves. Its output is about as small as that of zlib at this level.
const MAX_QUICK_LEVEL: u8 = 3;
/// The number of window sizes: 9 to 15 bits.
const WINDOWS: usize = (DeflateConfig::MAX_WINDOW_BITS - DeflateConfig::MIN_WINDOW_BITS + 1) as usize;

/// Compressors and a decompressor that connections share. Create one pool per thread, or one per thread and
/// [`DeflateConfig`].
///
/// A new pool allocates nothing. Once in use, its size is independent of the number of connections: 96 KiB for the
/// compressor, 94 KiB for the decompressor and 64 KiB for a buffer. Above level 3, the compressor instead takes 270 to
/// 400 KiB for each window size in use.
#[derive(Debug, Default)]
pub struct DeflatePool {
    config: DeflateConfig,
    quick_deflater: Option<QuickDeflater>,
    /// The compressors of the higher levels, by window size.
    deflaters: [Option<Deflater>; WINDOWS],
    inflater: Option<Inflater>,
    scratch: Vec<u8>,
    deflated_messages: u64,
    inflated_messages: u64,
}

impl DeflatePool {
    /// Creates an empty pool with this configuration.
    pub fn new(config: DeflateConfig) -> Self {
        Self { config, ..Self::default() }
    }

    /// Returns the configuration of the pool.
    pub const fn config(&self) -> &DeflateConfig {
        &self.config
    }

    /// Returns the number of messages compressed so far, including those that didn't shrink and were sent uncompressed.
    pub const fn deflated_messages(&self) -> u64 {
        self.deflated_messages
    }

    /// Returns the number of messages decompressed so far.
    pub const fn inflated_messages(&self) -> u64 {
        self.inflated_messages
    }

    /// Compresses a message and appends it as a complete server frame.
    ///
    /// You can send the frame to every connection whose [`send_window_bits`] equals `window_bits`, so a broadcast is
    /// compressed only once per window size. After sending it to a connection, call [`reset_deflater`] on that
    /// connection. You must ensure that text is valid UTF-8.
    ///
    /// Returns `false` and appends nothing if the message is smaller than 512 bytes, or
    /// doesn't shrink, or if `window_bits` is outside the range 9 to 15. In that case, send the message uncompressed.
    ///
    /// [`send_window_bits`]: crate::Connection::send_window_bits
    /// [`reset_deflater`]: crate::Connection::reset_deflater
    pub fn encode_server_frame(
        &mut self,
        kind: MessageKind,
        payload: &[u8],
        window_bits: u8,
        output: &mut Vec<u8>,
    ) -> bool {
        let windows = DeflateConfig::MIN_WINDOW_BITS..=DeflateConfig::MAX_WINDOW_BITS;
        if payload.len() < self.config.min_bytes() || !windows.contains(&window_bits) {
            return false;
        }
        let is_smaller = self.deflate(payload, kind, window_bits, None) && self.deflated().len() < payload.len();
        if is_smaller {
            encode_frame(Role::Server, header::FIN | header::RSV1, kind.into(), self.deflated(), output);
        }
        self.trim();
        is_smaller
    }

    /// Compresses `message` into the buffer, with the connection's `own` compressor or a shared one. False if zlib
    /// fails.
    pub(crate) fn deflate(
        &mut self,
        message: &[u8],
        kind: MessageKind,
        window_bits: u8,
        own: Option<&mut Option<Deflater>>,
    ) -> bool {
        self.deflated_messages += 1;
        self.scratch.clear();
        let has_takeover = own.is_some();
        if !has_takeover && self.config.level() <= MAX_QUICK_LEVEL {
            let deflater = self.quick_deflater.get_or_insert_with(QuickDeflater::new);
            deflater.deflate(message, kind, window_bits, &mut self.scratch);
            return true;
        }
        let index = usize::from(window_bits - DeflateConfig::MIN_WINDOW_BITS);
        let context = own.unwrap_or(&mut self.deflaters[index]);
        let deflater = context.get_or_insert_with(|| Deflater::new(self.config.level(), window_bits));
        if !has_takeover {
            deflater.reset();
        }
        deflater.deflate(message, &mut self.scratch)
    }

    /// The last compressed message.
    pub(crate) fn deflated(&self) -> &[u8] {
        &self.scratch
    }

    /// Frees the buffer if a large message has grown it.
    pub(crate) fn trim(&mut self) {
        if self.scratch.capacity() > MAX_SCRATCH_BYTES {
            self.scratch = Vec::new();
        }
    }

    /// Lends the decompressor for a message that is inflated while it arrives.
    pub(crate) fn take_inflater(&mut self) -> Inflater {
        self.inflated_messages += 1;
        self.inflater.take().unwrap_or_else(Inflater::new)
    }

    /// Takes a decompressor back, to reuse it.
    pub(crate) fn give_inflater(&mut self, inflater: Inflater) {
        self.inflater = Some(inflater);
    }

    /// Inflates a message that may refer to `history`, within the limits.
    pub(crate) fn inflate(
        &mut self,
        history: &[u8],
        message: &[u8],
        max_message_bytes: usize,
    ) -> Result<Vec<u8>, ProtocolError> {
        self.inflated_messages += 1;
        let (max_bytes, too_big) = self.config.inflation_limit(message.len(), max_message_bytes);
        let inflater = self.inflater.get_or_insert_with(Inflater::new);
        let inflated = inflater.begin(history).and_then(|()| inflater.inflate(message, true, max_bytes));
        inflated.map_err(|error| error.into_protocol_error(too_big))
    }
}
