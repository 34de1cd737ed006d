//! Looks up the addresses of a host name, with the resolver of the system.
//!
//! **Start the timeout of a connection after its lookup.** The resolver has limits of its own: by default, it waits 5 s
//! for a silent nameserver before it asks the next one, and does so again for each search domain. A timeout that
//! includes the lookup could end every attempt just before its answer.

use std::borrow::ToOwned as _;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::string::String;
use std::time::{Duration, Instant};
use std::vec::Vec;
use std::{io, thread, vec};

use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};

use crate::LogThrottle;

/// The largest number of lookups that one [`Resolver`] runs at the same time. Further lookups wait.
const MAX_LOOKUPS: usize = 64;

/// A lookup that takes this long causes a warning.
const SLOW: Duration = Duration::from_secs(2);

/// The resolver for the clients of WebSockets and HTTP.
pub static FOR_CLIENTS: Resolver = Resolver::new();

/// The resolver for brokers. It is separate, so that a node never waits behind the clients of its application.
pub static FOR_BROKERS: Resolver = Resolver::new();

/// Runs lookups, and warns of slow ones at most once a minute.
#[derive(Debug)]
pub struct Resolver {
    threads: Semaphore,
    warnings: LogThrottle,
    slow_answers: Mutex<Vec<SlowAnswer>>,
}

/// The result of a slow lookup. Further connections use it for as long as it has taken, instead of waiting again.
#[derive(Debug)]
struct SlowAnswer {
    host: String,
    port: u16,
    addresses: Vec<SocketAddr>,
    until: Instant,
}

impl Resolver {
    const fn new() -> Self {
        Self {
            threads: Semaphore::const_new(MAX_LOOKUPS),
            warnings: LogThrottle::new(Duration::from_secs(60)),
            slow_answers: Mutex::new(Vec::new()),
        }
    }

    /// Returns the addresses of `host`, which may also be an IP address. Cancel-safe.
    ///
    /// # Errors
    /// The name is unknown, or no nameserver has answered.
    pub async fn lookup(&'static self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(address, port)]);
        }
        if let Some(addresses) = self.slow_answer(host, port, Instant::now()) {
            return Ok(addresses);
        }
        let host = host.to_owned();
        self.on_a_thread(move || self.ask_system(&host, port)).await
    }

    fn ask_system(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let began_at = Instant::now();
        let found = (host, port).to_socket_addrs();
        let took = began_at.elapsed();
        if took >= SLOW && self.warnings.admit().is_some() {
            tracing::warn!(host, ?took, "a DNS lookup was slow: check that all nameservers of this machine answer");
        }
        let addresses = Vec::from_iter(found?);
        if took >= SLOW {
            let until = Instant::now() + took;
            self.slow_answers.lock().push(SlowAnswer {
                host: host.to_owned(),
                port,
                addresses: addresses.clone(),
                until,
            });
        }
        Ok(addresses)
    }

    fn slow_answer(&self, host: &str, port: u16, now: Instant) -> Option<Vec<SocketAddr>> {
        let mut answers = self.slow_answers.lock();
        answers.retain(|answer| now < answer.until);
        answers.iter().rfind(|answer| answer.host == host && answer.port == port).map(|answer| answer.addresses.clone())
    }

    /// Runs `look_up` on a new thread. The resolver of the system cannot be interrupted and may take almost a minute.
    /// tokio's blocking threads would delay the end of the runtime for that time; this thread does not.
    async fn on_a_thread<T: Send + 'static>(
        &'static self,
        look_up: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let permit = self.threads.acquire().await.expect("it is never closed");
        let (sender, receiver) = oneshot::channel();
        thread::Builder::new().name("lookup".to_owned()).spawn(move || {
            let _permit = permit;
            let _ = sender.send(look_up());
        })?;
        receiver.await.unwrap_or_else(|_| Err(io::Error::other("the lookup panicked")))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::time::timeout;

    use super::*;

    #[test]
    fn a_lookup_that_hangs_does_not_keep_the_runtime_from_ending() {
        let (release, released) = mpsc::channel::<()>();
        let (end, ended) = mpsc::channel();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let hanging = FOR_CLIENTS.on_a_thread(move || released.recv().map_err(io::Error::other));
            assert!(runtime.block_on(async { timeout(Duration::from_millis(1), hanging).await }).is_err());
            drop(runtime);
            end.send(()).unwrap();
        });
        let has_ended = ended.recv_timeout(Duration::from_secs(30));
        drop(release);
        has_ended.expect("the runtime waits for the lookup");
    }

    #[tokio::test]
    async fn a_slow_answer_serves_its_own_host_for_a_while() {
        static RESOLVER: Resolver = Resolver::new();
        // The resolver of the system refuses both names.
        let host = "slow..invalid";
        let addresses = vec!["127.0.0.7:9".parse().unwrap()];
        let until = Instant::now() + Duration::from_hours(1);
        RESOLVER.slow_answers.lock().push(SlowAnswer {
            host: host.into(),
            port: 9,
            addresses: addresses.clone(),
            until,
        });
        assert_eq!(RESOLVER.lookup(host, 9).await.unwrap(), addresses);
        assert!(RESOLVER.lookup("other..invalid", 9).await.is_err());
        assert_eq!(RESOLVER.slow_answer(host, 9, until), None);
    }

    #[tokio::test]
    async fn addresses_and_names_are_found() {
        let found = FOR_CLIENTS.lookup("::1", 9).await.unwrap();
        assert_eq!(found, ["[::1]:9".parse().unwrap()]);
        assert!(FOR_CLIENTS.lookup("localhost", 9).await.unwrap().iter().all(|address| address.ip().is_loopback()));
        // The resolver refuses an empty label without asking a name server.
        assert!(FOR_CLIENTS.lookup("no-such-host..invalid", 9).await.is_err());
    }
}
