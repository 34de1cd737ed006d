//! A TCP proxy that stands for the distance to a server.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// The size of one read, and how many reads can be on their way in one direction.
const CHUNK_BYTES: usize = 64 << 10;
const MAX_CHUNKS: usize = 1_024;

/// Delays all data by half a round trip in each direction. It runs on threads of its own, because tokio's timers are
/// only exact to a millisecond, and so that the caller may block. Once it is dropped, it accepts no more connections.
pub struct DistantLink {
    address: SocketAddr,
    is_dropped: Arc<AtomicBool>,
}

impl DistantLink {
    /// Starts a proxy to `server`.
    pub fn start(server: SocketAddr, round_trip: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
        let link = Self { address: listener.local_addr().expect("it is bound"), is_dropped: Arc::default() };
        let is_dropped = link.is_dropped.clone();
        thread::spawn(move || {
            while let Ok((client, _)) = listener.accept()
                && !is_dropped.load(Ordering::SeqCst)
            {
                // After an error, the client sees its connection end.
                let _ = connect(client, server, round_trip / 2);
            }
        });
        link
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for DistantLink {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        // This wakes the thread that accepts.
        let _ = TcpStream::connect(self.address);
    }
}

fn connect(client: TcpStream, server: SocketAddr, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect(server)?;
    forward(client.try_clone()?, server.try_clone()?, delay)?;
    forward(server, client, delay)
}

fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (chunks, on_their_way) = mpsc::sync_channel(MAX_CHUNKS);
    thread::spawn(move || {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let Ok(count @ 1..) = from.read(&mut chunk)
            && chunks.send((Instant::now() + delay, chunk[..count].to_vec())).is_ok()
        {}
    });
    thread::spawn(move || {
        for (due, chunk) in on_their_way {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
    Ok(())
}
