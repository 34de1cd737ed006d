//! Looks up the addresses of a host name. Each lookup has a thread of its own: the system's resolver cannot be
//! interrupted, and on a thread of tokio it would keep the runtime from ending.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::thread;

use tokio::sync::{Semaphore, oneshot};

/// The largest number of DNS lookups that run at the same time in this process. Further lookups wait.
const MAX_LOOKUPS: usize = 64;

static LOOKUPS: Semaphore = Semaphore::const_new(MAX_LOOKUPS);

/// Looks up `host` with the resolver of the system. Cancel-safe.
pub(super) async fn lookup(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let host = host.to_owned();
    on_a_thread(move || Ok((host, port).to_socket_addrs()?.collect())).await
}

/// Runs `look_up` on a new thread. The resolver of the system cannot be interrupted and may take almost a minute.
/// tokio's blocking threads would delay the end of the runtime for that time; this thread does not.
async fn on_a_thread<T: Send + 'static>(look_up: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    let permit = LOOKUPS.acquire().await.expect("it is never closed");
    let (sender, receiver) = oneshot::channel();
    thread::Builder::new().name("lookup".to_owned()).spawn(move || {
        let _permit = permit;
        let _ = sender.send(look_up());
    })?;
    receiver.await.unwrap_or_else(|_| Err(io::Error::other("the lookup panicked")))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[test]
    fn a_lookup_that_hangs_does_not_keep_the_runtime_from_ending() {
        let (release, released) = mpsc::channel::<()>();
        let (end, ended) = mpsc::channel();
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
            let hanging = on_a_thread(move || released.recv().map_err(io::Error::other));
            assert!(runtime.block_on(async { timeout(Duration::from_millis(1), hanging).await }).is_err());
            drop(runtime);
            end.send(()).unwrap();
        });
        let has_ended = ended.recv_timeout(wingbeat_testkit::PATIENCE);
        drop(release);
        has_ended.expect("the runtime waits for the lookup");
    }

    #[tokio::test]
    async fn addresses_and_names_are_found() {
        let found = lookup("::1", 9).await.unwrap();
        assert_eq!(found, ["[::1]:9".parse().unwrap()]);
        assert!(lookup("localhost", 9).await.unwrap().iter().all(|address| address.ip().is_loopback()));
        // The resolver refuses an empty label without asking a name server.
        assert!(lookup("no-such-host..invalid", 9).await.is_err());
    }
}
