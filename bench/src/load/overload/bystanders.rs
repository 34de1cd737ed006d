//! Bystanders: normal clients that push ten times a second and wait for each reply. Every twentieth push is large
//! enough to count in the server's memory input budget.

use std::io::{self, Error, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde_json::{Value, json};

use crate::load::frame::{read_server_frame, server_header_len};
use crate::load::phoenix::{join_frame, own_topic, push_frame};
use crate::load::report::histogram;

pub(super) const COUNT: usize = 100;
const INTERVAL: Duration = Duration::from_millis(100);
/// A reply that takes longer counts as missed.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Seen {
    /// The time from when each push was due until its reply, in nanoseconds.
    pub(super) latency: Histogram<u64>,
    pub(super) failed: usize,
}

/// Runs a bystander on each stream until `is_over`.
pub(super) fn run(streams: Vec<TcpStream>, is_over: &AtomicBool) -> Seen {
    let mut seen = Seen { latency: histogram(), failed: 0 };
    std::thread::scope(|scope| {
        let start = |(index, stream)| scope.spawn(move || push_until(stream, index, is_over));
        for bystander in streams.into_iter().enumerate().map(start).collect::<Vec<_>>() {
            match bystander.join().expect("a bystander does not panic") {
                Ok(times) => times.iter().for_each(|time| seen.latency.saturating_record(time.as_nanos() as u64)),
                Err(error) => {
                    eprintln!("a bystander has failed: {error}");
                    seen.failed += 1;
                }
            }
        }
    });
    seen
}

/// Lets all streams join the same topic. Returns the last response.
pub(super) fn join_all(streams: &mut [TcpStream]) -> io::Result<Value> {
    streams.iter_mut().try_for_each(|stream| stream.write_all(&join_frame(&own_topic(0))))?;
    streams.iter_mut().try_fold(Value::Null, |_, stream| receive_ok(stream))
}

/// Receives a reply with the status `ok`, and returns its response.
fn receive_ok(stream: &mut TcpStream) -> io::Result<Value> {
    let frame = read_server_frame(stream)?;
    let mut reply: Value = serde_json::from_slice(&frame[server_header_len(frame[1])..])?;
    if reply[4]["status"] == "ok" { Ok(reply[4]["response"].take()) } else { Err(Error::other(reply.to_string())) }
}

fn push_until(mut stream: TcpStream, index: usize, is_over: &AtomicBool) -> io::Result<Vec<Duration>> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let pushes =
        [100, 50_000].map(|bytes| (bytes, push_frame(&own_topic(0), "store", &json!({ "data": "x".repeat(bytes) }))));
    let (mut due, mut times) = (Instant::now() + INTERVAL.mul_f64(index as f64 / COUNT as f64), Vec::new());
    while !is_over.load(Ordering::Relaxed) {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        let (bytes, push) = &pushes[usize::from((times.len() + index).is_multiple_of(20))];
        stream.write_all(push)?;
        let response = receive_ok(&mut stream)?;
        if response["bytes"] != *bytes {
            return Err(Error::other(format!("expected the reply to {bytes} bytes, found {response}")));
        }
        times.push(due.elapsed());
        due += INTERVAL;
    }
    Ok(times)
}
