//! Finds a server that answers, among those in the URLs and those that the node has learnt of.

use std::net::IpAddr;
use std::time::Duration;

use async_nats::{ConnectOptions, ServerAddr};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::timeout;
use wingbeat_base::{lookup, random_u64};
use wingbeat_engine::ConnectError;

/// How long a server may take before the node also tries the next one, as in RFC 8305, §5. So a frozen server does not
/// use up the time of the lease.
const HEAD_START: Duration = Duration::from_millis(250);

/// How many more attempts the node makes at the addresses from its URLs while all earlier attempts hang. Such an
/// address may be that of a load balancer, which passes the next connections to other servers.
const REPEATS: usize = 2;

/// One server of a NATS cluster.
#[derive(Clone, Debug)]
pub(crate) struct NatsServer {
    pub(crate) address: ServerAddr,
    /// The name that the server's certificate must have, if that name is not the host in `address`.
    tls_name: Option<String>,
}

/// The servers that a node knows.
#[derive(Debug)]
pub(crate) struct ServerDirectory {
    given: Vec<NatsServer>,
    learnt: Mutex<Vec<NatsServer>>,
}

impl NatsServer {
    /// Adds to `options` the name that this server's TLS certificate must have, if that name differs from its host.
    pub(crate) fn apply(&self, options: ConnectOptions) -> ConnectOptions {
        match &self.tls_name {
            Some(name) => options.tls_server_name(name),
            None => options,
        }
    }

    /// Logs a warning if the lookup of this server's name is slow. The NATS client makes its own lookup, before its
    /// timeout starts, but does not say how long that takes.
    pub(crate) async fn warn_of_slow_lookup(self) {
        let _ = lookup::FOR_BROKERS.lookup(self.address.host(), self.address.port()).await;
    }

    /// Returns the server at `address`, which this server has listed as a part of its NATS cluster.
    ///
    /// With TLS, a server that is listed by its IP address needs a certificate for the host name of this server. If
    /// this server has no host name, the result is `None`, because anybody can get a certificate for an IP address of
    /// their own.
    fn peer(&self, address: ServerAddr) -> Option<Self> {
        let is_name = |host: &str| host.parse::<IpAddr>().is_err();
        if !address.tls_required() || is_name(address.host()) {
            return Some(Self { address, tls_name: None });
        }
        let name = self.tls_name.as_deref().unwrap_or(self.address.host());
        if !is_name(name) {
            return None;
        }
        Some(Self { address, tls_name: Some(name.to_owned()) })
    }
}

impl ServerDirectory {
    pub(crate) fn new(addresses: &[ServerAddr]) -> Self {
        let given = addresses.iter().map(|address| NatsServer { address: address.clone(), tls_name: None }).collect();
        Self { given, learnt: Mutex::default() }
    }

    /// Replaces the learnt servers by those in `pool`: the servers that the NATS client knows from its connection to
    /// `reporter`.
    pub(crate) fn learn(&self, reporter: &NatsServer, pool: Vec<async_nats::Server>) {
        let listed = Vec::from_iter(pool.into_iter().filter(|server| server.is_discovered));
        // An empty list does not replace the learnt servers: with TLS, NATS before 2.12 lists its servers only when
        // they change.
        if listed.is_empty() {
            return;
        }
        let is_new = |NatsServer { address: new, .. }: &NatsServer| {
            self.given
                .iter()
                .all(|NatsServer { address, .. }| (address.host(), address.port()) != (new.host(), new.port()))
        };
        let peers = listed.into_iter().filter_map(|server| reporter.peer(server.addr));
        *self.learnt.lock() = peers.chain([reporter.clone()]).filter(is_new).collect();
    }

    /// Tries the servers in random order, and returns the first that `connect` reaches. If all fail, the error lists
    /// the reason for each server. It is `ConnectError::Refused` if any server has refused the node.
    pub(crate) async fn find<T, F: Future<Output = Result<T, ConnectError>>>(
        &self,
        connect: impl Fn(NatsServer) -> F,
    ) -> Result<(NatsServer, T), ConnectError> {
        let mut servers = [&self.given[..], &self.learnt.lock()].concat();
        servers.sort_by_cached_key(|_| random_u64());
        let attempt = |server: NatsServer| connect(server.clone()).map(|connected| (connected, server));
        let mut attempts = FuturesUnordered::new();
        let mut reasons = Vec::new();
        let mut is_refused = false;
        let mut repeats = self.given.iter().cycle().take(REPEATS);
        loop {
            if let Some(server) = servers.pop() {
                attempts.push(attempt(server));
            }
            match timeout(HEAD_START, attempts.next()).await {
                Ok(Some((Ok(client), server))) => return Ok((server, client)),
                Ok(Some((Err(error), NatsServer { address, .. }))) => {
                    is_refused |= matches!(error, ConnectError::Refused(_));
                    reasons.push(format!("{}:{}: {error}", address.host(), address.port()));
                }
                Ok(None) => break,
                Err(_) if servers.is_empty() => {
                    if let Some(server) = repeats.next() {
                        servers.push(server.clone());
                    }
                }
                Err(_) => {}
            }
        }
        // The node logs each cause of an outage only once. Sorting keeps the same reasons in another order from looking
        // like a new cause.
        reasons.sort();
        reasons.dedup();
        let reasons = reasons.join("; ").into();
        Err(if is_refused { ConnectError::Refused(reasons) } else { ConnectError::Unreachable(reasons) })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    fn server(url: &str) -> NatsServer {
        NatsServer { address: url.parse().unwrap(), tls_name: None }
    }

    #[test]
    fn within_tls_a_listed_address_must_prove_the_name_of_its_reporter() {
        for (reporter, listed, expected) in [
            ("tls://nats.example.com", "tls://10.0.0.6", Some(Some("nats.example.com"))),
            ("tls://nats.example.com", "tls://other.example.com", Some(None)),
            ("tls://10.0.0.5", "tls://10.0.0.6", None),
            ("tls://[::1]", "tls://10.0.0.6", None),
            ("nats://10.0.0.5", "nats://10.0.0.6", Some(None)),
        ] {
            let peer = server(reporter).peer(listed.parse().unwrap());
            assert_eq!(peer.as_ref().map(|peer| peer.tls_name.as_deref()), expected, "{reporter} lists {listed}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_frozen_server_delays_the_next_one_only_for_its_head_start() {
        let directory = ServerDirectory::new(&["frozen", "down", "up"].map(|host| server(host).address));
        for _ in 0..50 {
            let began_at = Instant::now();
            let found = directory.find(async |server: NatsServer| match server.address.host() {
                "frozen" => std::future::pending().await,
                "down" => Err(ConnectError::Unreachable("closed".into())),
                _ => Ok(()),
            });
            assert_eq!(found.await.unwrap().0.address.host(), "up");
            assert!(began_at.elapsed() <= HEAD_START);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_gets_two_more_attempts_while_the_earlier_ones_hang() {
        let directory = ServerDirectory::new(&[server("balancer").address]);
        for (frozen, expected) in [(1, Some(250)), (2, Some(500)), (3, None)] {
            let (began_at, attempts) = (Instant::now(), std::cell::Cell::new(0));
            let found = directory.find(async |_: NatsServer| {
                let is_frozen = attempts.replace(attempts.get() + 1) < frozen;
                if is_frozen { std::future::pending().await } else { Ok(began_at.elapsed().as_millis()) }
            });
            let found = timeout(Duration::from_secs(5), found).await;
            assert_eq!(found.ok().map(|found| found.unwrap().1), expected);
        }
    }
}
