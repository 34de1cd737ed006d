//! Compression of messages: permessage-deflate, for both roles (RFC 7692).
//!
//! ```text
//! offers ─► DeflateConfig::accept ─► DeflateParams ─► the answer, Connection::set_deflate     server
//! DeflateConfig::offer ─► the server's answer ─► DeflateConfig::check_answer ─► the same      client
//! ```
//!
//! - **Without context takeover, the default, an idle connection holds no compressor**: all connections of a thread
//!   share a [`DeflatePool`]. Pass it to [`Connection::handle_input_with`] and [`Connection::send_text_with`].
//! - **Without context takeover, levels 1 to 3 use Wingbeat's own encoder**, which is faster than zlib.
//!   See [`DeflateConfig::with_level`].
//! - **With context takeover each connection has its own compressor** and the last data from the peer, up to the size
//!   of the window. A [`DeflateBudget`] limits the memory of all connections together.
//! - **Inflated messages have limits** on their size and, if they are large, on their ratio. The limits apply while a
//!   message is inflated, so a decompression bomb costs little memory.
//! - **A broadcast is compressed once for each window size**: [`DeflatePool::encode_server_frame`].
//!
//! ```
//! use wingbeat_websocket::deflate::{Compression, DeflateConfig, DeflatePool};
//! use wingbeat_websocket::{Connection, Limits, Role};
//! # use wingbeat_websocket::handshake::Extension;
//! # let offers = [Extension { name: "permessage-deflate", params: vec![] }];
//!
//! let config = DeflateConfig::DEFAULT;
//! let mut pool = DeflatePool::new(config);
//! let mut connection = Connection::new(Role::Server, Limits::DEFAULT);
//! // `offers` comes from `UpgradeRequest::extension_offers`. Pass the answer to `UpgradeRequest::accept_with`.
//! if let Some(params) = config.accept(offers) {
//!     assert_eq!(
//!         params.to_string(),
//!         "permessage-deflate; server_no_context_takeover; client_no_context_takeover"
//!     );
//!     connection.set_deflate(params, None);
//! }
//! let mut output = Vec::new();
//! connection.send_text_with(&"wing beat ".repeat(100), Compression::Auto, &mut pool, &mut output)?;
//! assert!(output.len() < 50);
//! # Ok::<_, wingbeat_websocket::SendError>(())
//! ```
//!
//! [`Connection::handle_input_with`]: crate::Connection::handle_input_with
//! [`Connection::send_text_with`]: crate::Connection::send_text_with

mod budget;
mod config;
mod contexts;
mod deflater;
mod inflater;
mod negotiate;
mod pool;
mod quick;
mod stream;

pub use budget::{DeflateBudget, DeflateGrant};
pub use config::DeflateConfig;
pub(crate) use contexts::TakeoverState;
pub(crate) use negotiate::may_answer;
pub use negotiate::{DEFLATE_EXTENSION, DeflateParams};
pub use pool::DeflatePool;
pub(crate) use stream::InflateStream;

/// Controls whether a message is compressed. It has no effect unless permessage-deflate was negotiated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Compression {
    /// Compress messages of at least 512 bytes, if that makes them smaller.
    #[default]
    Auto,
    /// Compress every message, even if that makes it larger.
    Always,
    /// Don't compress. Use this for data that's already compressed, and for messages that contain both a secret and
    /// attacker-controlled text, because the compressed size can reveal the secret (CRIME, BREACH).
    Never,
}
