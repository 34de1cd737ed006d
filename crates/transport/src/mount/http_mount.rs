//! Mounts that answer with HTTP responses only, and can read request bodies. hyper serves them. Long polling deletes
//! its queued messages when [`ResponseBody::on_taken`] reports that hyper has taken them, so that callback must not run
//! earlier.

use std::convert::Infallible;
use std::fmt;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::future::poll_immediate;
use http::StatusCode;
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use tokio::runtime::Handle;

use crate::budget::{InputBudget, InputCharge};
use crate::clock::{self, timeout};
use crate::mount::Request;
use crate::mount::counted_body::CountedBody;
use crate::observer::limits::note_limit;

/// How long the server reads and discards the rest of an unread body. It stops earlier if the client sends nothing for
/// `DISCARD_PAUSE`.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);
const DISCARD_PAUSE: Duration = Duration::from_secs(5);

/// Answers the requests for one path with HTTP responses only. It gets requests of any method, with their bodies. To
/// open WebSockets, use [`Mount`](crate::mount::Mount).
///
/// On the server's own listeners, hyper serves these requests, like those for the application, and keeps the connection
/// alive.
///
/// ```
/// use wingbeat_transport::Server;
/// use wingbeat_transport::hooks::{HttpAnswer, HttpMount, RequestBody, ResponseBody};
/// use wingbeat_transport::mount::Request;
///
/// struct Health;
///
/// impl HttpMount for Health {
///     fn handle_request(&self, _: Request, _: RequestBody) -> HttpAnswer {
///         Box::pin(async { http::Response::new(ResponseBody::new("ok")) })
///     }
/// }
///
/// let server = Server::default().http("/health", Health);
/// ```
pub trait HttpMount: Send + Sync + 'static {
    /// Answers a request. The server sets no timeout for the response; the mount must limit the time itself. The server
    /// drops the future if the client closes the connection. If the mount panics, the response is 500.
    fn handle_request(&self, request: Request, body: RequestBody) -> HttpAnswer;

    /// Returns the response to a request that the server refuses for now, for example during a shutdown.
    /// [`handle_request`](Self::handle_request) is not called for such a request. `refusal` is the server's own
    /// response, which the default returns unchanged.
    fn turn_away(&self, request: &Request, refusal: http::Response<Bytes>) -> http::Response<ResponseBody> {
        let _ = request;
        refusal.map(ResponseBody::new)
    }

    /// Whether the mount is the API for the backend, which a server that is full of clients must still serve. Such a
    /// mount must check who is calling before it reads a body.
    fn serves_backend(&self) -> bool {
        false
    }
}

/// A future that returns the response.
pub type HttpAnswer = Pin<Box<dyn Future<Output = http::Response<ResponseBody>> + Send>>;

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

type BoxedBody = UnsyncBoxBody<Bytes, BoxError>;

/// The body of a request. The server does not read it before you call [`read`](Self::read).
///
/// If you respond without reading all of it, the server discards the rest for up to 30 s. Otherwise a client that still
/// sends would get a reset instead of the response.
pub struct RequestBody {
    body: BoxedBody,
    /// The size of the body in bytes, if the request head gives it.
    announced: Option<u64>,
    copies: usize,
    /// Whether the client is sending the body, or is about to. `false` while the client waits for `100 Continue`.
    is_arriving: bool,
    max_pause: Option<Duration>,
    budget: Arc<InputBudget>,
}

/// The body was not read to its end. Respond with 400, or with 503 for [`Busy`](Self::Busy). The connection may be
/// closed after the response.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BodyError {
    /// The body is larger than this limit, in bytes.
    #[error("the body has more than {0} bytes")]
    TooLarge(usize),
    /// The body did not arrive in time.
    #[error("the body did not arrive in time")]
    TooSlow,
    /// The client closed the connection, or sent invalid HTTP.
    #[error("the body could not be read: {0}")]
    Broken(#[source] BoxError),
    /// The server's [input budget](crate::Config::with_memory_bytes) had no space for the body in time, or the body
    /// arrived very slowly while others waited for that space.
    #[error("the server has no memory for the body now; try again later")]
    Busy,
}

impl BodyError {
    /// Over HTTP/2, a read fails with [`Busy`](Self::Busy) if the budget has refused the input that waited.
    fn of_read(error: BoxError) -> Self {
        match error.downcast::<Self>() {
            Ok(error) => *error,
            Err(error) => Self::Broken(error),
        }
    }
}

impl RequestBody {
    pub(crate) fn new<B>(body: B, head: &http::request::Parts, budget: Arc<InputBudget>) -> Self
    where
        B: http_body::Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
    {
        let announced = body.size_hint().exact();
        let to_bytes = |frame: Frame<B::Data>| frame.map_data(|mut data| data.copy_to_bytes(data.remaining()));
        let is_arriving = !body.is_end_stream() && !head.headers.contains_key(http::header::EXPECT);
        let body = body.map_frame(to_bytes).map_err(Into::into).boxed_unsync();
        Self { body, announced, copies: 1, is_arriving, max_pause: None, budget }
    }

    /// Makes [`read`](Self::read) fail with [`BodyError::TooSlow`] if the client sends nothing for `max_pause`. With
    /// this limit on silence, the limit on the whole body can be long enough for slow links.
    #[must_use]
    pub fn with_max_pause(mut self, max_pause: Duration) -> Self {
        self.max_pause = Some(max_pause);
        self
    }

    /// For long polling: reserves memory for a second copy of a large body, which the worker makes.
    #[must_use]
    pub fn with_copy(mut self) -> Self {
        self.copies = 2;
        self
    }

    /// Reads the whole body. If the request head already announces more than `max_bytes`, nothing is read. The body
    /// counts in the server's input budget until the result is dropped. A large body may first have to wait for
    /// space in that budget, which does not count towards `within`.
    ///
    /// # Errors
    /// The body has more than `max_bytes`, or takes longer than `within`, or the client has closed the connection, or
    /// the server has no memory for it.
    pub async fn read(mut self, max_bytes: usize, within: Duration) -> Result<Bytes, BodyError> {
        if self.announced.is_some_and(|bytes| bytes > max_bytes as u64) {
            return Err(BodyError::TooLarge(max_bytes));
        }
        // Most bodies are small, and arrive with their head. They need neither a timer nor a share of the budget.
        let is_small = self.announced.is_some_and(|bytes| bytes <= InputCharge::UNCOUNTED_BYTES as u64);
        let ready_frame = if is_small { poll_immediate(self.body.frame()).await } else { None };

        // `gather` is boxed, so that its large future takes no space when it is not needed.
        let read = match ready_frame {
            // The body has ended without any data.
            Some(None) => Ok(Bytes::new()),
            Some(Some(Err(error))) => Err(BodyError::of_read(error)),
            Some(Some(Ok(frame))) => match frame.into_data().unwrap_or_default() {
                // The first frame is the whole body. Copy it, because `data` keeps hyper's whole read buffer alive.
                data if self.body.is_end_stream() && data.len() <= max_bytes => Ok(Bytes::copy_from_slice(&data)),
                data => Box::pin(self.gather(data, max_bytes, within)).await,
            },
            // The body is large or of unknown size, or none of it has arrived yet.
            None => Box::pin(self.gather(Bytes::new(), max_bytes, within)).await,
        };

        // A complete or broken body leaves nothing to discard.
        if matches!(read, Ok(_) | Err(BodyError::Broken(_))) {
            self.is_arriving = false;
        }
        if let Err(BodyError::Busy) = read {
            note_limit("input_budget", None);
        }
        read
    }

    /// Reads the rest of a body that begins with `start`.
    async fn gather(&mut self, start: Bytes, max_bytes: usize, mut time_left: Duration) -> Result<Bytes, BodyError> {
        let announced = self.announced.map(|bytes| bytes as usize);
        let mut counted = CountedBody::new(self.budget.clone(), self.copies, announced, max_bytes);
        // Ask for memory before the first read of a large body, which sends `100 Continue`.
        counted.push(&start).await?;
        drop(start);
        self.is_arriving = true;
        loop {
            let begun = clock::now();
            let frame = timeout(self.max_pause.unwrap_or(time_left).min(time_left), self.body.frame());
            let Some(frame) = counted.watch_pace(frame).await?.map_err(|_| BodyError::TooSlow)? else {
                return Ok(counted.into_bytes());
            };
            time_left = time_left.saturating_sub(clock::now() - begun);
            if let Ok(data) = frame.map_err(BodyError::of_read)?.into_data() {
                counted.push(&data).await?;
            }
        }
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if self.is_arriving
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(timeout(DISCARD_TIMEOUT, discard(mem::take(&mut self.body))));
        }
    }
}

async fn discard(mut body: BoxedBody) {
    while let Ok(Some(Ok(_))) = timeout(DISCARD_PAUSE, body.frame()).await {}
}

impl fmt::Debug for RequestBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestBody").field("announced", &self.announced).finish_non_exhaustive()
    }
}

/// The body of a response, with an optional callback that is called when the HTTP server takes the bytes to write them.
#[derive(Default)]
pub struct ResponseBody {
    pub(crate) bytes: Bytes,
    on_taken: Option<Box<dyn FnOnce() + Send>>,
    pub(crate) refusal: Option<StatusCode>,
    /// The source of the body, instead of `bytes`, if it is made piece by piece.
    pieces: Option<BodyPieces>,
    /// The source of the body, instead of `bytes`, if its length is not known in advance.
    pub(crate) feed: Option<Box<BodyFeed>>,
}

/// Returns the next piece of a body, or `None` at its end.
type PollPiece = Box<dyn FnMut(&mut Context<'_>) -> Poll<Option<Bytes>> + Send>;

/// The source of a streamed response body, such as server-sent events: the messages that the server sends on an
/// in-memory connection.
pub(crate) struct BodyFeed {
    pub(crate) poll_piece: PollPiece,
    /// Ready when the in-memory connection has ended. The server then disconnects a client that does not read the rest
    /// of the body.
    pub(crate) closed: Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// The rest of a response body, which is made as the client reads it.
struct BodyPieces {
    next: Box<dyn FnMut() -> Option<Bytes> + Send>,
    missing_bytes: usize,
}

impl ResponseBody {
    /// A body of these bytes.
    #[must_use]
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self { bytes: bytes.into(), ..Self::default() }
    }

    /// Marks the response as the refusal of a connection, for a mount that [opens](crate::workers::Workers::open) connections
    /// itself. The statistics and the observer report it as a handshake that was refused with `status`.
    #[must_use]
    pub fn with_refusal(self, status: StatusCode) -> Self {
        Self { refusal: Some(status), ..self }
    }

    /// Calls `on_taken` when the HTTP server takes the bytes to write them. If that never happens, because the client
    /// has closed the connection, the callback is dropped without a call. Bytes that were taken may still be lost on
    /// their way to the client. An empty body is never taken.
    #[must_use]
    pub fn on_taken(self, on_taken: impl FnOnce() + Send + 'static) -> Self {
        Self { on_taken: Some(Box::new(on_taken)), ..self }
    }

    /// For long polling: a body of `bytes` that never is in memory as a whole. `next` returns its pieces, or `None` to
    /// cut the response off.
    #[must_use]
    pub fn in_pieces(bytes: usize, next: impl FnMut() -> Option<Bytes> + Send + 'static) -> Self {
        Self { pieces: Some(BodyPieces { next: Box::new(next), missing_bytes: bytes }), ..Self::default() }
    }

    /// For server-sent events: a body of unknown length, which lasts as long as a connection in memory. `poll_piece`
    /// returns its pieces, which must not be empty, and `None` at its end. `closed` waits for the end of the
    /// connection.
    #[must_use]
    pub fn fed_by(
        poll_piece: impl FnMut(&mut Context<'_>) -> Poll<Option<Bytes>> + Send + 'static,
        closed: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        Self {
            feed: Some(Box::new(BodyFeed { poll_piece: Box::new(poll_piece), closed: Box::pin(closed) })),
            ..Self::default()
        }
    }

    fn len(&self) -> usize {
        self.pieces.as_ref().map_or(self.bytes.len(), |pieces| pieces.missing_bytes)
    }
}

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        if let Some(feed) = &mut self.feed {
            return (feed.poll_piece)(cx).map(|piece| piece.map(Frame::data).map(Ok));
        }
        if self.is_end_stream() {
            return Poll::Ready(None);
        }
        let data = match &mut self.pieces {
            None => mem::take(&mut self.bytes),
            Some(pieces) => {
                // hyper aborts a response whose body ends before its announced length.
                let Some(piece) = (pieces.next)() else { return Poll::Ready(None) };
                pieces.missing_bytes -= piece.len();
                piece
            }
        };
        if self.is_end_stream()
            && let Some(on_taken) = self.on_taken.take()
        {
            on_taken();
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.feed.is_none() && self.len() == 0
    }

    fn size_hint(&self) -> SizeHint {
        if self.feed.is_some() { SizeHint::new() } else { SizeHint::with_exact(self.len() as u64) }
    }
}

impl fmt::Debug for ResponseBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ResponseBody").field("bytes", &self.len()).finish_non_exhaustive()
    }
}
