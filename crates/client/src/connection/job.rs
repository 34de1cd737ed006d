//! The two ends of a request: the [`RequestJob`] goes through the queue to a connection, and the caller keeps the
//! [`RequestTicket`]. A job has one owner at a time, so a request is only sent again if its connection puts it back.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, Uri};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use wingbeat_base::grace::{Grace, deadline_after};

use super::error::RequestError;
use super::event::{ObserverEvent, Protocol, StreamId};
use super::exchange::Part;
use super::head::PendingHead;
use super::http2::Http2Body;
use super::inner::ConnectionInner;
use super::link::ListedStream;
use super::upload::Upload;
use crate::dial::Io;
use crate::websocket::end::WebSocketEnd;

/// The capacity of the mpsc channel that carries the parts of a response to the caller. When it is full, further
/// interim responses are dropped, and pieces of the response's body wait for space.
const MAX_REPLIES: usize = 17;

/// A message from the connection to the caller of a request.
pub(super) enum JobReply {
    Part(Part),
    /// The head of a response over HTTP/2, and its body. The caller reads the body directly from h2, so flow control
    /// stops the server while the caller does not read.
    Http2(Response<()>, Http2Body),
    /// The server has accepted a WebSocket or tunnel.
    Upgraded(Response<()>, UpgradedStream),
    /// The request is a WebSocket handshake, but the server or the options do not allow WebSockets over HTTP/2. Nothing
    /// was sent.
    NoWebSockets,
    End,
}

/// The byte stream of a WebSocket or tunnel.
pub(super) struct UpgradedStream {
    pub(super) stream: Box<dyn Io>,
    /// The bytes that followed the response.
    pub(super) early: Bytes,
    pub(super) open_stream: Arc<ListedStream>,
    /// Reports the end of the WebSocket to the HTTP/1.1 connection, which ends when this sender is used or dropped.
    /// `None` over HTTP/2.
    pub(super) end: Option<oneshot::Sender<WebSocketEnd>>,
}

#[derive(Default)]
struct RequestStatus {
    /// Whether a connection has started to send the request. If not, the request waits for a connection.
    is_sent: bool,
    /// The protocol of the latest connection that started to send the request; `None` if no connection has.
    protocol: Option<Protocol>,
    /// Whether the connection has written the whole body; `None` until the upload has succeeded or failed.
    is_written: Option<bool>,
    error: Option<RequestError>,
}

pub(super) struct RequestJob {
    pub(super) id: StreamId,
    pub(super) head: PendingHead,
    pub(super) upload: Upload,
    pub(super) replies: mpsc::Sender<JobReply>,
    /// How often the server has refused or reset the request.
    pub(super) refusals: u32,
    /// Whether the response was handed to the caller. Dropping a job before that fails the request.
    pub(super) is_answered: bool,
    status: watch::Sender<RequestStatus>,
}

impl RequestJob {
    /// Builds the final request and passes it to `send`, unless the request has already failed or was cancelled. The
    /// check and `send` run under one lock, so [`RequestError::NotUp`] always means that nothing was sent.
    pub(super) fn start<T>(
        &mut self,
        inner: &ConnectionInner,
        protocol: Protocol,
        send: impl FnOnce(Request<()>, &mut Upload) -> Result<T, RequestError>,
    ) -> Option<T> {
        let request = match self.head.complete(inner, protocol, &self.upload) {
            Ok(request) => request,
            Err(error) => {
                self.fail(error);
                return None;
            }
        };
        // `send` consumes the request, so the observer needs a copy.
        let observed = inner.options.observer.is_some().then(|| request.clone());
        let mut sent = None;
        self.status.send_modify(|status| {
            if status.error.is_some() {
                return;
            }
            match send(request, &mut self.upload) {
                Ok(started) => {
                    sent = Some(started);
                    status.is_sent = true;
                    status.protocol = Some(protocol);
                    if let Some(request) = &observed {
                        inner.notify(&ObserverEvent::Request(self.id, request));
                    }
                }
                Err(error) => {
                    status.error = Some(error);
                    status.is_sent = false;
                }
            }
        });
        sent
    }

    /// Call this when the server has not processed the request. Restarts its body, and returns whether it can be sent
    /// again.
    pub(super) fn rewind(&mut self) -> bool {
        let is_rewound = self.upload.rewind();
        self.status.send_modify(|status| {
            status.is_sent = !is_rewound;
            status.is_written = None;
        });
        is_rewound
    }

    /// Returns a function that tells the caller whether the whole body was written.
    pub(super) fn upload_reporter(&self) -> impl FnOnce(bool) + use<> {
        let status = self.status.clone();
        move |is_written| status.send_modify(|status| status.is_written = Some(is_written))
    }

    /// Fails the request with `error`, unless it has already failed.
    pub(super) fn fail(&self, error: RequestError) {
        self.status.send_modify(|status| {
            status.error.get_or_insert(error);
        });
    }
}

/// Passes an interim response to the caller, or drops it if it would take the last free slot of `replies`. That slot is
/// reserved for the final response.
pub(super) fn send_interim(replies: &mpsc::Sender<JobReply>, response: Response<()>) {
    if replies.capacity() > 1 {
        let _ = replies.try_send(JobReply::Part(Part::Interim(response)));
    }
}

/// The error for a request whose connection has ended before the request did.
pub(super) fn cut() -> RequestError {
    RequestError::Lost("it was closed before the request had ended".to_owned())
}

/// Fails a request that is dropped before it has both a response and the result of its upload.
impl Drop for RequestJob {
    fn drop(&mut self) {
        if !self.is_answered || self.status.borrow().is_written.is_none() {
            let is_sent = self.status.borrow().is_sent;
            self.fail(if is_sent { cut() } else { RequestError::Over(None) });
        }
    }
}

/// The caller's end of a request. Dropping it cancels the request.
pub(super) struct RequestTicket {
    pub(super) id: StreamId,
    pub(super) inner: Arc<ConnectionInner>,
    replies: mpsc::Receiver<JobReply>,
    status: watch::Sender<RequestStatus>,
    /// When `wait_timeout` expires. The request fails if it still waits for a connection then.
    deadline: Instant,
    /// The URL for the cookies of the response.
    cookie_url: Option<Uri>,
}

impl RequestTicket {
    /// Puts a request into the queue.
    pub(super) fn submit(inner: &Arc<ConnectionInner>, head: PendingHead, upload: Upload) -> Self {
        let id = inner.next_id();
        let cookie_url = head.cookie_url(inner);
        let (sender, replies) = mpsc::channel(MAX_REPLIES);
        let status = watch::Sender::default();
        let job =
            RequestJob { id, head, upload, replies: sender, refusals: 0, is_answered: false, status: status.clone() };
        inner.queue.push(job, inner.options.max_waiting_requests, inner.free_streams(), inner.outage());
        let deadline = deadline_after(Instant::now(), inner.options.wait_timeout);
        Self { id, inner: inner.clone(), replies, status, deadline, cookie_url }
    }

    /// Returns the result of `work`, or the request's error if the request fails first. Cancel-safe if `work` is.
    pub(super) async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, RequestError> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            error = failure(&self.status, self.deadline, &self.inner) => Err(error),
        }
    }

    /// Waits until a connection has taken the request from the queue and started to send it, or until the request has
    /// failed.
    pub(super) async fn left_queue(&self) {
        let mut status = self.status.subscribe();
        let sending_started = async {
            let _ = status.wait_for(|status| status.is_sent).await;
        };
        let _ = self.run(sending_started).await;
    }

    /// Waits until a connection has sent the request.
    pub(super) async fn sent(&self) -> Result<(), RequestError> {
        self.left_queue().await;
        let status = self.status.borrow();
        // If a connection has started to send the request, the caller gets a later error from `recv`.
        match &status.error {
            Some(error) if status.protocol.is_none() => Err(error.clone()),
            _ => Ok(()),
        }
    }

    /// Waits until the connection has written the whole body. The write timeout limits this. Cancel-safe.
    pub(super) async fn written(&self) -> Result<(), RequestError> {
        let mut status = self.status.subscribe();
        let upload_ended = async {
            let _ = status.wait_for(|status| status.is_written.is_some()).await;
        };
        let ended = self.run(upload_ended).await;
        let status = self.status.borrow();
        // A body that was written counts as a success, even if the request has failed since.
        if status.is_written == Some(true) {
            return Ok(());
        }
        ended?;
        Err(status.error.clone().unwrap_or_else(cut))
    }

    /// The protocol of the latest connection that started to send the request.
    pub(super) fn protocol(&self) -> Option<Protocol> {
        self.status.borrow().protocol
    }

    pub(super) fn is_sent(&self) -> bool {
        self.status.borrow().is_sent
    }

    /// Waits for the next `JobReply` from the connection, such as a part of the response. If the request has failed,
    /// the replies that arrived earlier are returned before the error. Cancel-safe.
    pub(super) async fn recv(&mut self) -> Result<JobReply, RequestError> {
        tokio::select! {
            biased;
            reply = self.replies.recv() => reply.ok_or_else(|| self.error().unwrap_or_else(cut)),
            error = failure(&self.status, self.deadline, &self.inner) => self.replies.try_recv().or(Err(error)),
        }
    }

    pub(super) fn error(&self) -> Option<RequestError> {
        self.status.borrow().error.clone()
    }

    /// Call this when the head of a response or interim response has arrived.
    pub(super) fn handle_response_head(&self, response: &Response<()>) {
        if let Some(cookies) = &self.inner.options.cookies
            && let Some(url) = &self.cookie_url
        {
            cookies.0.handle_response(url, response.headers());
        }
        self.inner.notify(&ObserverEvent::Response(self.id, response));
    }

    pub(super) fn cancel(&mut self) {
        self.status.send_modify(|status| {
            status.error.get_or_insert(RequestError::Over(None));
        });
        self.replies.close();
        while self.replies.try_recv().is_ok() {}
        if !self.is_sent() {
            self.inner.queue.remove(self.id);
        }
    }
}

/// Waits until the request has failed, and returns the error. If the request still waits for a connection after
/// `deadline`, this function itself fails it with `NotUp`.
async fn failure(status: &watch::Sender<RequestStatus>, deadline: Instant, inner: &ConnectionInner) -> RequestError {
    let mut changes = status.subscribe();
    let mut grace = Grace::default();
    loop {
        let is_waiting = match &*changes.borrow_and_update() {
            RequestStatus { error: Some(error), .. } => return error.clone(),
            RequestStatus { is_sent, .. } => !is_sent,
        };
        tokio::select! {
            biased;
            _ = changes.changed() => {}
            () = grace.until(is_waiting.then_some(deadline)) => status.send_modify(|status| {
                if !status.is_sent {
                    status.error.get_or_insert(RequestError::NotUp(inner.options.wait_timeout, inner.outage()));
                }
            }),
        }
    }
}

impl Drop for RequestTicket {
    fn drop(&mut self) {
        self.cancel();
        if self.protocol().is_some() {
            self.inner.notify(&ObserverEvent::End(self.id));
        }
    }
}
