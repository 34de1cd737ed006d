//! The state that all workers of a server share. Nothing in it is replaced while the server runs, so it needs no lock.

use std::sync::Arc;

use wingbeat_websocket::deflate::DeflateGrant;
use wingbeat_websocket::handshake::HeadLimits;

use crate::config::Config;
use crate::connection::quota::ConnectionQuota;
use crate::mount::{AnyMount, MountTable, PathParams, Request};
use crate::observer::Observer;
use crate::options::SocketOptions;
use crate::server::descriptors::Descriptors;
use crate::server::kept_runtimes::KeptRuntimes;
use crate::server::last_task::LastTask;
use crate::server::listener::Listener;
use crate::server::reserve::ListenerReserve;
use crate::worker::workers::Workers;

pub(crate) struct ServerState {
    pub(crate) config: Config,
    pub(crate) listeners: Vec<Listener>,
    pub(crate) head_limits: HeadLimits,
    /// The options that a connection has until a mount accepts it and sets its own.
    pub(crate) default_options: Arc<SocketOptions>,
    pub(crate) routes: MountTable,
    pub(crate) workers: Workers,
    pub(crate) quota: ConnectionQuota,
    /// Counts connections that were refused because of `quota`, and that their clients have not closed yet.
    pub(crate) turned_away: ConnectionQuota,
    /// One for each of the `listeners`.
    pub(crate) reserves: Vec<ListenerReserve>,
    /// The part of the default budget for compression contexts that does not fit into the server's memory.
    pub(crate) _withheld: Option<DeflateGrant>,
    pub(crate) descriptors: Descriptors,
    pub(crate) observer: Option<Arc<dyn Observer>>,
    pub(crate) last_task: LastTask,
    /// `None` if Wingbeat listens.
    pub(crate) kept_runtimes: Option<Arc<KeptRuntimes>>,
}

impl ServerState {
    pub(crate) fn listener(&self, index: u8) -> &Listener {
        &self.listeners[usize::from(index)]
    }

    /// The mount that answers `path` on this listener, and the values of its variables.
    pub(crate) fn find_route(&self, path: &str, listener: Option<u8>) -> Option<(&AnyMount, PathParams)> {
        let is_own = listener.is_some_and(|listener| self.listener(listener).owns(path));
        let route = self.routes.find(path)?;
        let belongs_to_other = !is_own && self.listeners.iter().any(|other| other.owns(path));
        if belongs_to_other { None } else { Some(route) }
    }

    /// Replaces the client's address, scheme and host by those from trusted proxies, and sets the address whose
    /// connection limit applies. Call this before a mount gets the request.
    pub(crate) fn identify(&self, request: &mut Request, listener: Option<u8>) {
        let listener = listener.map(|listener| self.listener(listener));
        if let Some(trust) = listener.and_then(|listener| listener.trust.as_ref()) {
            trust.apply(&mut request.head, &mut request.peer_addr, &mut request.scheme);
        }
        let is_forwarding_proxy = |peer| listener.is_some_and(|listener| listener.is_forwarding_proxy(peer));
        request.counted_for = request.peer_addr.filter(|peer| !is_forwarding_proxy(*peer)).map(|peer| peer.ip());
    }

    /// Gives axum's `ConnectInfo` extractor the address that a mount would get. Call this before the application gets
    /// the request. The application may be a router inside tower layers, so its type does not matter.
    #[cfg(feature = "axum")]
    pub(crate) fn add_connect_info<B>(
        &self,
        request: &mut http::Request<B>,
        source: &crate::mount::request::RequestSource,
    ) {
        let trust = source.listener.and_then(|listener| self.listener(listener).trust.as_ref());
        let forwarded = trust.and_then(|trust| trust.read(request.headers(), source.peer_addr).client);
        if let Some(client) = forwarded.or(source.peer_addr) {
            request.extensions_mut().insert(axum::extract::ConnectInfo(client));
        }
    }

    /// Whether a listener accepts HTTP/2.
    pub(crate) fn speaks_http2(&self, listener: u8) -> bool {
        cfg!(feature = "http2") && self.config.http2.is_enabled && self.listener(listener).http2
    }
}

impl std::fmt::Debug for ServerState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerState").field("config", &self.config).finish_non_exhaustive()
    }
}
