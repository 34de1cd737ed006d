//! An in-memory connection: one end is for a worker, the other is a client without a socket.
//!
//! The client needs no task of its own. When the worker writes, the bytes are decoded at once, so that Pings and a
//! Close are answered even if nobody waits for messages. The client wakes the worker when it sends. While the
//! connection is idle, it holds no buffer. Both directions are limited: if the client has too many messages, further
//! ones wait in the connection's output queue. If the worker has too much unread data, the client cannot send.

mod charges;
mod client;
mod shared_message;
mod state;
mod stream;

use std::sync::Arc;

use parking_lot::Mutex;

pub use self::client::MemoryClient;
pub use self::shared_message::SharedMessage;
use self::state::MemoryState;
pub(crate) use self::state::Transfer;
pub use self::stream::MemoryStream;
use crate::stream::memory_limits::MemoryLimits;

/// Creates an in-memory connection, and returns the stream for [`Workers::open`](crate::workers::Workers::open) and its
/// client.
///
/// ```
/// # use std::sync::Arc;
/// use wingbeat_transport::in_memory::{MemoryLimits, memory};
/// use wingbeat_transport::mount::Upgrade;
/// use wingbeat_transport::{Config, Context, Handler, Message, OwnedMessage, Server, SocketOptions};
///
/// struct Echo;
///
/// impl Handler for Echo {
///     fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
///         let _ = cx.send(message);
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let (_, running) = Server::new(Config::default().with_threads(1)).into_service()?;
/// let workers = running.workers();
/// let (stream, client) = memory(MemoryLimits::default());
/// let upgrade = Upgrade::without_handshake(Box::new(Echo), Arc::new(SocketOptions::default()));
/// workers.open(workers.ids().next().expect("one worker"), upgrade, stream)?;
/// client.send(Message::Text("hi"))?;
/// assert_eq!(client.recv().await, Some(OwnedMessage::Text("hi".into())));
/// # Ok(())
/// # }
/// ```
#[must_use]
pub fn memory(limits: MemoryLimits) -> (MemoryStream, MemoryClient) {
    let shared = Arc::new(Mutex::new(MemoryState::new(limits)));
    (MemoryStream(shared.clone()), MemoryClient(shared))
}

#[cfg(test)]
mod tests;
