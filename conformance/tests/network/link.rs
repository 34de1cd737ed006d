//! A TCP proxy that behaves like a real network: it cuts, joins and delays bytes at random, in both directions. It never
//! holds bytes back until more arrive, so a peer that stalls is at fault itself.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use fastrand::Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

/// The most bytes that are joined. This is more than a server reads from a TLS connection at once.
const MAX_JOINED_BYTES: usize = 256 << 10;

/// Starts a link to `target` in `tasks`, and returns its address.
pub(crate) async fn start(target: SocketAddr, mut random: Rng, tasks: &mut JoinSet<()>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("it is bound");
    tasks.spawn(async move {
        let mut directions = JoinSet::new();
        while let Ok((near, _)) = listener.accept().await {
            let far = TcpStream::connect(target).await.expect("the target listens");
            let [(from_near, to_near), (from_far, to_far)] = [near, far].map(|stream| {
                stream.set_nodelay(true).expect("a TCP socket");
                stream.into_split()
            });
            directions.spawn(forward(from_near, to_far, random.fork()));
            directions.spawn(forward(from_far, to_near, random.fork()));
        }
    });
    address
}

/// A number from 1 to `most`, a power of two. All orders of magnitude are equally likely.
pub(crate) fn size(random: &mut Rng, most: usize) -> usize {
    let bits = random.u32(..=most.ilog2());
    random.usize((1_usize << bits).div_ceil(2)..=1 << bits)
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut random: Rng) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(MAX_JOINED_BYTES);
    while from.read_buf(&mut bytes).await? > 0 {
        while bytes.len() < MAX_JOINED_BYTES && random.bool() {
            pause(&mut random).await;
            // The next read finds the end of the stream, too.
            let _ = from.try_read_buf(&mut bytes);
        }
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let piece = size(&mut random, MAX_JOINED_BYTES).min(rest.len());
            // Cuts shortly before the end matter most: only a few bytes follow, and then nothing.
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
