//! A proxy that records every frame between any client and any server.
//!
//! ```text
//! client ─► serving ─► forwarder ──► target          requests, by HTTP/1.1
//!                          │ 101
//! client ◄────────────► tunnel ◄───────────► target  two directions
//!                          │
//!                         Tape
//! ```
//!
//! - **It connects only to its target.** No header and no absolute address in a request leads anywhere else.
//! - **Clients stay on the proxy.** Redirects, cookies and other response headers with the target's address get that of
//!   the proxy instead, unless the target has a path.
//! - **Frames pass unchanged**, byte for byte, including invalid ones and those of unknown extensions. They are only
//!   compressed, masked or fragmented again if a rule or the [inspector](crate::recorder::Remote) changes them.
//! - **It limits its memory.** It reads from one side only as fast as the other side accepts the data.

mod commands;
mod direction;
mod forwarder;
mod frame_observer;
mod handshake;
mod options;
mod recorded_body;
mod response_rewriter;
mod serving;
mod target;
mod tunnel;

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, ToSocketAddrs};
use tokio::task::JoinSet;
use wingbeat_base::warn_throttled;

pub use self::options::{ProxyOptions, Refused};
pub use self::target::{InvalidTarget, Target};
use crate::recorder::Recorder;

/// The pause after a failure to accept a connection, for example because too many files are open.
const ACCEPT_PAUSE: Duration = Duration::from_millis(200);

/// A proxy that listens for clients.
#[derive(Debug)]
pub struct Proxy {
    listener: TcpListener,
    address: SocketAddr,
    context: Arc<ProxyContext>,
}

/// The state that all connections share.
#[derive(Debug)]
struct ProxyContext {
    target: Target,
    recorder: Recorder,
    options: ProxyOptions,
}

impl Proxy {
    /// Listens on `address`, and forwards everything to `target`. Clients must wait until [`serve`](Self::serve) is
    /// called.
    ///
    /// # Errors
    /// The address cannot be used.
    pub async fn bind(
        address: impl ToSocketAddrs,
        target: Target,
        recorder: Recorder,
        options: ProxyOptions,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        Ok(Self { listener, address, context: Arc::new(ProxyContext { target, recorder, options }) })
    }

    /// The address on which the proxy listens.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Serves clients until the future is dropped. Then all connections are closed at once.
    pub async fn serve(self) {
        self.serve_until(std::future::pending()).await;
    }

    /// Serves clients until `stop` is ready. Then it closes all connections, and returns when their end is recorded.
    pub async fn serve_until(self, stop: impl Future<Output = ()>) {
        let Self { listener, context, .. } = self;
        let mut stop = pin!(stop);
        let mut clients = JoinSet::new();
        loop {
            let has_space = clients.len() < context.options.max_connections;
            tokio::select! {
                () = &mut stop => return clients.shutdown().await,
                accepted = listener.accept(), if has_space => match accepted {
                    Ok((stream, client)) => {
                        clients.spawn(serving::serve(context.clone(), stream, client));
                    }
                    Err(error) => {
                        warn_throttled!(%error, "the proxy cannot accept a connection");
                        tokio::time::sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(ended) = clients.join_next() => {
                    if let Err(error) = ended {
                        tracing::error!(%error, "a connection of the proxy has failed");
                    }
                }
            }
        }
    }
}
