//! The code that Wingbeat's adapters for NATS, Redis and PostgreSQL share: a bounded queue, a thread that connects and
//! sends, and reconnection logic.
//!
//! This crate is internal to Wingbeat, and its API may change in any release. To add a broker, implement
//! [`Adapter`](wingbeat_channels::pubsub::Adapter).
//!
//! Each of the three adapters implements [`Engine`], which defines how to connect and how to send. [`Link`] does the
//! rest of its work.
//!
//! An adapter guarantees that broadcasts sent from one thread arrive in order, across all topics. If it supports
//! leases, the guarantee also applies across threads and to broadcasts addressed to a single node. A link therefore has
//! one queue and one task that sends from it, and an [`Engine`] must preserve order in both directions. Broadcasts that
//! are [routed by topic](Routing) only need to stay in order within their topic.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod adapter;
mod backoff;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod handover;
#[doc(hidden)]
pub mod hooks;
mod identity_files;
mod interest;
mod link;
mod names;
mod ordered_log;
mod outbox;
mod overlap;
mod packet;
mod patience;
mod read_size;
mod routing;
mod sending;
mod session;
mod silence;
mod subscriptions;
#[cfg(feature = "testing")]
pub mod testing;
mod tls;
mod unusable;
mod urls;

use std::convert::Infallible;
use std::fmt;

pub use link::{Calls, Link};
pub use names::{Cluster, InvalidName};
pub use outbox::QueueLimits;
pub use packet::{Outgoing, Packet};
pub use routing::{InvalidRouting, Routing, TopicChanges, TopicKey};
pub use session::{ConnectError, Fault, Session};
pub use urls::parse_urls;

const NO_ROUTING: &str = "this adapter cannot route by topic";

/// How to connect to one kind of broker, and how to send to it.
///
/// The futures run on the link's own thread, in a runtime that ends with the connection. Tasks that they spawn end with
/// it, unless the adapter [keeps the runtime](Self::keeps_runtime).
pub trait Engine: fmt::Debug + Send + Sync + 'static {
    /// The broker's name in log lines and errors, such as `NATS`.
    const NAME: &'static str;

    /// One connection to the broker. Clones share it.
    type Connection: Clone + fmt::Debug + Send + Sync + 'static;

    /// Connects and subscribes. From then on, the implementation passes the payload of each packet for this node to
    /// [`Session::deliver`], and the end of the connection to [`Session::end`]. It needs its own timeout: the link sets
    /// none.
    fn connect(&self, session: Session) -> impl Future<Output = Result<Self::Connection, ConnectError>>;

    /// Does the work that a connection needs while it lasts, such as a [`Handover`](hooks::Handover).
    fn maintain(&self, _: &Self::Connection) -> impl Future<Output = Infallible> {
        std::future::pending()
    }

    /// Whether the next connection runs in the same tokio runtime as the last connection. Default: no.
    ///
    /// The link calls this method after each connection and each failed attempt. An adapter whose client reconnects by
    /// itself keeps the runtime of that client. It must then end the other tasks of a connection when the connection's
    /// session has [ended](Session::ended).
    fn keeps_runtime(&self) -> bool {
        false
    }

    /// The size of the largest packet that the broker accepts, in bytes. Default: no limit. Several broadcasts share a
    /// packet only up to this size. A packet with a single broadcast is not checked. It is five bytes larger than the
    /// envelope, and [`max_envelope_bytes`](wingbeat_channels::pubsub::Adapter::max_envelope_bytes) of the adapter must
    /// leave space for them.
    fn max_packet_bytes(&self, connection: &Self::Connection) -> usize {
        let _ = connection;
        usize::MAX
    }

    /// Sends one or more packets, in order. Waits while the broker accepts no more data.
    fn send(&self, connection: &Self::Connection, packets: &[Packet]) -> impl Future<Output = Result<(), Fault>>;

    /// Waits until the broker has received everything that was sent. It needs its own timeout: the link sets none.
    fn confirm(&self, connection: &Self::Connection) -> impl Future<Output = Result<(), Fault>>;

    /// Whether the link may send later packets while [`confirm`](Self::confirm) waits.
    fn sends_while_confirming(&self) -> bool {
        false
    }

    /// Which nodes receive the broadcasts of a topic. The answer must not change. Default: all nodes. Any other answer
    /// needs [`send_by_topic`](Self::send_by_topic) and [`subscribe`](Self::subscribe).
    fn routing(&self) -> Routing {
        Routing::AllNodes
    }

    /// Sends packets as [`send`](Self::send) does, but those with a key only to the nodes that have subscribed to it.
    /// Packets with the same key must keep their order, and so must those without one. Default: an error.
    fn send_by_topic(
        &self,
        connection: &Self::Connection,
        packets: &[(Option<TopicKey>, Packet)],
    ) -> impl Future<Output = Result<(), Fault>> {
        let _ = (connection, packets);
        async { Err(NO_ROUTING.into()) }
    }

    /// Adds and removes subscriptions, and waits until the broker has them. It needs its own timeout. A new connection
    /// has no subscriptions to topics. The link makes one call at a time, which may run beside a call that sends. After
    /// an error it reconnects. A limit of subscriptions is no error: pass the topics beyond it to
    /// [`Session::handle_refused`]. Default: an error.
    fn subscribe(
        &self,
        connection: &Self::Connection,
        changes: &TopicChanges,
    ) -> impl Future<Output = Result<(), ConnectError>> {
        let _ = (connection, changes);
        async { Err(ConnectError::Refused(NO_ROUTING.into())) }
    }

    /// Whether the part of the broker that carries this topic is down, although the connection lasts. The link then
    /// refuses the topic's broadcasts. Workers call this, so it must not block.
    fn is_topic_down(&self, _: &Self::Connection, _: TopicKey) -> bool {
        false
    }

    /// Sends packets to servers of another kind, such as Phoenix, unchanged and in order.
    fn send_foreign(&self, _: &Self::Connection, _: &[bytes::Bytes]) -> impl Future<Output = Result<(), Fault>> {
        async { Err("this adapter knows no other kind of server".into()) }
    }
}
