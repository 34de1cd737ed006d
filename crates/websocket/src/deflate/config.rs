//! The settings of compression: what to negotiate, how to compress, and how far a message may expand. The setters
//! change values out of range to the nearest valid one, because flate2 panics if a window has fewer than 9 or more than
//! 15 bits.

use crate::error::ProtocolError;

/// The size of the smallest message that is compressed automatically, because smaller messages barely shrink.
const MIN_BYTES: usize = 512;
/// The inflated size up to which a message may have any ratio. It is above the default limits on messages, because
/// legitimate data, such as a blank image, can expand as much as a decompression bomb.
const RATIO_FLOOR_BYTES: usize = 32 << 20;
/// Replaces [`RATIO_FLOOR_BYTES`] if the application sets the ratio, so that the ratio applies below those limits.
const OWN_RATIO_FLOOR_BYTES: usize = 1 << 20;

/// Options for negotiating compression, compressing messages and limiting decompressed messages.
///
/// ```
/// use wingbeat_websocket::deflate::DeflateConfig;
///
/// let config = DeflateConfig::DEFAULT.with_server_takeover(true).with_level(6);
/// ```
///
/// `Default` returns [`DeflateConfig::DEFAULT`], which doesn't use context takeover. Each message is compressed
/// independently of earlier ones, so an idle connection holds no compressor.
///
/// In method names, "server" and "client" refer to the side that compresses, regardless of which side you are.
///
/// # Security
///
/// Don't compress a message that contains both a secret and attacker-controlled text. The compressed size tells the
/// attacker how similar the two are, as in the CRIME and BREACH attacks. Send such a message with
/// [`Compression::Never`](super::Compression::Never).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeflateConfig {
    server_max_window_bits: u8,
    client_max_window_bits: u8,
    has_server_takeover: bool,
    has_client_takeover: bool,
    level: u8,
    /// Only tests change this, through `hooks`.
    pub(crate) min_bytes: usize,
    max_ratio: u32,
    ratio_floor_bytes: usize,
}

impl DeflateConfig {
    /// The smallest window, in bits. RFC 7692 also allows 8, but zlib does not support it.
    pub const MIN_WINDOW_BITS: u8 = 9;
    /// The largest window, in bits (RFC 7692 §7.1.2).
    pub const MAX_WINDOW_BITS: u8 = 15;

    /// The default options: 15-bit windows, no context takeover, and level 3.
    ///
    /// Messages of at least 512 bytes are compressed. A message that is over 32 MiB when decompressed can have a
    /// compression ratio of at most 100:1.
    pub const DEFAULT: Self = Self {
        server_max_window_bits: Self::MAX_WINDOW_BITS,
        client_max_window_bits: Self::MAX_WINDOW_BITS,
        has_server_takeover: false,
        has_client_takeover: false,
        level: 3,
        min_bytes: MIN_BYTES,
        max_ratio: 100,
        ratio_floor_bytes: RATIO_FLOOR_BYTES,
    };

    /// Limits the server's window to 2^`bits` bytes. Default: 15. Values are clamped to the range 9 to 15.
    #[must_use]
    pub const fn with_server_max_window_bits(self, bits: u8) -> Self {
        Self { server_max_window_bits: window_bits(bits), ..self }
    }

    /// Limits the client's window to 2^`bits` bytes. Default: 15. Values are clamped to the range 9 to 15.
    ///
    /// With a value below 15, a server doesn't use compression with clients that can't limit their window (RFC 7692
    /// §7.1.2.2).
    #[must_use]
    pub const fn with_client_max_window_bits(self, bits: u8) -> Self {
        Self { client_max_window_bits: window_bits(bits), ..self }
    }

    /// Sets whether the server's messages can refer to its earlier messages (context takeover).
    ///
    /// Default: `false`. Context takeover makes messages smaller, but uses up to 400 KiB of server memory per
    /// connection.
    #[must_use]
    pub const fn with_server_takeover(self, has_server_takeover: bool) -> Self {
        Self { has_server_takeover, ..self }
    }

    /// Sets whether the client's messages can refer to its earlier messages (context takeover).
    ///
    /// Default: `false`. Context takeover makes messages smaller, but uses up to 32 KiB of server memory per
    /// connection.
    #[must_use]
    pub const fn with_client_takeover(self, has_client_takeover: bool) -> Self {
        Self { has_client_takeover, ..self }
    }

    /// Sets the compression level, from 1 (fast) to 9 (small). Default: 3. Other values are clamped to this range.
    ///
    /// Without context takeover, levels 1 to 3 all use Wingbeat's own encoder, which is optimized for single messages.
    /// The higher levels use zlib, which takes several times as long and produces smaller output. With context
    /// takeover, every level uses zlib.
    #[must_use]
    pub const fn with_level(self, level: u8) -> Self {
        let level = if level < 1 { 1 } else { level };
        Self { level: if level > 9 { 9 } else { level }, ..self }
    }

    /// Sets the maximum compression ratio of incoming messages.
    ///
    /// Default: 100. A message that expands more than this closes the connection with 1009. A value of 1,033 or more
    /// disables the limit, because DEFLATE can't expand data any further.
    ///
    /// Once you call this method, the limit applies to messages that are over 1 MiB when decompressed. By default, it
    /// applies only above 32 MiB, because legitimate data, such as a blank image, can expand as much as a decompression
    /// bomb.
    #[must_use]
    pub const fn with_max_ratio(self, max_ratio: u32) -> Self {
        Self { max_ratio, ratio_floor_bytes: OWN_RATIO_FLOOR_BYTES, ..self }
    }

    /// Returns the largest window of the server, in bits.
    pub const fn server_max_window_bits(&self) -> u8 {
        self.server_max_window_bits
    }

    /// Returns the largest window of the client, in bits.
    pub const fn client_max_window_bits(&self) -> u8 {
        self.client_max_window_bits
    }

    /// Returns whether the server may refer to its earlier messages.
    pub const fn has_server_takeover(&self) -> bool {
        self.has_server_takeover
    }

    /// Returns whether the client may refer to its earlier messages.
    pub const fn has_client_takeover(&self) -> bool {
        self.has_client_takeover
    }

    /// The compression level, 1 to 9.
    pub(crate) const fn level(&self) -> u8 {
        self.level
    }

    /// The smallest message that [`Compression::Auto`](super::Compression::Auto) compresses, in bytes.
    pub(crate) const fn min_bytes(&self) -> usize {
        self.min_bytes
    }

    /// The size to which `compressed_bytes` may inflate, and the error beyond it.
    pub(crate) fn inflation_limit(&self, compressed_bytes: usize, max_message_bytes: usize) -> (usize, ProtocolError) {
        let ratio_bytes = compressed_bytes.saturating_mul(self.max_ratio as usize).max(self.ratio_floor_bytes);
        if max_message_bytes <= ratio_bytes {
            (max_message_bytes, ProtocolError::MessageTooBig { limit: max_message_bytes })
        } else {
            (ratio_bytes, ProtocolError::RatioTooHigh { limit: self.max_ratio })
        }
    }
}

impl Default for DeflateConfig {
    fn default() -> Self {
        Self::DEFAULT
    }
}

const fn window_bits(bits: u8) -> u8 {
    match bits {
        ..DeflateConfig::MIN_WINDOW_BITS => DeflateConfig::MIN_WINDOW_BITS,
        DeflateConfig::MAX_WINDOW_BITS.. => DeflateConfig::MAX_WINDOW_BITS,
        _ => bits,
    }
}
