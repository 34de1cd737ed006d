//! Mounts that answer with HTTP responses only, and can read request bodies. hyper serves them. Long polling deletes
//! its queued messages when [`ResponseBody::on_taken`] reports that hyper has taken them, so that callback must not run
//! earlier.

use std::convert::Infallible;
use std::fmt;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::future::OptionFuture;
use http::StatusCode;
use http_body::{Frame, SizeHint};
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::budget::{Budget, Claim};
use crate::clock::timeout;
use crate::mount::Request;
use crate::observer::limits::note_limit;

/// How long the server reads and discards the rest of an unread body. It stops earlier if the client sends nothing for
/// `DISCARD_PAUSE`.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);
const DISCARD_PAUSE: Duration = Duration::from_secs(5);

/// The size of the pieces in which hyper gets a response body whose memory counts in a budget.
const PIECE_BYTES: usize = 16 << 10;

/// Answers the requests for one path with HTTP responses only. It gets requests of any method, with their bodies. To
/// open WebSockets, use [`Mount`](crate::Mount).
///
/// On the server's own listeners, hyper serves these requests, like those for the application, and keeps the connection
/// alive.
pub trait HttpMount: Send + Sync + 'static {
    /// Answers a request. The server sets no timeout for the response; the mount must limit the time itself. The server
    /// drops the future if the client closes the connection. If the mount panics, the response is 500.
    fn handle_request(&self, request: Request, body: RequestBody) -> HttpAnswer;

    /// Returns the response to a request that the server refuses for now, for example during a shutdown.
    /// [`handle_request`](Self::handle_request) is not called for such a request. `refusal` is the server's own
    /// response, which the default returns unchanged.
    #[doc(hidden)]
    fn turn_away(&self, request: &Request, refusal: http::Response<Bytes>) -> http::Response<ResponseBody> {
        let _ = request;
        refusal.map(ResponseBody::new)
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
    /// The size of the body in bytes according to the request head; 0 if the head does not give a size.
    announced: u64,
    /// Whether the client is sending the body, or is about to. `false` while the client waits for `100 Continue`.
    is_arriving: bool,
    max_pause: Option<Duration>,
    budget: Arc<Budget>,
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
    /// The server's [budget for input](crate::Config::memory_bytes) was exceeded, and this body held the most of it.
    #[error("the server has no memory for the body now; try again later")]
    Busy,
}

impl RequestBody {
    pub(crate) fn new<B>(body: B, head: &http::request::Parts, budget: Arc<Budget>) -> Self
    where
        B: http_body::Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
    {
        let announced = body.size_hint().lower();
        let to_bytes = |frame: Frame<B::Data>| frame.map_data(|mut data| data.copy_to_bytes(data.remaining()));
        let is_arriving = !body.is_end_stream() && !head.headers.contains_key(http::header::EXPECT);
        let body = body.map_frame(to_bytes).map_err(Into::into).boxed_unsync();
        Self { body, announced, is_arriving, max_pause: None, budget }
    }

    /// Makes [`read`](Self::read) fail with [`BodyError::TooSlow`] if the client sends nothing for `max_pause`. With
    /// this limit on silence, the limit on the whole body can be long enough for slow links.
    #[must_use]
    pub fn with_max_pause(mut self, max_pause: Duration) -> Self {
        self.max_pause = Some(max_pause);
        self
    }

    /// Reads the whole body. If the request head already announces more than `max_bytes`, nothing is read. The body
    /// counts in the server's budget for input until the result is dropped.
    ///
    /// # Errors
    /// The body has more than `max_bytes`, or takes longer than `within`, or the client has closed the connection, or
    /// the server has no memory for it.
    pub async fn read(mut self, max_bytes: usize, within: Duration) -> Result<Bytes, BodyError> {
        if self.announced > max_bytes as u64 {
            return Err(BodyError::TooLarge(max_bytes));
        }
        self.is_arriving = true;
        let gathering = self.gather(max_bytes);
        let read = timeout(within, gathering).await.unwrap_or(Err(BodyError::TooSlow));
        self.is_arriving = matches!(read, Err(BodyError::TooLarge(_) | BodyError::TooSlow | BodyError::Busy));
        if let Err(BodyError::Busy) = read {
            note_limit("input_budget", None);
        }
        read
    }

    async fn gather(&mut self, max_bytes: usize) -> Result<Bytes, BodyError> {
        let (mut bytes, mut claim) = (Vec::new(), None::<Claim>);
        loop {
            let frame = tokio::select! {
                biased;
                Some(()) = OptionFuture::from(claim.as_ref().map(Claim::ended)) => return Err(BodyError::Busy),
                frame = next_frame(&mut self.body, self.max_pause) => frame?,
            };
            let Some(frame) = frame else { return Ok(Bytes::from_owner(CountedBody { bytes, _claim: claim })) };
            let Ok(data) = frame.into_data() else { continue };
            let needed = bytes.len() + data.len();
            if needed > max_bytes {
                return Err(BodyError::TooLarge(max_bytes));
            }
            if needed > bytes.capacity() {
                // Grow the buffer only as data arrives, so that a large `Content-Length` alone takes no memory.
                let most = Some(self.announced as usize).filter(|most| *most >= needed).unwrap_or(max_bytes);
                let capacity = needed.saturating_mul(2).min(most);
                if !Budget::count(&mut claim, capacity, || self.budget.add_holder(|| ())) {
                    return Err(BodyError::Busy);
                }
                bytes.reserve_exact(capacity - bytes.len());
            }
            bytes.extend_from_slice(&data);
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

struct CountedBody {
    bytes: Vec<u8>,
    _claim: Option<Claim>,
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

async fn next_frame(body: &mut BoxedBody, max_pause: Option<Duration>) -> Result<Option<Frame<Bytes>>, BodyError> {
    let frame = match max_pause {
        Some(max_pause) => timeout(max_pause, body.frame()).await.map_err(|_| BodyError::TooSlow)?,
        None => body.frame().await,
    };
    frame.transpose().map_err(BodyError::Broken)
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
    /// The source of the body, instead of `bytes`, if the body counts in a memory budget.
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

/// The rest of a response body, which a task sends to hyper piece by piece.
struct BodyPieces {
    receiver: mpsc::Receiver<Bytes>,
    missing_bytes: usize,
}

impl ResponseBody {
    /// A body of these bytes.
    #[must_use]
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self { bytes: bytes.into(), ..Self::default() }
    }

    /// Marks the response as the refusal of a connection, for a mount that [opens](crate::Workers::open) connections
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

    /// For long polling: counts the body's memory in a budget, through `claim`, until the HTTP server has taken its
    /// last byte. If the budget ends the client before that, the response is cut off. hyper gets only copies of small
    /// pieces, because it keeps each piece for as long as the client does not read.
    #[doc(hidden)]
    #[must_use]
    pub fn with_claim(mut self, mut claim: Claim) -> Self {
        let (bytes, (sender, receiver)) = (mem::take(&mut self.bytes), mpsc::channel(1));
        claim.set(bytes.len());
        self.pieces = Some(BodyPieces { receiver, missing_bytes: bytes.len() });
        tokio::spawn(async move {
            for piece in bytes.chunks(PIECE_BYTES) {
                tokio::select! {
                    biased;
                    () = claim.ended() => return,
                    space = sender.reserve() => match space {
                        Ok(space) => space.send(Bytes::copy_from_slice(piece)),
                        Err(_) => return,
                    },
                }
            }
        });
        self
    }

    /// For server-sent events: a body of unknown length, which lasts as long as a connection in memory. `poll_piece`
    /// returns its pieces, which must not be empty, and `None` at its end. `closed` waits for the end of the
    /// connection.
    #[doc(hidden)]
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
                // If the sending task has stopped early, the body ends before its announced length, so hyper aborts the
                // response.
                let Some(piece) = ready!(pieces.receiver.poll_recv(cx)) else { return Poll::Ready(None) };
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::budget::Budgets;

    #[tokio::test]
    async fn a_response_that_is_not_read_counts_until_its_holder_is_ended() {
        const BYTES: usize = 10 * PIECE_BYTES;
        let budget = Budgets::new(BYTES, 0).input;
        let body = ResponseBody::new(vec![0; 2 * BYTES]).on_taken(|| panic!("the response is incomplete"));
        let body = body.with_claim(budget.add_holder(|| ()));
        tokio::task::yield_now().await;
        assert_eq!(budget.used_bytes(), 2 * BYTES);
        let mut others = [(); 2].map(|()| budget.add_holder(|| ()));
        assert!(others.iter_mut().all(|claim| claim.set(BYTES)));
        tokio::task::yield_now().await;
        assert_eq!(budget.used_bytes(), 2 * BYTES, "only the others are left");
        assert_eq!(body.collect().await.expect("no error").to_bytes().len(), PIECE_BYTES);
    }
}
