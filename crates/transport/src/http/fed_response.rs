//! Writes a response with a [`BodyFeed`] over HTTP/1.1, after taking its connection out of hyper.
//!
//! A `BodyFeed` supplies a body piece by piece, for example with server-sent events. Such a response lasts for hours
//! and is mostly idle. hyper would keep two buffers of 8 KiB for it, and would wait for ever for a client that does not
//! read.

use std::future::poll_fn;
use std::io::{self, Cursor, ErrorKind, IoSlice, Write as _};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use http::header::{CONNECTION, DATE, TRANSFER_ENCODING};
use http::{HeaderValue, Version};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wingbeat_websocket::handshake::write_response_head;

use crate::clock::timeout;
use crate::http::MAX_UNSENT_BYTES;
use crate::http::permit::HttpPermit;
use crate::http::rewound::RewoundStream;
use crate::http::upgrade::MountResponse;
use crate::mount::http_mount::BodyFeed;
use crate::stream::AsyncStream;
use crate::worker::client_log::ResponseSocketId;

/// How long a client may read nothing after the in-memory connection that feeds its response has ended.
const MAX_STALL: Duration = Duration::from_secs(5);

/// How long output may wait for the client's acknowledgement. Server-sent events write at least every 15 s, so a client
/// that has lost its network is disconnected after 60 s, as with a WebSocket.
const MAX_UNACKNOWLEDGED: Duration = Duration::from_secs(45);

/// The longest line that begins a chunk: a size of 16 hexadecimal digits, and CR LF.
const MAX_SIZE_LINE_BYTES: usize = 18;

/// A streamed response, such as server-sent events, that the server has yet to write: its encoded head, and the source
/// of its body.
pub(super) struct FedResponse {
    head: Vec<u8>,
    feed: Box<BodyFeed>,
    /// HTTP/1.0 has no chunks: the body ends with the connection (RFC 9112 §6.1, §6.3).
    is_chunked: bool,
    /// Kept only if the log needs it.
    socket_id: Option<ResponseSocketId>,
}

/// Writes a streamed response to the client's connection.
struct FeedWriter {
    stream: AsyncStream,
    feed: Box<BodyFeed>,
    /// The in-memory connection that supplies the body has ended: [`BodyFeed::closed`] has finished.
    is_closed: bool,
}

impl FedResponse {
    /// Takes the [`BodyFeed`] out of `response`, if it has one, and encodes the response head. `version` is the HTTP
    /// version of the request.
    pub(super) fn take(response: &mut MountResponse, version: Version) -> Option<Self> {
        let feed = response.body_mut().feed.take()?;
        let is_chunked = version >= Version::HTTP_11;
        let headers = response.headers_mut();
        headers.insert(DATE, httpdate::fmt_http_date(SystemTime::now()).try_into().expect("a date is text"));
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        if is_chunked {
            headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
        let mut head = Vec::new();
        write_response_head(response, &mut head);
        let is_logged = tracing::enabled!(tracing::Level::DEBUG);
        let socket_id = if is_logged { response.extensions_mut().remove() } else { None };
        Some(Self { head, feed, is_chunked, socket_id })
    }

    /// Writes the response in a new task, which takes much less memory than hyper's task for the connection.
    pub(super) fn spawn(self, io: RewoundStream, mut permit: HttpPermit) {
        // Drop the connection if hyper's last write was blocked. The client has then pipelined its requests, and the
        // unwritten part of an earlier response was lost with hyper's buffer.
        if io.is_blocked {
            return;
        }
        let Ok(stream) = with_limits(io.stream) else { return };
        permit.uncount();
        let Self { head, feed, is_chunked, socket_id } = self;
        let mut writer = FeedWriter { stream, feed, is_closed: false };
        tokio::spawn(async move {
            if let Err(error) = writer.respond(head, is_chunked).await {
                let socket_id = socket_id.as_ref().map(|ResponseSocketId(id)| id.as_str());
                tracing::debug!(%error, socket_id, "an HTTP connection ended");
            }
            drop(permit);
        });
    }
}

/// Sets the socket options that let the server notice a slow or dead client.
fn with_limits(stream: AsyncStream) -> io::Result<AsyncStream> {
    let mut stream = stream.into_stream()?;
    // Without this limit, the kernel would buffer megabytes, and the worker would not see the progress of a slow
    // client.
    stream.limit_unsent(MAX_UNSENT_BYTES);
    // Without this limit, Linux would accept small writes to a dead client for 15 minutes, while it retransmits the
    // first one.
    stream.limit_unacknowledged(MAX_UNACKNOWLEDGED);
    AsyncStream::new(stream)
}

impl FeedWriter {
    async fn respond(&mut self, head: Vec<u8>, is_chunked: bool) -> io::Result<()> {
        self.write(&mut [IoSlice::new(&head)]).await?;
        drop(head);
        loop {
            let piece = poll_fn(|cx| self.poll_piece(cx)).await?;
            let bytes = piece.as_deref().unwrap_or_default();
            if is_chunked {
                // An empty chunk ends the body (RFC 9112 §7.1).
                let mut size = Cursor::new([0; MAX_SIZE_LINE_BYTES]);
                write!(size, "{:x}\r\n", bytes.len())?;
                let size = &size.get_ref()[..size.position() as usize];
                self.write(&mut [size, bytes, b"\r\n"].map(IoSlice::new)).await?;
            } else {
                self.write(&mut [IoSlice::new(bytes)]).await?;
            }
            if piece.is_none() {
                return self.wait_for(AsyncWrite::poll_shutdown).await;
            }
        }
    }

    /// Waits for the next piece of the body. Fails if the client disconnects, or sends anything after its request.
    fn poll_piece(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Option<bytes::Bytes>>> {
        let piece = (self.feed.poll_piece)(cx);
        // The read of one byte only tests the connection: data, the end of the stream and an error all make it ready.
        if piece.is_pending() && Pin::new(&mut self.stream).poll_read(cx, &mut ReadBuf::new(&mut [0])).is_ready() {
            return Poll::Ready(Err(ErrorKind::ConnectionAborted.into()));
        }
        piece.map(Ok)
    }

    async fn write(&mut self, mut slices: &mut [IoSlice<'_>]) -> io::Result<()> {
        while slices.iter().any(|slice| !slice.is_empty()) {
            match self.wait_for(|stream, cx| stream.poll_write_vectored(cx, slices)).await? {
                0 => return Err(ErrorKind::WriteZero.into()),
                count => IoSlice::advance_slices(&mut slices, count),
            }
        }
        self.wait_for(AsyncWrite::poll_flush).await
    }

    /// Polls the socket operation `step` until it is done. While the feed's in-memory connection is open, the limits of
    /// that connection bound the wait. After it has ended, [`MAX_STALL`] does.
    async fn wait_for<T>(
        &mut self,
        mut step: impl FnMut(Pin<&mut AsyncStream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> io::Result<T> {
        let while_open = poll_fn(|cx| {
            if let Poll::Ready(result) = step(Pin::new(&mut self.stream), cx) {
                return Poll::Ready(Some(result));
            }
            self.is_closed = self.is_closed || self.feed.closed.as_mut().poll(cx).is_ready();
            if self.is_closed { Poll::Ready(None) } else { Poll::Pending }
        });
        if let Some(result) = while_open.await {
            return result;
        }
        // Boxed, so that the timer does not enlarge the future of every idle response.
        Box::pin(timeout(MAX_STALL, poll_fn(|cx| step(Pin::new(&mut self.stream), cx)))).await?
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn the_kernel_gives_up_on_a_client_that_acknowledges_nothing_for_45_seconds() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let stream = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("it listens");
        let Ok(AsyncStream::Tcp(stream)) = with_limits(AsyncStream::Tcp(stream)) else { panic!("expected TCP") };
        let limit = socket2::SockRef::from(&stream).tcp_user_timeout().expect("an option");
        assert_eq!(limit, Some(Duration::from_secs(45)));
    }
}
