//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::connection::{DirectInput, IncompleteMessage};
#[cfg(feature = "deflate")]
use crate::deflate::DeflateConfig;
pub use crate::encoder::{encode_server_frame_with, encode_server_header};
pub use crate::handshake::answer::answer_faults;
pub use crate::handshake::head::{parse_head_lazily, parse_response_head};
pub use crate::handshake::offers::{offered_extensions, offered_subprotocols};
pub use crate::raw_frame::FrameFinder;

/// URLs, headers and subprotocols without their secrets.
pub mod redact {
    pub use crate::handshake::redact::{Redacted, request_lines, response_header, subprotocol, url, urls_in};
    pub use crate::handshake::secret_names::{is_secret_header, is_secret_name, is_url_header, name_parts};
}

/// For tests: returns `config` with another size for the smallest message that is compressed automatically.
#[cfg(feature = "deflate")]
#[must_use]
pub const fn compress_from(min_bytes: usize, mut config: DeflateConfig) -> DeflateConfig {
    config.min_bytes = min_bytes;
    config
}
