//! Loads whose clients ask for ten times the server's memory, and never finish. None of these clients reads or retries.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::task::spawn_local;
use tokio::time::sleep;

use super::link::Uplink;
use super::messages::{self, NEWS_TOPIC, TOPIC};
use super::polling::PollingClient;
use super::websocket::WebSocketClient;
use super::{FACTOR, MEMORY_BYTES, all_at_once};
use crate::load::phoenix::push_frame;
use crate::load::target::Target;

/// The size of a large message. It fits into the body of a long-poll request.
const LARGE_BYTES: usize = 7_900_000;
const CLIENTS: usize = (FACTOR * MEMORY_BYTES).div_ceil(LARGE_BYTES);
const BYTES_PER_SECOND: usize = 10_000_000;
/// The size of a push to a stuck channel.
const PUSH_BYTES: usize = 100_000;

/// The behaviour of each client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    /// Sends a large message, but holds back its last byte.
    Uploads,
    /// Does the same in fragments, as Chromium sends them.
    FragmentedUploads,
    /// Pushes a large, compressed message to a callback that never ends.
    CompressedUploads,
    /// Sends the bytes of a large message as many pushes, to a callback that never ends.
    Channels,
    /// Asks for a large reply.
    Readers,
    /// Sends a large POST, but holds back its last byte.
    LongPollUploads,
    /// Polls for a large broadcast.
    LongPollReaders,
}

/// Clients that have joined, but have not begun their load.
pub(super) struct StallingClients {
    stall: Stall,
    /// The link of each client, and the head of its HTTP request if it has one.
    clients: Vec<(Uplink, Vec<u8>)>,
    /// The bytes that each client sends after its head.
    bytes: Rc<[u8]>,
    broadcaster: WebSocketClient,
}

impl Stall {
    /// All loads, with their names.
    pub const ALL: [(&str, Self); 7] = [
        ("uploads", Self::Uploads),
        ("uploads in fragments", Self::FragmentedUploads),
        ("compressed uploads", Self::CompressedUploads),
        ("channels", Self::Channels),
        ("readers", Self::Readers),
        ("uploads by long poll", Self::LongPollUploads),
        ("readers by long poll", Self::LongPollReaders),
    ];

    pub(super) async fn connect(self, target: Target) -> io::Result<StallingClients> {
        let mut bytes = match self {
            Self::Uploads => messages::frame("store", LARGE_BYTES),
            Self::FragmentedUploads => messages::fragments("store", LARGE_BYTES),
            Self::CompressedUploads => messages::compressed("hang", LARGE_BYTES, 100),
            Self::Channels => messages::frame("hang", PUSH_BYTES).repeat(LARGE_BYTES / PUSH_BYTES),
            Self::Readers => push_frame(TOPIC, "load", &json!({ "bytes": LARGE_BYTES })),
            Self::LongPollUploads => vec![b' '; LARGE_BYTES],
            Self::LongPollReaders => Vec::new(),
        };
        if matches!(self, Self::Uploads | Self::FragmentedUploads | Self::LongPollUploads) {
            bytes.pop();
        }
        let clients = all_at_once((0..CLIENTS).map(|_| self.join(target))).await?;
        let broadcaster = WebSocketClient::join(target, BYTES_PER_SECOND, false).await?;
        Ok(StallingClients { stall: self, clients, bytes: bytes.into(), broadcaster })
    }

    async fn join(self, target: Target) -> io::Result<(Uplink, Vec<u8>)> {
        let polling = async |topic, method, body_bytes| {
            let mut client = PollingClient::join(target, BYTES_PER_SECOND, topic).await?;
            let head = client.next_head(method, body_bytes);
            Ok((client.uplink, head))
        };
        match self {
            Self::LongPollUploads => polling(TOPIC, "POST", LARGE_BYTES).await,
            Self::LongPollReaders => polling(NEWS_TOPIC, "GET", 0).await,
            _ => {
                let client = WebSocketClient::join(target, BYTES_PER_SECOND, self == Self::CompressedUploads).await?;
                Ok((client.uplink, Vec::new()))
            }
        }
    }
}

impl StallingClients {
    /// Starts the clients, which stay connected until the runtime ends. If a short request causes the server much work,
    /// the clients begin one after another within `spread`.
    pub(super) async fn start(mut self, spread: Duration) -> io::Result<()> {
        let is_spread = matches!(self.stall, Stall::CompressedUploads | Stall::Readers);
        for (index, (mut uplink, head)) in self.clients.into_iter().enumerate() {
            uplink.send(&head).await?;
            let bytes = self.bytes.clone();
            spawn_local(async move {
                if is_spread {
                    sleep(spread.mul_f64(index as f64 / CLIENTS as f64)).await;
                }
                // The server may close the connection.
                if uplink.send(&bytes).await.is_ok() {
                    std::future::pending::<()>().await;
                }
            });
        }
        if self.stall == Stall::LongPollReaders {
            let share = json!({ "topic": NEWS_TOPIC, "bytes": LARGE_BYTES, "is_binary": true });
            self.broadcaster.ask(&push_frame(TOPIC, "share", &share), 1, || {}).await?;
        }
        Ok(())
    }
}
