//! Names the client in log lines, so that an operator can disconnect or ban it.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};

use tracing::field::{DisplayValue, display};
use tracing::{Level, Span};

use super::level::{enabled, span_at};

/// The most characters of a socket id that are logged, because a client may be able to choose its id. Ids of real users
/// are much shorter.
const MAX_ID_CHARS: usize = 256;

/// The IP address of a client, or the unspecified address if it is unknown. Every idle client keeps a `PeerIp`, and
/// `Option<IpAddr>` would be larger.
#[derive(Clone, Copy)]
pub(crate) struct PeerIp(Ipv6Addr);

impl PeerIp {
    pub(crate) fn new(address: Option<SocketAddr>) -> Self {
        Self(match address.map(|address| address.ip()) {
            Some(IpAddr::V4(address)) => address.to_ipv6_mapped(),
            Some(IpAddr::V6(address)) => address,
            None => Ipv6Addr::UNSPECIFIED,
        })
    }

    /// The value of the field `peer` in log lines; `None` if the address is unknown.
    pub(crate) fn field(self) -> Option<DisplayValue<IpAddr>> {
        (!self.0.is_unspecified()).then(|| display(self.0.to_canonical()))
    }
}

/// A client as the layers below its socket see it.
pub(crate) trait NamedClient: Send + Sync {
    /// The span with the client's address and socket id.
    fn span(&self) -> Span;
}

/// The value of the field `socket_id` in log lines: the id, cut to `MAX_ID_CHARS`. A user's story cuts topics alike.
pub(crate) fn logged_id(id: &str) -> &str {
    id.char_indices().nth(MAX_ID_CHARS).map_or(id, |(end, _)| &id[..end])
}

/// The span for the log lines about a client. Its level is INFO if the subscriber shows that level, and otherwise WARN.
/// It is never ERROR, because some subscribers write a line for each span, and that line must not look like an error.
pub(crate) fn client_span(peer: PeerIp, socket_id: Option<&str>) -> Span {
    let level = enabled(Some(Level::INFO)).or_else(|| enabled(Some(Level::WARN)));
    let span = |level| span_at!(level, "client", peer = peer.field(), socket_id = socket_id.map(logged_id));
    level.map_or_else(Span::none, span)
}
