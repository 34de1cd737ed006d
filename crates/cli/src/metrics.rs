//! `--metrics`: serves metrics for Prometheus at an address of their own, because they are not for the public.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use tokio::net::TcpSocket;
use tokio::task::JoinHandle;
use wingbeat::transport::hooks::with_ipv4_fallback;

use crate::system;

/// The default port of the OpenTelemetry exporter for Prometheus.
pub(crate) const DEFAULT: &str = "127.0.0.1:9464";

/// Parses an address, or a port at 127.0.0.1.
pub(crate) fn parse(text: &str) -> Result<SocketAddr, String> {
    let port = |port| SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
    text.parse().or_else(|_| text.parse().map(port)).map_err(|_| {
        format!("--metrics is {text:?}, expected an address and a port such as {DEFAULT}, or a local port such as 9464")
    })
}

/// The upper bounds of the buckets of all histograms, in seconds.
const BUCKETS: [f64; 12] = [0.000_025, 0.000_1, 0.000_25, 0.001, 0.002_5, 0.01, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0];

/// How often measured values are sorted into the histograms' buckets. Each value takes memory until it is sorted, which
/// also happens at a scrape.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(1);

/// How many connections may wait to be accepted.
const BACKLOG: u32 = 1024;

/// The recorder of the metrics, and the bound TCP socket on which they will be served.
pub(crate) struct Exporter {
    metrics: PrometheusHandle,
    socket: TcpSocket,
    address: SocketAddr,
    started_at: SystemTime,
}

impl Exporter {
    /// Starts to record metrics, and binds the address. Call this before the server starts: if the address is in use,
    /// the program then fails before any client has connected.
    pub(crate) fn bind(address: SocketAddr, is_shared: bool) -> Result<Self, Box<dyn std::error::Error>> {
        let metrics = PrometheusBuilder::new().set_buckets(&BUCKETS)?.install_recorder()?;
        let address = with_ipv4_fallback(address);
        let bind = || {
            let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
            system::prepare_listener(&socket, is_shared)?;
            socket.bind(address)?;
            Ok(Self { metrics, address: socket.local_addr()?, socket, started_at: SystemTime::now() })
        };
        Ok(bind().map_err(|error| cannot_listen(address, &error))?)
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves the metrics at `/metrics`, and the routes of `probes`, until the returned task is aborted. `others` are
    /// the server's other addresses.
    pub(crate) fn serve(self, probes: Router, others: &[SocketAddr]) -> Result<JoinHandle<()>, String> {
        let Self { metrics, socket, address, started_at } = self;
        check_port(address, others)?;
        let listener = socket.listen(BACKLOG).map_err(|error| cannot_listen(address, &error))?;
        tokio::spawn(keep_up(metrics.clone()));
        Ok(tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router(metrics, started_at).merge(probes)).await {
                tracing::error!(%error, "the metrics server has stopped");
            }
        }))
    }
}

/// Refuses an address that the server uses otherwise. With `--shared-port`, both listeners would start without an
/// error, and each would get some of the connections.
pub(crate) fn check_port(address: SocketAddr, others: &[SocketAddr]) -> Result<(), String> {
    match others.iter().find(|other| address.port() != 0 && overlap(address, **other)) {
        Some(other) => Err(format!("--metrics: expected a port of its own, found that of {other}")),
        None => Ok(()),
    }
}

fn cannot_listen(address: SocketAddr, error: &io::Error) -> String {
    format!("--metrics: cannot listen on {address}: {error}")
}

/// Whether listeners on these two addresses would compete for connections: they have the same port, and the same IP
/// address or a wildcard address.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() == other.port() && (one.ip() == other.ip() || has_wildcard)
}

async fn keep_up(metrics: PrometheusHandle) {
    loop {
        tokio::time::sleep(UPKEEP_INTERVAL).await;
        metrics.run_upkeep();
    }
}

fn router(metrics: PrometheusHandle, started_at: SystemTime) -> Router {
    let render = move || async move {
        // Use a blocking thread, because counting many file descriptors takes long, and the current thread also answers
        // probes.
        let process = tokio::task::spawn_blocking(move || render_process(started_at)).await.unwrap_or_default();
        ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], metrics.render() + &process)
    };
    Router::new().route("/metrics", get(render))
}

/// The gauges of the process that this system reports, under the usual names of Prometheus.
fn render_process(started_at: SystemTime) -> String {
    let start_time = started_at.duration_since(UNIX_EPOCH).ok().map(|time| time.as_secs());
    let gauges = [
        ("process_start_time_seconds", "When the server started, in seconds since 1970", start_time),
        ("process_resident_memory_bytes", "Resident memory", system::resident_bytes()),
        ("process_open_fds", "Open file descriptors", system::open_descriptors()),
        ("process_max_fds", "The limit for open file descriptors", system::max_descriptors()),
    ];
    let render = |(name, help, value): (&str, &str, Option<u64>)| {
        Some(format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name} {}\n\n", value?))
    };
    gauges.into_iter().filter_map(render).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses() {
        for (text, expected) in [
            ("127.0.0.1:9464", Ok("127.0.0.1:9464")),
            ("9464", Ok("127.0.0.1:9464")),
            ("0.0.0.0:1", Ok("0.0.0.0:1")),
            ("[::1]:9464", Ok("[::1]:9464")),
            ("localhost", Err(())),
            ("70000", Err(())),
            ("", Err(())),
        ] {
            let parsed = parse(text).map(|address| address.to_string());
            assert_eq!(parsed.as_deref().map_err(|_| ()), expected, "{text}");
        }
    }
}
