//! A TCP proxy that stands for a faulty network.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use fastrand::Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinHandle, JoinSet, yield_now};
use tokio::time::sleep;

/// The most bytes that [`Fault::Jitter`] joins. This is more than a server reads from a TLS connection at once.
const MAX_JOINED_BYTES: usize = 256 << 10;

/// The fault that the proxy causes on one connection.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// Forwards everything.
    None,
    /// Ends the connection after this many bytes from the server.
    CutAfter(u64),
    /// Reads what the client sends, and neither forwards nor answers it.
    Silent,
    /// Splits, joins and delays bytes in both directions, at random with this seed. It never holds bytes back until
    /// more arrive, so a peer that stalls is at fault itself.
    Jitter(u64),
}

/// A proxy in the test's runtime. Dropping it ends its connections.
pub struct FaultyProxy {
    address: SocketAddr,
    cuts: Arc<AtomicUsize>,
    task: JoinHandle<()>,
}

impl FaultyProxy {
    /// Starts a proxy to `server`. `choose` gets the first bytes of each client, and returns the fault of its connection.
    pub async fn start(server: SocketAddr, choose: impl FnMut(&[u8]) -> Fault + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let (address, cuts) = (listener.local_addr().expect("it is bound"), Arc::<AtomicUsize>::default());
        let (choose, counted) = (Arc::new(Mutex::new(choose)), cuts.clone());
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                let (choose, counted) = (choose.clone(), counted.clone());
                connections.spawn(async move {
                    let mut first = [0; 64];
                    let count = client.peek(&mut first).await?;
                    let fault = choose.lock().expect("no panic")(&first[..count]);
                    serve(client, server, fault, &counted).await
                });
            }
        });
        Self { address, cuts, task }
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// How many connections [`Fault::CutAfter`] has ended.
    pub fn cuts(&self) -> usize {
        self.cuts.load(Ordering::Relaxed)
    }
}

impl Drop for FaultyProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A random number from 1 to `most`, which must be a power of two. All orders of magnitude are equally likely.
pub fn random_size(random: &mut Rng, most: usize) -> usize {
    let bits = random.u32(..=most.ilog2());
    random.usize((1_usize << bits).div_ceil(2)..=1 << bits)
}

async fn serve(mut client: TcpStream, server: SocketAddr, fault: Fault, cuts: &AtomicUsize) -> io::Result<()> {
    let connect = async || {
        let server = TcpStream::connect(server).await?;
        server.set_nodelay(true).map(|()| server)
    };
    client.set_nodelay(true)?;
    match fault {
        Fault::None => copy_bidirectional(&mut client, &mut connect().await?).await.map(drop),
        Fault::Silent => copy(&mut client, &mut sink()).await.map(drop),
        Fault::CutAfter(bytes) => {
            let mut server = connect().await?;
            let ((mut from_client, mut to_client), (from_server, mut to_server)) = (client.split(), server.split());
            let mut from_server = from_server.take(bytes);
            let requests = async {
                let _ = copy(&mut from_client, &mut to_server).await;
                std::future::pending().await
            };
            let sent = tokio::select! {
                sent = copy(&mut from_server, &mut to_client) => sent?,
                never = requests => never,
            };
            cuts.fetch_add(usize::from(sent == bytes), Ordering::Relaxed);
            to_client.shutdown().await
        }
        Fault::Jitter(seed) => {
            let (mut server, mut random) = (connect().await?, Rng::with_seed(seed));
            let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
            let (up, down) =
                tokio::join!(jitter(from_client, to_server, random.fork()), jitter(from_server, to_client, random));
            up.and(down)
        }
    }
}

async fn jitter(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, mut random: Rng) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(MAX_JOINED_BYTES);
    // A read error, such as a reset, ends this loop as the end of the stream does. The other connection is then shut
    // down, too.
    while let Ok(1..) = from.read_buf(&mut bytes).await {
        while bytes.len() < MAX_JOINED_BYTES && random.bool() {
            pause(&mut random).await;
            // The result can be ignored: if the stream has ended, the next read in the outer loop finds that, too.
            let _ = from.try_read_buf(&mut bytes);
        }
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let piece = random_size(&mut random, MAX_JOINED_BYTES).min(rest.len());
            // Every fourth split is counted from the end of the bytes. Such splits test the most, because only a few
            // bytes follow, and then nothing.
            let piece = if random.u8(..4) == 0 { (rest.len() - piece).max(1) } else { piece };
            to.write_all(&rest[..piece]).await?;
            rest = &rest[piece..];
            pause(&mut random).await;
        }
        bytes.clear();
    }
    to.shutdown().await
}

async fn pause(random: &mut Rng) {
    match random.u8(..4) {
        0 => {}
        1 | 2 => yield_now().await,
        _ => sleep(Duration::from_millis(random.u64(..3))).await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block_on;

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
}
