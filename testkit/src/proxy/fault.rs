//! The faults of a proxy, and what each does to a connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use fastrand::Rng;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy, copy_bidirectional, sink};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::Shared;
use super::threads::Streams;

/// The most bytes that [`Fault::Jitter`] joins. This is more than a server reads from a TLS connection at once.
const MAX_JOINED_BYTES: usize = 256 << 10;

/// The size of one read of [`Fault::Throttle`] and [`Fault::DiesBefore`].
const READ_BYTES: usize = 1 << 20;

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
    /// Delays all bytes by half of this round trip in each direction, on the real clock.
    Distance(Duration),
    /// Forwards everything, except during a [`stall`](super::FaultyProxy::stall).
    Stalls,
    /// Slows down the bytes from the server.
    Throttle {
        /// The highest rate.
        bytes_per_second: u32,
    },
    /// Stops forwarding the client's bytes just before the end of a request, as if the network had died. The server's
    /// side of the connection stays open. The request must arrive in one read.
    DiesBefore {
        /// The last bytes of the request, which the server does not get.
        end: &'static [u8],
        /// A text that the request contains.
        of: &'static str,
    },
}

/// A random number from 1 to `most`, which must be a power of two. All orders of magnitude are equally likely.
pub fn random_size(random: &mut Rng, most: usize) -> usize {
    let bits = random.u32(..=most.ilog2());
    random.usize((1_usize << bits).div_ceil(2)..=1 << bits)
}

pub(super) async fn serve(
    mut client: TcpStream,
    server: SocketAddr,
    fault: Fault,
    shared: Arc<Shared>,
) -> io::Result<()> {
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
            shared.cuts.fetch_add(usize::from(sent == bytes), Ordering::Relaxed);
            to_client.shutdown().await
        }
        Fault::Jitter(seed) => {
            let (mut server, mut random) = (connect().await?, Rng::with_seed(seed));
            let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
            let (up, down) =
                tokio::join!(jitter(from_client, to_server, random.fork()), jitter(from_server, to_client, random));
            up.and(down)
        }
        Fault::Distance(round_trip) => Streams::new(client, connect().await?)?.delay(round_trip / 2, shared).await,
        Fault::Stalls => Streams::new(client, connect().await?)?.stall_on_demand(shared).await,
        Fault::Throttle { bytes_per_second } => {
            let mut server = connect().await?;
            let ((mut from_client, to_client), (from_server, mut to_server)) = (client.split(), server.split());
            let answers = throttle(from_server, to_client, bytes_per_second);
            tokio::try_join!(copy(&mut from_client, &mut to_server), answers).map(drop)
        }
        Fault::DiesBefore { end, of } => {
            let mut server = connect().await?;
            let ((from_client, mut to_client), (mut from_server, to_server)) = (client.split(), server.split());
            let requests = die_before(from_client, to_server, end, of, &shared);
            tokio::join!(requests, copy(&mut from_server, &mut to_client)).0
        }
    }
}

async fn throttle(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, bytes_per_second: u32) -> io::Result<()> {
    let mut bytes = vec![0; READ_BYTES];
    while let count @ 1.. = from.read(&mut bytes).await? {
        sleep(Duration::from_secs(count as u64) / bytes_per_second).await;
        to.write_all(&bytes[..count]).await?;
    }
    Ok(())
}

async fn die_before(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    end: &[u8],
    of: &str,
    shared: &Shared,
) -> io::Result<()> {
    let mut bytes = vec![0; READ_BYTES];
    while let count @ 1.. = from.read(&mut bytes).await? {
        let request = &bytes[..count];
        if let Some(start) = request.strip_suffix(end)
            && request.windows(of.len()).any(|part| part == of.as_bytes())
        {
            to.write_all(start).await?;
            shared.cuts.fetch_add(1, Ordering::Relaxed);
            return std::future::pending().await;
        }
        to.write_all(request).await?;
    }
    Ok(())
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
