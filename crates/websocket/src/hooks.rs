//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::handshake::head::parse_head_lazily;

/// URLs, headers and subprotocols without their secrets.
pub mod redact {
    pub use crate::handshake::redact::{Redacted, request_lines, response_header, subprotocol, url};
    pub use crate::handshake::secret_names::{is_secret_header, is_secret_name, is_url_header, name_parts};
}
