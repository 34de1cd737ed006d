//! A TCP proxy that stands for a faulty network.

mod fault;
mod threads;

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use self::fault::serve;
pub use self::fault::{Fault, random_size};
use crate::Background;

/// A proxy on a loopback port. Dropping it ends its connections.
pub struct FaultyProxy {
    address: SocketAddr,
    /// The first server.
    server: SocketAddr,
    shared: Arc<Shared>,
    /// What runs the proxy: a task or a thread, which ends when this value is dropped.
    _runner: Box<dyn Send + Sync>,
}

/// The state that a proxy shares with its connections.
#[derive(Default)]
struct Shared {
    cuts: AtomicUsize,
    /// All that clients have sent through [`Fault::Distance`].
    sent: Mutex<Vec<u8>>,
    /// While this is locked, [`Fault::Stalls`] forwards nothing.
    gate: Mutex<()>,
}

impl FaultyProxy {
    /// Starts a proxy to `server` in the test's runtime. `choose` gets the first bytes of each client, and returns the
    /// fault of its connection. So the client must speak first.
    pub async fn start(server: SocketAddr, choose: impl FnMut(&[u8]) -> Fault + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("it is bound");
        let shared = Arc::<Shared>::default();
        let choose = Arc::new(Mutex::new(choose));
        let mut task = JoinSet::new();
        task.spawn(accept(listener, shared.clone(), move |client, shared| {
            let choose = choose.clone();
            async move {
                let mut first = [0; 64];
                let count = client.peek(&mut first).await?;
                let fault = choose.lock()(&first[..count]);
                serve(client, server, fault, shared).await
            }
        }));
        Self { address, server, shared, _runner: Box::new(task) }
    }

    /// Starts a proxy to `server` on a thread of its own, so that the caller may block. Each connection has this fault,
    /// and the server may speak first.
    pub fn spawn(server: impl ToSocketAddrs, fault: Fault) -> Self {
        Self::balance([server], fault)
    }

    /// Like [`spawn`](Self::spawn), but passes each connection to the next of `servers`, in a circle.
    pub fn balance(servers: impl IntoIterator<Item = impl ToSocketAddrs>, fault: Fault) -> Self {
        let addresses = servers.into_iter().map(|server| server.to_socket_addrs().ok()?.next());
        let servers: Vec<_> = addresses.collect::<Option<_>>().expect("addresses of servers");
        let server = servers[0];
        let mut circle = servers.into_iter().cycle();
        let serve = move |client, shared| serve(client, circle.next().expect("it is endless"), fault, shared);
        let shared = Arc::<Shared>::default();
        let of_thread = shared.clone();
        let (address, thread) = Background::listen(|listener| accept(listener, of_thread, serve));
        Self { address, server, shared, _runner: Box::new(thread) }
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns a URL of the first server with the address of the proxy instead.
    #[track_caller]
    pub fn reroute(&self, url: &str) -> String {
        let server = self.server.to_string();
        assert!(url.contains(&server), "{url} does not lead to {server}");
        url.replace(&server, &self.address.to_string())
    }

    /// How many connections [`Fault::CutAfter`] or [`Fault::DiesBefore`] has hit.
    pub fn cuts(&self) -> usize {
        self.shared.cuts.load(Ordering::Relaxed)
    }

    /// How often clients have sent `text` through [`Fault::Distance`].
    pub fn count(&self, text: &str) -> usize {
        self.shared.sent.lock().windows(text.len()).filter(|bytes| *bytes == text.as_bytes()).count()
    }

    /// Makes [`Fault::Stalls`] hold all bytes back until the result is dropped.
    pub fn stall(&self) -> MutexGuard<'_, ()> {
        self.shared.gate.lock()
    }
}

/// Serves each client in a task. Dropping the future ends these tasks.
async fn accept<F>(listener: TcpListener, shared: Arc<Shared>, mut serve: impl FnMut(TcpStream, Arc<Shared>) -> F)
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        connections.spawn(serve(client, shared.clone()));
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::time::{Duration, Instant};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy};

    use super::*;
    use crate::{PATIENCE, block_on, eventually};

    /// Sends `bytes` through a proxy to a server that echoes. Returns what came back, and the number of cuts.
    fn echo_through(fault: Fault, bytes: &[u8]) -> (Vec<u8>, usize) {
        block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let choose = move |first: &[u8]| if first.starts_with(b"spare") { Fault::None } else { fault };
            let proxy = FaultyProxy::start(listener.local_addr().unwrap(), choose).await;
            tokio::spawn(async move {
                let (mut from, mut to) = listener.accept().await?.0.into_split();
                copy(&mut from, &mut to).await
            });
            let (mut client, mut echo) = (TcpStream::connect(proxy.address()).await.unwrap(), Vec::new());
            client.write_all(bytes).await.unwrap();
            client.shutdown().await.unwrap();
            client.read_to_end(&mut echo).await.unwrap();
            (echo, proxy.cuts())
        })
    }

    #[test]
    fn a_cut_comes_after_its_bytes_and_is_counted() {
        assert_eq!(echo_through(Fault::CutAfter(3), b"hello"), (b"hel".into(), 1));
    }

    #[test]
    fn silence_hits_only_the_chosen_connections() {
        assert_eq!(echo_through(Fault::Silent, b"hello"), (Vec::new(), 0));
        assert_eq!(echo_through(Fault::Silent, b"spare me"), (b"spare me".into(), 0));
    }

    #[test]
    fn jitter_changes_no_byte() {
        let bytes = Vec::from_iter((0..=250).cycle().take(10_000));
        (0..10).for_each(|seed| assert!(echo_through(Fault::Jitter(seed), &bytes) == (bytes.clone(), 0), "{seed}"));
    }

    /// A server that greets each client with `name`, and then echoes.
    fn greeter(name: u8) -> (SocketAddr, Background) {
        Background::listen(async move |listener| {
            while let Ok((mut client, _)) = listener.accept().await {
                tokio::spawn(async move {
                    client.write_u8(name).await?;
                    let (mut from, mut to) = client.split();
                    copy(&mut from, &mut to).await
                });
            }
        })
    }

    /// Returns a client, and the greeting that it has received.
    fn greeted(proxy: &FaultyProxy) -> (std::net::TcpStream, u8) {
        let mut client = std::net::TcpStream::connect(proxy.address()).unwrap();
        client.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut name = [0];
        client.read_exact(&mut name).unwrap();
        (client, name[0])
    }

    #[test]
    fn servers_take_turns() {
        let servers = [1, 2].map(greeter);
        let proxy = FaultyProxy::balance(servers.iter().map(|(address, _)| address), Fault::None);
        assert_eq!([(); 3].map(|()| greeted(&proxy).1), [1, 2, 1]);
    }

    #[test]
    fn an_echo_takes_at_least_as_long_as_its_fault_says() {
        const TIME: Duration = Duration::from_millis(40);
        for (fault, count) in [(Fault::Distance(TIME), 2), (Fault::Throttle { bytes_per_second: 100 }, 0)] {
            let (server, _running) = greeter(0);
            let proxy = FaultyProxy::spawn(server, fault);
            let (mut client, _) = greeted(&proxy);
            let sent_at = Instant::now();
            client.write_all(b"abab").unwrap();
            client.read_exact(&mut [0; 4]).unwrap();
            assert!(sent_at.elapsed() >= TIME, "{fault:?}");
            assert_eq!(proxy.count("ab"), count, "{fault:?}");
        }
    }

    #[test]
    fn a_stall_holds_bytes_back_until_it_ends() {
        let (server, _running) = greeter(0);
        let proxy = FaultyProxy::spawn(server, Fault::Stalls);
        let (mut client, _) = greeted(&proxy);
        let stall = proxy.stall();
        client.write_all(b"a").unwrap();
        client.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
        client.read_exact(&mut [0]).expect_err("the byte is held back");
        drop(stall);
        client.set_read_timeout(Some(PATIENCE)).unwrap();
        client.read_exact(&mut [0]).unwrap();
    }

    #[test]
    fn a_dying_connection_withholds_the_end_of_its_request() {
        let (server, _running) = greeter(0);
        let proxy = FaultyProxy::spawn(server, Fault::DiesBefore { end: b";", of: "stop" });
        let (mut client, _) = greeted(&proxy);
        for (request, echoed_bytes) in [("go;", 3), ("stop;", 4)] {
            client.write_all(request.as_bytes()).unwrap();
            client.read_exact(&mut vec![0; echoed_bytes]).unwrap();
        }
        eventually("the cut is counted", || proxy.cuts() == 1);
        drop(proxy);
        assert_eq!(client.read(&mut [0]).unwrap(), 0);
    }

    #[test]
    fn dropping_a_proxy_ends_the_connections_on_its_threads() {
        for fault in [Fault::Distance(Duration::ZERO), Fault::Stalls] {
            let (server, _running) = greeter(0);
            let (mut client, _) = greeted(&FaultyProxy::spawn(server, fault));
            assert_eq!(client.read(&mut [0]).unwrap(), 0, "{fault:?}");
        }
    }
}
