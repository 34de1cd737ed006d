//! A link to a broker in another region, and the test that a node keeps up over it.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::timeout;
use wingbeat_channels::pubsub::{Adapter, LogLimits, NewEntry};

use super::{AdapterNode, Server, TIMEOUT};
use crate::read_size::MAX_BYTES;

/// The longest round trip that nodes must cope with.
const ROUND_TRIP: Duration = Duration::from_millis(300);

/// A proxy that adds a round trip of 300 ms. It accepts connections until the program ends.
#[derive(Debug)]
pub struct DistantLink {
    url: String,
    /// All that clients have sent.
    sent: Arc<Mutex<Vec<u8>>>,
}

impl DistantLink {
    /// Starts a proxy to `server`.
    ///
    /// # Panics
    /// If no port is free.
    #[must_use]
    pub fn start(server: &Server) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
        let target = server.address();
        let url = server.url().replace(&target, &listener.local_addr().expect("it is bound").to_string());
        let link = Self { url, sent: Arc::default() };
        let sent = link.sent.clone();
        let serve = move |client: TcpStream| {
            let server = TcpStream::connect(&target)?;
            let sent = sent.clone();
            forward(client.try_clone()?, server.try_clone()?, move |bytes| sent.lock().extend(bytes))?;
            forward(server, client, |_| {})
        };
        // A connection that cannot be served is closed, which its client notices.
        thread::spawn(move || listener.incoming().flatten().for_each(|client| drop(serve(client))));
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

fn forward(mut from: TcpStream, mut to: TcpStream, record: impl Fn(&[u8]) + Send + 'static) -> io::Result<()> {
    to.set_nodelay(true)?;
    let (sender, chunks) = mpsc::channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            record(&buffer[..count]);
            if sender.send((Instant::now() + ROUND_TRIP / 2, buffer[..count].to_vec())).is_err() {
                return;
            }
        }
    });
    thread::spawn(move || {
        for (due, chunk) in chunks {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            to.write_all(&chunk)?;
        }
        to.shutdown(Shutdown::Both)
    });
    Ok(())
}

/// Lets a distant node reach the end of the shared log, and then read a burst of small entries and one of large ones.
/// Only reads that send the text `request` count, because the others wait for no round trip.
///
/// # Panics
/// If the node needs many reads, or if a read exceeds the limit in bytes.
pub async fn a_distant_node_reads_a_burst_in_few_reads<A: Adapter>(
    server: &Server,
    request: &str,
    connect: impl Fn(&str) -> A,
) {
    let link = DistantLink::start(server);
    let nodes = [server.url().as_str(), link.url()].map(|url| AdapterNode::start(connect(url)));
    for node in &nodes {
        node.connected(true).await;
        timeout(TIMEOUT, node.handle.ready()).await.expect("a node that gets ready");
    }
    let limits = LogLimits::new(Duration::from_secs(3_600), 64 << 20);
    let [near, distant] = nodes.each_ref().map(|node| node.adapter.log(limits).expect("it has a log"));
    let mut ids = 1..;
    let mut after = near.bounds().await.expect("an answer").last;
    // Reads of the smallest size would need 40 and 30 reads for these bursts.
    for (count, entry_bytes) in [(1, 1), (10_000, 1_000), (1, 1), (30, 400_000)] {
        let entry = Bytes::from(vec![0; entry_bytes]);
        let burst = Vec::from_iter(ids.by_ref().take(count).map(|id| NewEntry::new(id, entry.clone())));
        for call in burst.chunks(1 + 200_000 / entry_bytes) {
            assert_eq!(near.append_many(call.to_vec()).await.expect("an answer").len(), call.len());
        }
        let last = near.bounds().await.expect("an answer").last;
        let mut reads = 0;
        while after < last {
            let requests = link.count(request);
            let entries = timeout(TIMEOUT, distant.read(after)).await.expect("entries in time").expect("a connection");
            assert!(entries.iter().map(|entry| entry.offset).eq(after + 1..=after + entries.len() as u64));
            let bytes: usize = entries.iter().map(|read| read.entry.len()).sum();
            // The first read of a burst may have been asked for without knowing the size of its entries.
            assert!(reads == 0 || bytes <= MAX_BYTES + entry_bytes, "a read has {bytes} bytes");
            after += entries.len() as u64;
            reads += usize::from(link.count(request) > requests);
            assert!(reads <= 20, "{} of {count} entries are left after {reads} reads", last - after);
        }
    }
}
