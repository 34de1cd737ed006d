//! The application's HTTP service, with its type erased. hyper and h2 are generic over the service and its body, so
//! every application would otherwise compile them again.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::Incoming;
use parking_lot::Mutex;

use crate::http::HttpService;
#[cfg(feature = "http2")]
use crate::http::intake::StreamReader;
use crate::mount::http_mount::BoxError;

/// Only a request over HTTP/2 has a reader.
#[cfg(not(feature = "http2"))]
type StreamReader = std::convert::Infallible;

pub(crate) type ApplicationBody = UnsyncBoxBody<Bytes, BodyFailure>;

/// The future that returns the application's response.
type PendingResponse = Pin<Box<dyn Future<Output = http::Response<ApplicationBody>> + Send>>;

type RespondFn = Box<dyn Fn(http::Request<Incoming>, Option<StreamReader>) -> PendingResponse + Send>;

/// The service that the connections of one worker share. It has a lock only because a service need not be `Sync`.
#[derive(Clone)]
pub(crate) struct ErasedService(Arc<Mutex<RespondFn>>);

impl ErasedService {
    pub(crate) fn new<S, B>(service: S) -> Self
    where
        S: HttpService<B>,
        B: http_body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    {
        let respond = move |request, reader: Option<StreamReader>| -> PendingResponse {
            #[cfg(not(feature = "http2"))]
            let None = reader;
            #[cfg(feature = "http2")]
            if let Some(reader) = reader {
                #[cfg(feature = "axum")]
                if let Some(router) = (&service as &dyn std::any::Any).downcast_ref() {
                    return respond_with_router(router, request, reader);
                }
                // Any other service gets hyper's own body, whose waiting input the input budget cannot track.
                reader.leave_to_h2();
            }
            let mut service = service.clone();
            Box::pin(async move {
                let Ok(response) = service.call(request).await;
                response.map(|body| body.map_err(|error| BodyFailure(error.into())).boxed_unsync())
            })
        };
        Self(Arc::new(Mutex::new(Box::new(respond))))
    }

    /// Passes `request` to a clone of the service.
    pub(crate) fn respond(&self, request: http::Request<Incoming>) -> PendingResponse {
        self.respond_over_http2(request, None)
    }

    /// As [`respond`](Self::respond). `reader` belongs to the body of the request, if it has one.
    pub(crate) fn respond_over_http2(
        &self,
        request: http::Request<Incoming>,
        reader: Option<StreamReader>,
    ) -> PendingResponse {
        self.0.lock()(request, reader)
    }
}

/// A router accepts any type of body, and so also one that reports how far it was read. Other services need hyper's.
#[cfg(all(feature = "axum", feature = "http2"))]
fn respond_with_router(
    router: &axum::Router,
    request: http::Request<Incoming>,
    reader: StreamReader,
) -> PendingResponse {
    let request = request.map(|body| crate::http::intake::TrackedBody::new(body, reader));
    let mut router = router.clone();
    Box::pin(async move {
        let Ok(response) = tower_service::Service::call(&mut router, request).await;
        response.map(|body| body.map_err(|error| BodyFailure(error.into())).boxed_unsync())
    })
}

/// The error of a response's body. With a bare [`BoxError`], the compiler cannot prove that hyper's futures are `Send`.
pub(crate) struct BodyFailure(BoxError);

impl From<BodyFailure> for BoxError {
    fn from(failure: BodyFailure) -> Self {
        failure.0
    }
}
