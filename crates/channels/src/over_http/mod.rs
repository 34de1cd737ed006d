//! The shared code of long polling and server-sent events. Each of their clients is a normal connection of a worker,
//! whose stream is in memory.

pub(crate) mod cors;
pub(crate) mod credentials;
mod opener;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{Response, StatusCode};
use wingbeat_transport::hooks::{refuse_for_now, timeout};
use wingbeat_transport::mount::{Request, refuse};
use wingbeat_transport::workers::{OpenError, WorkerId};

pub(crate) use self::opener::{AcceptedHandler, OpenFuture, Opener, SocketHooks};
use crate::params::Params;

/// Lets `opener` accept or refuse a client, with the timeout `within`. As for a WebSocket, the connection limits are
/// checked first: the application is not called for a client that exceeds them.
pub(crate) async fn accept(
    opener: &dyn Opener,
    request: &Request,
    params: Params,
    within: Duration,
) -> Result<AcceptedHandler, Response<Bytes>> {
    request.check_limits().map_err(not_opened)?;
    let too_slow = |_| refuse(StatusCode::SERVICE_UNAVAILABLE, "the request was not decided in time");
    timeout(within, opener.open(request, params)).await.map_err(too_slow)?
}

/// The response for a client whose connection the server cannot open.
pub(crate) fn not_opened(error: OpenError) -> Response<Bytes> {
    let why = error.to_string();
    match error {
        OpenError::TooMany => refuse(StatusCode::TOO_MANY_REQUESTS, &why),
        OpenError::Full => refuse_for_now(&why),
        _ => refuse(StatusCode::SERVICE_UNAVAILABLE, &why),
    }
}

/// Spreads connections evenly over the workers.
#[derive(Default)]
pub(crate) struct WorkerRotation(AtomicUsize);

impl WorkerRotation {
    pub(crate) fn next(&self, request: &Request) -> WorkerId {
        let count = self.0.fetch_add(1, Ordering::Relaxed);
        request.workers.ids().nth(count % request.workers.len()).expect("there is at least one worker")
    }
}
