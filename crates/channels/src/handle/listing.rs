//! Lists the topics, the connected clients and their channels, to inspect a running server.

use std::any::TypeId;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::{ConnectionId, Turn, Workers};

use super::EndpointHandle;
use crate::worker::{TopicCount, post};

/// The methods that list topics and clients.
impl EndpointHandle {
    /// Lists the topics that have members or subscriptions on this node, sorted by name. This method is cancel safe.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # async fn example(endpoint: &EndpointHandle) {
    /// for count in endpoint.list().await {
    ///     println!("{} has {} members", count.topic, count.members);
    /// }
    /// # }
    /// ```
    pub async fn list(&self) -> Vec<TopicCount> {
        self.pubsub().topics().await
    }

    /// Like [`list`](Self::list), but includes every node that responds within 2 seconds plus the time that messages
    /// need through the broker. Each node reports only the 10,000 topics that have the most members.
    pub async fn list_all_nodes(&self) -> Vec<TopicCount> {
        self.pubsub().topics_everywhere().await
    }

    /// Lists the clients connected to this node.
    ///
    /// This method queries every worker, so use it to inspect the server rather than on every request. If a worker's
    /// inbox is full, that worker's clients are missing from the list. This method is cancel safe.
    pub async fn list_sockets(&self) -> Vec<ListedSocket> {
        let Some(workers) = self.pubsub().workers() else { return Vec::new() };
        self.listing().ask(workers, None).await.into_iter().map(|(socket, _)| socket).collect()
    }

    /// Lists one client's topics and their status.
    ///
    /// Returns `None` if the client isn't connected or its worker's inbox is full. This method is cancel safe.
    pub async fn list_channels(&self, connection: ConnectionId) -> Option<Vec<ListedChannel>> {
        let listed = self.listing().ask(self.pubsub().workers()?, Some(connection)).await;
        listed.into_iter().next().map(|(_, channels)| channels)
    }

    pub(crate) fn listing(&self) -> &SocketListers {
        &self.services.listing
    }
}

/// A connected client, as returned by [`EndpointHandle::list_sockets`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedSocket {
    /// The ID of the client's connection, which you can pass to [`EndpointHandle::list_channels`].
    pub connection: ConnectionId,
    /// The name of the socket's type.
    pub socket: &'static str,
    /// The ID that [`Socket::id`](crate::Socket::id) returned.
    pub id: Option<String>,
    /// The number of topics the client has joined or is joining.
    pub channels: usize,
    /// The number of bytes waiting to be sent to the client. Output builds up when a client reads too slowly.
    pub waiting_bytes: usize,
}

/// A topic that a client has joined, or is joining or leaving.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ListedChannel {
    /// The topic.
    pub topic: Topic,
    /// Whether the client is joining the topic, has joined it or is leaving it.
    pub status: ChannelStatus,
}

/// The state of a channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ChannelStatus {
    /// `join` is still running, or is waiting for the client's previous channel in this topic to end.
    Joining,
    /// The client has joined the topic.
    Joined,
    /// `terminate` is still running.
    Leaving,
}

/// A function that lists one worker's clients of one socket type. With a connection's id, it lists only that client,
/// with its topics.
pub(crate) type SocketLister = fn(&Turn, Option<ConnectionId>) -> Vec<(ListedSocket, Vec<ListedChannel>)>;

/// How to list the clients of each type of socket that is mounted.
#[derive(Debug, Default)]
pub(crate) struct SocketListers(Mutex<Vec<(TypeId, SocketLister)>>);

impl SocketListers {
    /// Registers `list` as the function that lists the clients of the socket type `S`, unless `S` already has one.
    pub(crate) fn add<S: 'static>(&self, list: SocketLister) {
        let mut lists = self.0.lock();
        if lists.iter().all(|(socket, _)| *socket != TypeId::of::<S>()) {
            lists.push((TypeId::of::<S>(), list));
        }
    }

    /// The functions that list the clients of each type.
    pub(super) fn lists(&self) -> Arc<[SocketLister]> {
        self.0.lock().iter().map(|(_, list)| *list).collect()
    }

    /// Asks all workers for their clients, or only for the client `only`. Each worker answers in a later turn.
    async fn ask(&self, workers: &Workers, only: Option<ConnectionId>) -> Vec<(ListedSocket, Vec<ListedChannel>)> {
        let lists = self.lists();
        let (sender, mut listed) = mpsc::unbounded_channel();
        // A worker that has stopped drops its sender, so the loop that receives the answers always ends.
        for worker in workers.ids() {
            let lists = lists.clone();
            let sender = sender.clone();
            let _ = post::question(workers, worker, move |turn| {
                let _ = sender.send(lists.iter().flat_map(|list| list(turn, only)).collect::<Vec<_>>());
            });
        }
        drop(sender);
        let mut all = Vec::new();
        while let Some(listed) = listed.recv().await {
            all.extend(listed);
        }
        all.sort_by_key(|(socket, _)| socket.connection);
        all
    }
}
