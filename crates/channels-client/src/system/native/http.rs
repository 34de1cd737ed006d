//! HTTP requests to one URL, over reused connections.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, CONTENT_TYPE, HOST};
use http::{HeaderMap, HeaderValue, Method, Request, Response};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use wingbeat_client::ConnectError;
use wingbeat_websocket::handshake::WebSocketUri;

use super::network::NetworkOptions;
use super::time::timeout;
use crate::error::BoxError;
use crate::lock::lock;
use crate::system::http_post::HttpPost;
use crate::system::http_response::HttpResponse;

/// How many idle connections are kept: one for the poll and one for sending.
const MAX_IDLE: usize = 2;

type RequestSender = SendRequest<Full<Bytes>>;

pub(crate) struct HttpClient {
    url: String,
    /// The path and query of `url`.
    target: String,
    headers: HeaderMap,
    network: NetworkOptions,
    idle: Mutex<Vec<RequestSender>>,
}

impl HttpClient {
    pub(crate) const MAY_MEET_A_CACHE: bool = false;

    /// Creates a client for `url`. It sends `fields` as headers with each request.
    pub(crate) fn new(network: NetworkOptions, url: &str, fields: &[(&'static str, &str)]) -> Result<Self, BoxError> {
        let uri = WebSocketUri::parse(&url.replacen("http", "ws", 1))?;
        let mut headers = network.connect.socket.request.headers.clone();
        headers.entry(HOST).or_insert(uri.host_header().parse()?);
        for (name, value) in fields {
            headers.insert(*name, value.parse()?);
        }
        Ok(Self { url: url.to_owned(), target: uri.resource().to_owned(), headers, network, idle: Mutex::default() })
    }

    /// Appends `query` to the URL, and sends `post`, or else a GET. Fails if the server sends nothing for `limit`.
    /// Dropping the future closes the connection, so a late response cannot be taken for that of the next request.
    pub(crate) async fn request(
        &self,
        query: &str,
        post: Option<HttpPost>,
        limit: Duration,
        note_progress: impl Fn(),
    ) -> Result<HttpResponse, BoxError> {
        let mut request = Request::new(Full::default());
        let mut head_limit = limit;
        *request.uri_mut() = format!("{}{query}", self.target).parse()?;
        *request.headers_mut() = self.headers.clone();
        if let Some(HttpPost { content_type, accept, body, upload_time }) = post {
            *request.method_mut() = Method::POST;
            request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            request.headers_mut().insert(ACCEPT, accept.parse()?);
            *request.body_mut() = body.into();
            head_limit = limit.saturating_add(upload_time);
        }
        let sent = timeout(head_limit, self.send(request)).await;
        let (sender, response) = sent.and_then(|sent| sent).inspect_err(|_| self.close_idle())?;
        let (head, body) = response.into_parts();
        let body = self.read_body(body, limit, note_progress).await.inspect_err(|_| self.close_idle());
        let status = head.status.as_u16();
        let retry_after = ConnectError::Refused(Box::new(Response::from_parts(head, Bytes::new()))).retry_after();
        let body = match body {
            // Keep the `Retry-After` of a refusal even if its body could not be read.
            Err(_) if retry_after.is_some() => return Ok(HttpResponse { status, retry_after, body: Vec::new() }),
            body => body?,
        };
        let mut idle = lock(&self.idle);
        if idle.len() < MAX_IDLE {
            idle.push(sender);
        }
        Ok(HttpResponse { status, retry_after, body })
    }

    /// Makes the next request open a new connection. What has broken one connection has probably broken the others,
    /// too, such as a NAT that has forgotten them, and each would cost another timeout.
    fn close_idle(&self) {
        lock(&self.idle).clear();
    }

    async fn send(&self, mut request: Request<Full<Bytes>>) -> Result<(RequestSender, Response<Incoming>), BoxError> {
        loop {
            let idle = lock(&self.idle).pop();
            let is_new = idle.is_none();
            let mut sender = match idle {
                Some(sender) => sender,
                None => self.connect().await?,
            };
            match sender.try_send_request(request).await {
                Ok(response) => return Ok((sender, response)),
                // The server closed the idle connection before the request was sent. Sending it again cannot duplicate
                // it.
                Err(mut error) => match error.take_message() {
                    Some(unsent) if !is_new => request = unsent,
                    _ => return Err(error.into_error().into()),
                },
            }
        }
    }

    /// Each part of the body restarts the timeout, so that large messages arrive on a slow link.
    async fn read_body(&self, body: Incoming, limit: Duration, note_progress: impl Fn()) -> Result<Vec<u8>, BoxError> {
        let max_bytes = self.network.connect.socket.limits().max_message_bytes().saturating_mul(2);
        let mut body = Limited::new(body, max_bytes);
        let mut bytes = Vec::new();
        while let Some(frame) = timeout(limit, body.frame()).await? {
            note_progress();
            bytes.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
        Ok(bytes)
    }

    async fn connect(&self) -> Result<RequestSender, BoxError> {
        let stream = match &self.network.dialer {
            Some(dialer) => dialer.dial(self.network.dialer_timeout).await?,
            None => self.network.connect.dial.connect(&self.url).await?,
        };
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // This task ends when `sender` is dropped.
        tokio::spawn(connection);
        Ok(sender)
    }
}
