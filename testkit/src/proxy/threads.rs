//! The faults that forward on threads of their own. Benchmarks use them, and tokio's timers are only exact to a
//! millisecond.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Shared;

/// The size of one read of a delayed connection, and how many reads can be on their way in one direction.
const CHUNK_BYTES: usize = 64 << 10;
const MAX_CHUNKS: usize = 1_024;

/// The size of one read of a connection that can stall.
const STALLED_BYTES: usize = 256 << 10;

/// The two connections of a client, in blocking mode.
pub(super) struct Streams {
    client: TcpStream,
    server: TcpStream,
}

impl Streams {
    pub(super) fn new(client: tokio::net::TcpStream, server: tokio::net::TcpStream) -> io::Result<Self> {
        let streams = Self { client: client.into_std()?, server: server.into_std()? };
        streams.client.set_nonblocking(false)?;
        streams.server.set_nonblocking(false)?;
        Ok(streams)
    }

    pub(super) async fn delay(self, one_way: Duration, shared: Arc<Shared>) -> io::Result<()> {
        self.run(
            move |from, to| delay(from, to, one_way, Some(&shared.sent)),
            move |from, to| delay(from, to, one_way, None),
        )
        .await
    }

    pub(super) async fn stall_on_demand(self, shared: Arc<Shared>) -> io::Result<()> {
        let forward = move |from: &TcpStream, to: &TcpStream| pass_gate(from, to, &shared.gate);
        self.run(forward.clone(), forward).await
    }

    /// Forwards each direction on a thread, until both have ended or this future is dropped.
    async fn run(
        self,
        up: impl FnOnce(&TcpStream, &TcpStream) + Send + 'static,
        down: impl FnOnce(&TcpStream, &TcpStream) + Send + 'static,
    ) -> io::Result<()> {
        let client = self.client.try_clone()?;
        let server = self.server.try_clone()?;
        let threads = tokio::task::spawn_blocking(move || {
            thread::scope(|scope| {
                scope.spawn(|| up(&client, &server));
                down(&server, &client);
            });
        });
        Ok(threads.await?)
    }
}

impl Drop for Streams {
    /// Wakes the threads, which then end.
    fn drop(&mut self) {
        let _ = self.client.shutdown(Shutdown::Both);
        let _ = self.server.shutdown(Shutdown::Both);
    }
}

fn delay(mut from: &TcpStream, mut to: &TcpStream, delay: Duration, record: Option<&Mutex<Vec<u8>>>) {
    let (chunks, on_their_way) = mpsc::sync_channel(MAX_CHUNKS);
    thread::scope(|scope| {
        scope.spawn(move || {
            let mut chunk = vec![0; CHUNK_BYTES];
            while let Ok(count @ 1..) = from.read(&mut chunk) {
                if let Some(record) = record {
                    record.lock().extend(&chunk[..count]);
                }
                if chunks.send((Instant::now() + delay, chunk[..count].to_vec())).is_err() {
                    break;
                }
            }
        });
        for (due, chunk) in on_their_way {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
}

fn pass_gate(mut from: &TcpStream, mut to: &TcpStream, gate: &Mutex<()>) {
    let mut buffer = vec![0; STALLED_BYTES];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        drop(gate.lock());
        if to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Write);
}
