//! A list of the connections of one user, within a limit in bytes.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// One connection, as the HTTP API shows it. Nodes of different releases exchange it, so a new field needs a default.
#[derive(Serialize, Deserialize)]
pub(crate) struct UserConnection {
    pub(crate) node: String,
    pub(crate) transport: String,
    /// In seconds since 1970, as the times of a JWT.
    pub(crate) connected_at: u64,
    pub(crate) expires_at: Option<u64>,
    pub(crate) waiting_bytes: usize,
    pub(crate) topics: Vec<String>,
}

/// A list of connections whose JSON has a limited size.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct UserConnections {
    connections: Vec<UserConnection>,
    /// Whether connections or topics were left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
    #[serde(skip)]
    free_bytes: usize,
}

impl UserConnections {
    /// The limit for the JSON of a list.
    pub(crate) const MAX_BYTES: usize = 256 << 10;

    /// The bytes that are reserved for the JSON around the connections.
    const FRAME_BYTES: usize = 128;

    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { free_bytes: max_bytes.min(Self::MAX_BYTES).saturating_sub(Self::FRAME_BYTES), ..Self::default() }
    }

    /// Adds `connection`, with as many of its topics as fit.
    fn add(&mut self, mut connection: UserConnection) {
        let mut topics = std::mem::take(&mut connection.topics);
        if self.take_space(&connection) {
            topics.retain(|topic| self.take_space(topic));
            self.connections.push(UserConnection { topics, ..connection });
        }
    }

    /// Adds the list of another node. The oldest connection comes first.
    pub(crate) fn merge(&mut self, other: Self) {
        self.truncated |= other.truncated;
        for connection in other.connections {
            self.add(connection);
        }
        self.connections.sort_by_key(|connection| connection.connected_at);
    }

    /// Counts the JSON of `item` and a comma, if they fit. Otherwise the list is full.
    fn take_space(&mut self, item: &impl Serialize) -> bool {
        let bytes = serde_json::to_string(item).expect("strings and numbers").len() + 1;
        let free_bytes = self.free_bytes.checked_sub(bytes);
        self.truncated |= free_bytes.is_none();
        self.free_bytes = free_bytes.unwrap_or(0);
        free_bytes.is_some()
    }
}

/// Asks a socket to add itself to a list. The list is complete when all clones are dropped.
#[derive(Clone)]
pub(crate) struct ConnectionQuestion {
    list: Arc<Mutex<UserConnections>>,
    _pending: mpsc::Sender<()>,
}

impl ConnectionQuestion {
    /// Returns the question, and a future with the complete list.
    pub(crate) fn new(max_bytes: usize) -> (Self, impl Future<Output = UserConnections>) {
        let list = Arc::new(Mutex::new(UserConnections::new(max_bytes)));
        let (pending, mut all_dropped) = mpsc::channel(1);
        let question = Self { list: list.clone(), _pending: pending };
        let complete = async move {
            all_dropped.recv().await;
            std::mem::take(&mut *list.lock())
        };
        (question, complete)
    }

    /// Calls `describe` only while the list has space, so that a user with very many connections costs little.
    pub(crate) fn answer(&self, describe: impl FnOnce() -> UserConnection) {
        let mut list = self.list.lock();
        if list.free_bytes == 0 {
            list.truncated = true;
        } else {
            list.add(describe());
        }
    }
}
