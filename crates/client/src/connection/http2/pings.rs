//! The Pings of an HTTP/2 connection: one at its start, then regularly and on request.

use std::future::pending;
use std::sync::Arc;

use h2::{Ping, PingPong};
use tokio::time::{Instant, sleep};
use wingbeat_base::grace::idle_timeout;

use crate::connection::link::{HttpLink, PingRequests};
use crate::connection::options::HTTP2_PINGS;
use crate::connection::socket::SharedStream;
use crate::websocket::options::PingOptions;

/// Sends Pings, and records their round-trip time in `link`. Returns only if the server sends nothing within the
/// timeout after a Ping.
pub(super) async fn run(
    mut pings: PingPong,
    link: Arc<HttpLink>,
    mut requests: PingRequests,
    socket: SharedStream,
    keep_alive: Option<PingOptions>,
) {
    let PingOptions { interval, timeout, .. } = keep_alive.unwrap_or(HTTP2_PINGS);
    let mut waiting: Vec<tokio::sync::oneshot::Sender<_>> = Vec::new();
    loop {
        let begin = Instant::now();
        // Any received byte restarts the timeout, because on a slow network the answer to the Ping waits behind other
        // frames.
        match idle_timeout(timeout, || socket.last_read(), pings.ping(Ping::opaque())).await {
            Ok(Ok(_)) => {}
            // The connection has failed. Do not return, which would report a silent server: the future of the h2
            // connection reports the real error.
            Ok(Err(_)) => return pending().await,
            Err(_) => return,
        }
        let rtt = begin.elapsed();
        link.lock().rtt = Some(rtt);
        for request in waiting.drain(..) {
            let _ = request.send(rtt);
        }
        tokio::select! {
            () = sleep(interval), if keep_alive.is_some() => {}
            _ = requests.recv_many(&mut waiting, usize::MAX) => {}
        }
    }
}
