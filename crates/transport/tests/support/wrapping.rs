//! A listener whose streams Wingbeat cannot take out of axum. The generated twins use this file, too.

use std::net::SocketAddr;

use axum::serve::Listener;
use tokio::io::Join;
use tokio::net::TcpListener;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

/// Hides the type of each socket, as a listener with TLS does.
pub(crate) struct Wrapping(pub(crate) TcpListener);

impl Listener for Wrapping {
    type Io = Join<OwnedReadHalf, OwnedWriteHalf>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        let (stream, addr) = Listener::accept(&mut self.0).await;
        stream.set_nodelay(true).expect("an option");
        let (input, output) = stream.into_split();
        (tokio::io::join(input, output), addr)
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
