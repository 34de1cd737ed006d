//! Byte streams on a connection: CONNECT and upgrades to other protocols. Over HTTP/1.1 the connection ends with its
//! tunnel.

use std::fmt;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Buf as _;
use http::Response;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wingbeat_websocket::hooks::redact::Redacted;

use super::job::{RequestTicket, UpgradedStream};

/// A byte stream through a proxy, or in a protocol other than HTTP. Open one with
/// [`Connection::tunnel`](super::Connection::tunnel). It ends with its connection.
pub struct Tunnel {
    upgraded: UpgradedStream,
    response: Response<()>,
    ticket: RequestTicket,
}

impl Tunnel {
    pub(super) const fn new(ticket: RequestTicket, response: Response<()>, upgraded: UpgradedStream) -> Self {
        Self { upgraded, response, ticket }
    }

    /// Returns the response that accepted the tunnel.
    #[must_use]
    pub const fn response(&self) -> &Response<()> {
        &self.response
    }

    fn handle_error(&self, error: &io::Error) {
        if self.upgraded.end.is_some() || error.kind() == ErrorKind::ConnectionAborted {
            self.upgraded.open_stream.handle_lost();
        }
    }
}

impl AsyncRead for Tunnel {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.upgraded.early.has_remaining() {
            let count = self.upgraded.early.len().min(buffer.remaining());
            buffer.put_slice(&self.upgraded.early.split_to(count));
            return Poll::Ready(Ok(()));
        }
        let read = ready!(Pin::new(&mut self.upgraded.stream).poll_read(cx, buffer));
        Poll::Ready(read.inspect_err(|error| self.handle_error(error)))
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.upgraded.stream).poll_write(cx, bytes));
        Poll::Ready(written.inspect_err(|error| self.handle_error(error)))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.upgraded.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.upgraded.stream).poll_shutdown(cx)
    }
}

impl fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tunnel")
            .field("id", &self.ticket.id)
            .field("response", &Redacted::Response(&self.response))
            .finish_non_exhaustive()
    }
}
