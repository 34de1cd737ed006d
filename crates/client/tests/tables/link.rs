//! The kinds of connection, called links, over which a WebSocket reaches a server. The server's end is the same
//! [`Peer`] on all of them.

use std::future::ready;

use bytes::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufWriter, DuplexStream, duplex, split};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use wingbeat_client::callback::{Client, ClientContext};
use wingbeat_client::connection::{Connection, ConnectionOptions, Protocols, Retry};
use wingbeat_client::{ConnectOptions, DialOptions, Io, Message, PersistentWebSocket, Target, WebSocket};

use super::wire::{Gauge, Wire};
use crate::support::Peer;

const BUFFER_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Link {
    Plain,
    /// A stream that keeps output until it is flushed, as TLS does.
    Buffered,
    /// A [`Connection`] with HTTP/1.1.
    Http1,
    Http2,
}

/// A callback client that ignores its messages.
pub(super) struct Deaf;

impl Client for Deaf {
    type Info = ();

    fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {}
}

/// The client's end of a link.
pub(super) struct Route {
    link: Link,
    pub(super) target: Target,
}

/// The server's end of a link.
pub(super) struct Listener {
    link: Link,
    arrivals: mpsc::UnboundedReceiver<DuplexStream>,
    /// The tasks of HTTP/2. Dropping them cuts the connection.
    tasks: JoinSet<()>,
    /// Whether the client has ended its HTTP/2 stream without a reset.
    pub(super) has_end_stream: Option<oneshot::Receiver<bool>>,
}

impl Link {
    pub(super) fn start(self) -> (Route, Listener, Gauge) {
        let ((arrive, arrivals), gauge) = (mpsc::unbounded_channel(), Gauge::default());
        let shared = gauge.clone();
        let dial = DialOptions::default().with_connector(move || {
            let (ours, theirs) = duplex(BUFFER_BYTES);
            let _ = arrive.send(theirs);
            shared.read().dials += 1;
            let wire = Wire(ours, shared.clone());
            let stream: Box<dyn Io> =
                if self == Self::Buffered { Box::new(BufWriter::new(wire)) } else { Box::new(wire) };
            ready(Ok(stream))
        });
        let target = Target::new("ws://server.test/", ConnectOptions::default().with_dial(dial));
        let listener = Listener { link: self, arrivals, tasks: JoinSet::new(), has_end_stream: None };
        (Route { link: self, target }, listener, gauge)
    }

    /// Whether the clients that reconnect can use this link.
    pub(super) const fn is_direct(self) -> bool {
        matches!(self, Self::Plain | Self::Buffered)
    }
}

impl Route {
    /// Opens a WebSocket over this link. If a `Connection` is returned, too, keep it as long as the WebSocket.
    pub(super) async fn websocket(&self) -> (WebSocket, Option<Connection>) {
        let Target { url, options, .. } = &self.target;
        if self.link.is_direct() {
            return (WebSocket::connect(url, options).await.unwrap(), None);
        }
        let mut shared = ConnectionOptions::default().with_dial(options.dial.clone()).with_retry(Retry::never());
        if self.link == Link::Http2 {
            shared = shared.with_protocols(Protocols::Http2);
        }
        let (connection, _) = Connection::open("http://server.test", shared).unwrap();
        (connection.websocket("/", &options.socket).await.unwrap(), Some(connection))
    }

    pub(super) fn persistent(&self) -> PersistentWebSocket {
        let target = self.target.clone();
        PersistentWebSocket::new(move || ready(Ok(target.clone())))
    }
}

impl Listener {
    pub(super) async fn next_stream(&mut self) -> DuplexStream {
        self.arrivals.recv().await.unwrap()
    }

    pub(super) async fn accept(&mut self) -> Peer<DuplexStream> {
        let stream = self.next_stream().await;
        if self.link != Link::Http2 {
            return Peer::accept(stream).await;
        }
        let mut connection = h2::server::Builder::new().enable_connect_protocol().handshake(stream).await.unwrap();
        let (request, mut respond) = connection.accept().await.unwrap().unwrap();
        self.tasks.spawn(async move { while let Some(Ok(_)) = connection.accept().await {} });
        let mut output = respond.send_response(http::Response::new(()), false).unwrap();
        let ((head, mut input), (ours, theirs)) = (request.into_parts(), duplex(BUFFER_BYTES));
        let ((mut from_peer, mut to_peer), (end, has_end_stream)) = (split(theirs), oneshot::channel());
        self.has_end_stream = Some(has_end_stream);
        self.tasks.spawn(async move {
            let is_orderly = loop {
                let data = match input.data().await {
                    Some(Ok(data)) => data,
                    other => break other.is_none(),
                };
                let _ = input.flow_control().release_capacity(data.len());
                let _ = to_peer.write_all(&data).await;
            };
            let _ = end.send(is_orderly);
            let _ = to_peer.shutdown().await;
        });
        self.tasks.spawn(async move {
            let mut data = Vec::new();
            while let Ok(count) = from_peer.read_buf(&mut data).await
                && output.send_data(Bytes::from(std::mem::take(&mut data)), count == 0).is_ok()
                && count > 0
            {}
        });
        Peer::after_handshake(ours, http::Request::from_parts(head, ()), Vec::new())
    }
}
