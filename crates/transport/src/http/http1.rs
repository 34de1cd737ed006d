//! HTTP/1.1 on the server's own listeners. Each call of the backend passes through here, so a request copies and
//! allocates as little as it can.
//!
//! The *backend* is the application's own service that calls this server over HTTP. A *mount* is the code that Wingbeat
//! runs for a path. Requests for all other paths go to the application's HTTP service.

use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use http::Version;
use http::header::{CONNECTION, HeaderValue};
use http_body_util::Either;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::task::coop::unconstrained;

use crate::budget::InputCharge;
use crate::connection::quota::QuotaExceeded;
use crate::http::application::ApplicationBody;
use crate::http::fed_response::FedResponse;
use crate::http::idle_timer::IdleTimer;
use crate::http::permit::HttpPermit;
use crate::http::rewound::RewoundStream;
use crate::http::routed::RoutedUpgrade;
use crate::http::upgrade::{self, MountResponse, Placement};
use crate::http::{HttpContext, log_end, stopped};
use crate::mount::http_mount::ResponseBody;
use crate::mount::request::RequestSource;

/// The response of the application, or of a mount.
type AnyResponse = http::Response<Either<ApplicationBody, ResponseBody>>;

/// The error that makes hyper stop, so that the server can take the connection and write a streamed response itself.
/// hyper then neither writes nor closes anything. It gives no error back by value, so the response waits in
/// [`Http1Connection::fed`].
#[derive(Debug, thiserror::Error)]
#[error("the response is streamed without hyper")]
struct LeavesHyper;

/// The state that the requests of a connection share with the connection's task.
struct Http1Connection {
    context: HttpContext,
    source: RequestSource,
    /// `None` once a WebSocket has taken the permit over.
    permit: Mutex<Option<HttpPermit>>,
    /// A streamed response that the server writes itself, after it has taken the connection out of hyper.
    fed: Mutex<Option<Box<FedResponse>>>,
}

impl HttpContext {
    /// Serves a connection until it ends or is upgraded, or the server stops.
    pub(super) fn spawn_http1(self, mut io: RewoundStream, source: RequestSource, permit: HttpPermit) {
        io.writes_at_once = true;
        let config = &self.server.config;
        let mut builder = Builder::new();
        // hyper treats a client that has closed its sending side as disconnected. This cancels the work for its
        // request, and keeps a long poll from handing over messages that nobody will read.
        builder.keep_alive(source.reserve_cause.is_none());
        builder.timer(IdleTimer::default());
        builder.header_read_timeout(config.http_idle_timeout.min(self.max_idle_timeout(&permit)));
        // Limit hyper's read buffer: hyper never shrinks it, so an idle connection keeps the size that its largest
        // request has needed.
        builder.max_buf_size(config.max_head_bytes.max(InputCharge::UNCOUNTED_BYTES));
        let connection = Http1Connection { context: self, source, permit: Some(permit).into(), fed: None.into() };
        tokio::spawn(Arc::new(connection).serve(builder, io));
    }
}

impl Http1Connection {
    /// Runs hyper's connection until it ends, or until a request has a streamed response. When the server stops, hyper
    /// first finishes the current request.
    async fn serve(self: Arc<Self>, builder: Builder, io: RewoundStream) {
        let shared = self.clone();
        let service = service_fn(move |request| shared.clone().answer(request));
        let mut connection = builder.serve_connection(TokioIo::new(io), service).with_upgrades();
        let mut stop = self.context.stop.clone();
        // The first poll must register the waker, even if hyper has used up the task's budget in tokio.
        let mut stop_signal = pin!(Some(unconstrained(stopped(&mut stop))));
        let mut is_first_poll = true;

        let serving = poll_fn(|cx| {
            loop {
                if let Poll::Ready(result) = Pin::new(&mut connection).poll(cx) {
                    return Poll::Ready(result);
                }
                ready!(self.poll_stop(stop_signal.as_mut(), &mut is_first_poll, cx));
                // The next pass of the loop lets hyper act on the shutdown.
                Pin::new(&mut connection).graceful_shutdown();
            }
        });
        let result = serving.await;

        let Some(fed) = self.fed.lock().take() else { return log_end(result) };
        // The server writes a streamed response itself, so it takes the stream out of hyper.
        if let Some(permit) = self.permit.lock().take()
            && let Some(parts) = connection.into_parts()
        {
            fed.spawn(parts.io.into_inner(), permit);
        }
    }

    /// Ready exactly once, when the server stops. `signal` is `None` from then on.
    #[inline]
    fn poll_stop(
        &self,
        mut signal: Pin<&mut Option<impl Future<Output = ()>>>,
        is_first_poll: &mut bool,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        // Each poll of `signal` takes a lock that all workers share. So poll it once to register the waker, and after
        // that only if the channel has changed or is closed.
        let must_poll = *is_first_poll || self.context.stop.has_changed().unwrap_or(true);
        *is_first_poll = false;
        if !must_poll {
            return Poll::Pending;
        }

        let Some(stopped) = signal.as_mut().as_pin_mut() else { return Poll::Pending };
        ready!(stopped.poll(cx));
        signal.set(None);
        Poll::Ready(())
    }

    /// Passes a request to the mount whose route matches its path, or else to the application.
    ///
    /// This is no `async fn`: it passes `request` on at once, so that the future, which hyper moves, need not hold it.
    /// `Either` has the application's future or body on the left, and that of Wingbeat on the right.
    fn answer(
        self: Arc<Self>,
        mut request: http::Request<Incoming>,
    ) -> impl Future<Output = Result<AnyResponse, LeavesHyper>> {
        let server = &self.context.server;
        let version = request.version();
        let answer = match server.find_route(request.uri().path(), self.source.listener) {
            None => {
                #[cfg(feature = "axum")]
                server.add_connect_info(&mut request, &self.source);
                let is_stopped = false;
                let routed = RoutedUpgrade::begin(&mut request, server, &self.source, is_stopped);
                Either::Left((self.context.application.respond(request), routed))
            }
            Some((route, params)) => {
                let connection = self.clone();
                let place = move |counted_for| connection.place(counted_for);
                Either::Right(upgrade::answer(server, route, params, request, &self.source, place))
            }
        };

        async move {
            match answer {
                Either::Left((of_application, routed)) => {
                    let response = of_application.await;
                    Ok(self.finish_application_response(response, routed))
                }
                Either::Right(of_mount) => {
                    let response = of_mount.await;
                    self.finish_mount_response(response, version)
                }
            }
        }
    }

    /// Prepares a mount's response for hyper, unless it is streamed, as server-sent events are.
    #[inline]
    fn finish_mount_response(&self, mut response: MountResponse, version: Version) -> Result<AnyResponse, LeavesHyper> {
        if let Some(fed) = FedResponse::take(&mut response, version) {
            *self.fed.lock() = Some(Box::new(fed));
            return Err(LeavesHyper);
        }
        // Only a rejected client may lose its connection. One that a mount serves comes back immediately, with its next
        // poll or call.
        if response.status().is_client_error() {
            self.close_if_full(&mut response);
        }
        Ok(response.map(Either::Right))
    }

    /// Prepares the application's response for hyper. If a handler has accepted a WebSocket, this opens it, or replaces
    /// the response with the server's refusal.
    #[inline]
    fn finish_application_response(
        &self,
        mut response: http::Response<ApplicationBody>,
        routed: Option<Arc<RoutedUpgrade>>,
    ) -> AnyResponse {
        let place = |counted_for| self.place(counted_for);
        if let Some(refusal) = routed.and_then(|routed| routed.finish(&response, place)) {
            return refusal.map(Either::Right);
        }
        self.close_if_full(&mut response);
        response.map(Either::Left)
    }

    /// Ends the connection after `response` if the server has no memory for idle ones. An upgrade keeps its header.
    fn close_if_full<B>(&self, response: &mut http::Response<B>) {
        if !self.context.server.quota.has_space_for_idle() {
            response.headers_mut().entry(CONNECTION).or_insert(HeaderValue::from_static("close"));
        }
    }

    /// Places a new WebSocket on this connection's worker, and lets it take over the connection's permit. `counted_for`
    /// is the client address towards whose connection limit it counts.
    fn place(&self, counted_for: Option<IpAddr>) -> Result<Placement, QuotaExceeded> {
        let mut served = self.permit.lock();
        let permit = served.as_mut().ok_or(QuotaExceeded::Server)?.take_for(counted_for, &self.context.server.quota)?;
        Ok(Placement { worker: self.context.worker, permit, served: served.take(), guard: None })
    }
}
