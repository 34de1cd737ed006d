//! One member in each of many rooms. The members rejoin as the npm client `phoenix` does: at once after a reconnect,
//! and with growing delays after a refusal or `phx_error`.

use std::io::{self, Error, ErrorKind, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::channels::SOCKET_PATH;
use super::phoenix::{Answer, join_frame};
use super::target::Target;

/// The default limit of channels for one client.
const MEMBERS_PER_CLIENT: usize = 100;

const REJOIN_SECONDS: [u64; 4] = [1, 2, 5, 10];

/// How often a client that receives no message checks whether a join is due.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The longest wait for the rest of a frame, once its first byte has arrived.
const FRAME_TIMEOUT: Duration = Duration::from_secs(10);

/// The running clients, each on its own thread. Dropping this value stops them.
pub(crate) struct RejoiningClients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

struct Shared {
    joined: AtomicUsize,
    errors: AtomicUsize,
    is_over: AtomicBool,
    started_at: Instant,
    /// The time of the last join that was accepted, in microseconds after the start.
    last_join: AtomicU64,
}

struct RoomMember {
    topic: String,
    is_joined: bool,
    join_at: Option<Instant>,
    failures: usize,
}

impl RejoiningClients {
    /// Joins all `topics` at once on the server `first`. A client whose connection ends reconnects to one of `others`.
    pub(crate) fn start(topics: &[String], first: &Target, others: &[Target]) -> io::Result<Self> {
        let streams = first.open(SOCKET_PATH, topics.len().div_ceil(MEMBERS_PER_CLIENT))?;
        let (joined, errors, is_over, last_join) = Default::default();
        let shared = Arc::new(Shared { joined, errors, is_over, started_at: Instant::now(), last_join });
        let start = |(index, (stream, topics)): (usize, (TcpStream, &[String]))| {
            let (shared, topics, next) =
                (shared.clone(), topics.to_vec(), others.get(index % others.len().max(1)).copied());
            thread::spawn(move || {
                if shared.follow(stream, &topics).is_err()
                    && let Some(Ok(mut streams)) = next.map(|next| next.open(SOCKET_PATH, 1))
                {
                    let _ = shared.follow(streams.remove(0), &topics);
                }
            })
        };
        let threads = streams.into_iter().zip(topics.chunks(MEMBERS_PER_CLIENT)).enumerate().map(start).collect();
        Ok(Self { shared, threads })
    }

    pub(crate) fn joined(&self) -> usize {
        self.shared.joined.load(Ordering::Relaxed)
    }

    /// The number of `phx_error` so far.
    pub(crate) fn errors(&self) -> usize {
        self.shared.errors.load(Ordering::Relaxed)
    }

    pub(crate) fn last_join_at(&self) -> Instant {
        self.shared.started_at + Duration::from_micros(self.shared.last_join.load(Ordering::Relaxed))
    }
}

impl Drop for RejoiningClients {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

impl Shared {
    /// Keeps the members of one connection joined, until the connection ends or the measurement is over.
    fn follow(&self, mut stream: TcpStream, topics: &[String]) -> io::Result<()> {
        let member = |topic: &String| RoomMember {
            topic: topic.clone(),
            is_joined: false,
            join_at: Some(Instant::now()),
            failures: 0,
        };
        let mut members: Vec<_> = topics.iter().map(member).collect();
        let mut result = Ok(());
        while result.is_ok() && !self.is_over.load(Ordering::Relaxed) {
            result = self.step(&mut stream, &mut members);
        }
        self.joined.fetch_sub(members.iter().filter(|member| member.is_joined).count(), Ordering::Relaxed);
        result
    }

    /// Sends the joins that are due, and handles the next message, if one comes.
    fn step(&self, stream: &mut TcpStream, members: &mut [RoomMember]) -> io::Result<()> {
        let now = Instant::now();
        let due =
            members.iter_mut().filter_map(|it| it.join_at.take_if(|at| *at <= now).map(|_| join_frame(&it.topic)));
        stream.write_all(&due.collect::<Vec<_>>().concat())?;
        stream.set_read_timeout(Some(POLL_INTERVAL))?;
        if stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
            return Ok(());
        }
        stream.set_read_timeout(Some(FRAME_TIMEOUT))?;
        let message = Answer::receive(stream)?.message().ok_or_else(|| Error::other("the server has closed"))?;
        let Some(member) = members.iter_mut().find(|member| message[2] == *member.topic) else { return Ok(()) };
        let is_joined = message[3] == "phx_reply" && message[4]["status"] == "ok";
        if is_joined {
            self.joined.fetch_add(1, Ordering::Relaxed);
            self.last_join.fetch_max(self.started_at.elapsed().as_micros() as u64, Ordering::Relaxed);
            member.failures = 0;
        } else {
            self.joined.fetch_sub(usize::from(member.is_joined), Ordering::Relaxed);
            self.errors.fetch_add(usize::from(message[3] == "phx_error"), Ordering::Relaxed);
            member.join_at = Some(Instant::now() + Duration::from_secs(REJOIN_SECONDS[member.failures.min(3)]));
            member.failures += 1;
        }
        member.is_joined = is_joined;
        Ok(())
    }
}
