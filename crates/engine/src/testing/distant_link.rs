//! A TCP proxy that stands for the distance to a broker.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Server;

/// The size of one read, and how many reads can be on their way in one direction.
const CHUNK_BYTES: usize = 64 << 10;
const MAX_CHUNKS: usize = 1_024;

/// Delays all data by half a round trip in each direction. It runs on threads of its own, because tokio's timers are
/// only exact to a millisecond, and so that the caller may block. Once it is dropped, it accepts no more connections.
#[derive(Debug)]
pub struct DistantLink {
    address: SocketAddr,
    url: String,
    sent: SentBytes,
    is_dropped: Arc<AtomicBool>,
}

/// All that clients have sent.
type SentBytes = Arc<Mutex<Vec<u8>>>;

impl DistantLink {
    /// Starts a proxy to `server`.
    ///
    /// # Panics
    /// If no port is free.
    #[must_use]
    pub fn start(server: &Server, round_trip: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
        let address = listener.local_addr().expect("it is bound");
        let target = server.address();
        let url = server.url().replace(&target, &address.to_string());
        let link = Self { address, url, sent: Arc::default(), is_dropped: Arc::default() };
        let sent = link.sent.clone();
        let is_dropped = link.is_dropped.clone();
        thread::spawn(move || {
            while let Ok((client, _)) = listener.accept()
                && !is_dropped.load(Ordering::SeqCst)
            {
                // After an error, the client sees its connection end.
                let _ = connect(client, &target, round_trip / 2, sent.clone());
            }
        });
        link
    }

    /// The server's URL, with the address of the proxy.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// How often clients have sent `text`.
    #[must_use]
    pub fn count(&self, text: &str) -> usize {
        self.sent.lock().windows(text.len()).filter(|bytes| *bytes == text.as_bytes()).count()
    }
}

impl Drop for DistantLink {
    fn drop(&mut self) {
        self.is_dropped.store(true, Ordering::SeqCst);
        // This wakes the thread that accepts.
        let _ = TcpStream::connect(self.address);
    }
}

fn connect(client: TcpStream, server: &str, delay: Duration, sent: SentBytes) -> io::Result<()> {
    let server = TcpStream::connect(server)?;
    forward(client.try_clone()?, server.try_clone()?, delay, Some(sent))?;
    forward(server, client, delay, None)
}

fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration, record: Option<SentBytes>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (chunks, on_their_way) = mpsc::sync_channel(MAX_CHUNKS);
    thread::spawn(move || {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let Ok(count @ 1..) = from.read(&mut chunk) {
            if let Some(record) = &record {
                record.lock().extend(&chunk[..count]);
            }
            if chunks.send((Instant::now() + delay, chunk[..count].to_vec())).is_err() {
                break;
            }
        }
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
