//! Creates the WebSocket `Connection` that encodes the frames which the inspector sends as if they came from one side.
//! A client's frames must be masked, and a server's must not (RFC 6455 §5.1).

use wingbeat_base::random_bytes;
use wingbeat_websocket::{Connection, Limits, Role};

use crate::record::Side;

/// A WebSocket `Connection` that writes frames as `from` does. If `from` is the client, each frame has its own masking
/// key (RFC 6455 §5.3).
pub(crate) const fn new_writer(from: Side) -> Connection {
    let role = match from {
        Side::Client => Role::Client { mask_key: random_bytes },
        Side::Server => Role::Server,
    };
    Connection::new(role, Limits::DEFAULT)
}
