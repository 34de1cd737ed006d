//! An HTTP/2 connection: parallel streams, each with its own flow control, and Pings.
//!
//! This module uses h2 directly, because hyper's HTTP/2 client lacks what `Connection` promises. hyper drops interim
//! responses, sends no Ping on request, has no setting for h2's limit of small DATA frames, and reports an upgraded
//! stream as flushed before its bytes are written.

mod body_sender;
mod byte_stream;
mod pings;
mod stream;

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use h2::Reason;
use h2::client::{Connection, SendRequest};
use tokio::sync::oneshot;

use self::byte_stream::OutputChunk;
pub(super) use self::stream::Http2Body;
use self::stream::Http2Stream;
use super::error::{Lost, RequestError};
use super::event::Protocol;
use super::head::RequestKind;
use super::inner::ConnectionInner;
use super::job::{JobReply, RequestJob};
use super::link::{HttpLink, PingRequests};
use super::socket::{Receipts, SharedStream, is_hang_up};

/// The largest flow-control window (RFC 9113 §6.9.1).
const MAX_WINDOW_BYTES: u32 = (1 << 31) - 1;
/// The memory budget for unread DATA frames, as a multiple of one stream's window. h2 counts up to 256 bytes for each
/// such frame, and ends the connection above the budget. The budget suffices for four full windows of one-byte frames,
/// or for 100 full windows of 25-byte frames.
const FRAME_BUDGET_WINDOWS: usize = 4 * 256;
/// How much output of one stream h2 buffers, in bytes. The stream's writer cannot see how much of this buffered output
/// has been sent.
const MAX_OUTPUT_BYTES: usize = 64 << 10;

pub(super) struct Http2Session {
    inner: Arc<ConnectionInner>,
    link: Arc<HttpLink>,
    socket: SharedStream,
    receipts: Receipts,
    connection: Connection<SharedStream, OutputChunk>,
    /// h2's handle for opening streams. `None` once this connection opens no more streams; h2 then closes the
    /// connection after the last open stream.
    requests: Option<SendRequest<OutputChunk>>,
    /// The requests that wait for their response, or still send their body.
    streams: FuturesUnordered<BoxFuture<'static, ()>>,
    /// Sends the Pings of this connection. The future ends if the server sends nothing after a Ping.
    pings: BoxFuture<'static, ()>,
}

impl Http2Session {
    pub(super) async fn open(
        inner: Arc<ConnectionInner>,
        link: Arc<HttpLink>,
        ping_requests: PingRequests,
        socket: SharedStream,
        receipts: Receipts,
    ) -> io::Result<Self> {
        let options = &inner.options;
        let mut builder = h2::client::Builder::new();
        let window = options.max_unread_bytes.clamp(1, MAX_WINDOW_BYTES);
        // The window of the connection covers the windows of all streams, so that an unread stream does not block the
        // others.
        let connection_window = window.saturating_mul(u32::from(options.max_streams.max(1))).min(MAX_WINDOW_BYTES);
        builder.initial_window_size(window).initial_connection_window_size(connection_window);
        builder.data_frame_budget((window as usize).saturating_mul(FRAME_BUDGET_WINDOWS));
        builder.max_send_buffer_size(MAX_OUTPUT_BYTES).max_header_list_size(options.max_head_bytes).enable_push(false);
        let (requests, mut connection) = builder.handshake(socket.clone()).await.map_err(io::Error::other)?;
        let ping_pong = connection.ping_pong().expect("nobody has taken it before");
        let pings = pings::run(ping_pong, link.clone(), ping_requests, socket.clone(), options.keep_alive).boxed();
        Ok(Self {
            inner,
            link,
            socket,
            receipts,
            connection,
            requests: Some(requests),
            streams: FuturesUnordered::new(),
            pings,
        })
    }

    /// Sends the requests of the queue. When the connection accepts no more requests, sends the reason to `report`.
    /// After GOAWAY it keeps serving the open streams for as long as the server does.
    pub(super) async fn run(mut self, report: oneshot::Sender<Lost>) {
        let mut report = Some(report);
        let reason = poll_fn(|cx| {
            let ended = self.poll_transfer(cx);
            let is_open = ended.is_pending();
            if self.poll_requests(cx, is_open).is_ready()
                && let Some(report) = report.take()
            {
                let _ = report.send(Lost::GoAway);
            }
            // Drive all streams, and remove those that have finished.
            while self.streams.poll_next_unpin(cx) == Poll::Ready(Some(())) {}
            ended
        })
        .await;
        // Drop the h2 connection, which ends all streams, and then let the streams finish. That puts the requests that
        // the server has not processed back into the queue, before `report` tells the background task to reconnect.
        drop((self.connection, self.pings));
        self.socket.drop_receipts();
        while self.streams.next().await.is_some() {}
        if let Some(report) = report {
            let _ = report.send(reason);
        }
    }

    /// Lets h2 read and write, and sends Pings. Returns the reason when the connection has ended.
    fn poll_transfer(&mut self, cx: &mut Context<'_>) -> Poll<Lost> {
        match Pin::new(&mut self.connection).poll(cx) {
            Poll::Ready(Err(error)) if !error.get_io().is_some_and(is_hang_up) => {
                Lost::Broken(error.to_string()).into()
            }
            Poll::Ready(_) => Lost::HungUp.into(),
            // Send no Pings while closing: their bytes would restart the close timeout.
            Poll::Pending if self.inner.closing.is_cancelled() => Poll::Pending,
            Poll::Pending => self.pings.poll_unpin(cx).map(|()| Lost::Silent),
        }
    }

    /// Opens streams for waiting requests while the connection `is_open`. Returns `Ready` only once: after an orderly
    /// GOAWAY, or when the stream IDs are used up.
    fn poll_requests(&mut self, cx: &mut Context<'_>, is_open: bool) -> Poll<()> {
        self.link.stream_ended.register(cx.waker());
        while let Some(requests) = &mut self.requests {
            let is_ready = match requests.poll_ready(cx) {
                Poll::Ready(Err(error)) => {
                    self.requests = None;
                    return if is_orderly_end(&error) { Poll::Ready(()) } else { Poll::Pending };
                }
                Poll::Ready(Ok(())) => is_open,
                Poll::Pending => false,
            };
            let max_streams = self.connection.max_concurrent_send_streams().min(self.inner.options.max_streams.into());
            let mut state = self.link.lock();
            // The server sends its settings before it answers the first Ping (RFC 9113 §3.4). So once there is a
            // round-trip time, h2 knows whether the server supports WebSockets.
            let has_settings = state.rtt.is_some();
            state.takes_websockets = has_settings.then(|| requests.is_extended_connect_protocol_enabled());
            let takes_websockets = state.takes_websockets;
            let is_free = is_ready && state.streams.len() < max_streams;
            drop(state);

            // A WebSocket waits in the queue until it is known whether the server supports WebSockets.
            let can_start = |job: &RequestJob| match job.head.kind {
                RequestKind::WebSocket(_) => is_free && takes_websockets.is_some(),
                RequestKind::Request | RequestKind::Tunnel => is_free,
            };
            match std::task::ready!(self.inner.queue.poll_next(cx, can_start)) {
                Some(job) => self.start(job, takes_websockets == Some(true)),
                None => self.requests = None,
            }
        }
        Poll::Pending
    }

    /// Opens a stream for `job`, or tells its caller that a WebSocket is not possible on this connection.
    fn start(&mut self, mut job: RequestJob, takes_websockets: bool) {
        if matches!(&job.head.kind, RequestKind::WebSocket(connect) if connect.is_none() || !takes_websockets) {
            let _ = job.replies.try_send(JobReply::NoWebSockets);
            return;
        }
        let Some(requests) = &mut self.requests else { return };
        let id = job.id;
        let is_request = matches!(job.head.kind, RequestKind::Request);
        let started = job.start(&self.inner, Protocol::Http2, |request, upload| {
            let is_end_of_stream = is_request && upload.is_empty();
            let sent = requests.send_request(request, is_end_of_stream);
            let (response, output) = sent.map_err(|error| RequestError::Invalid(error.to_string()))?;
            Ok((response, output, self.link.open_stream(id)))
        });
        if let Some((response, output, open_stream)) = started {
            let inner = self.inner.clone();
            let link = self.link.clone();
            let receipts = self.receipts.clone();
            self.streams.push(Http2Stream { inner, link, receipts, output, open_stream }.run(job, response).boxed());
        }
    }
}

/// Whether h2 opens no more streams for an ordinary reason: a GOAWAY without an error, or the end of the stream IDs.
fn is_orderly_end(error: &h2::Error) -> bool {
    match error.reason() {
        Some(reason) => reason == Reason::NO_ERROR,
        // An h2 error that has no error code and is no IO error means that the stream IDs are used up.
        None => !error.is_io(),
    }
}
