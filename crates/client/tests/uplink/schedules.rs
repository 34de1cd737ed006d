//! Random schedules of rejected logins, close codes, resets, stalls and shutdowns.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, DuplexStream, ReadBuf, duplex};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::Level;
use wingbeat_base::SeededRandom;
use wingbeat_client::callback::{Handle, Options, spawn};
use wingbeat_client::{ClientSendError, CloseCode, DialOptions, Received};

use super::{GAVE_UP, OUTAGE, PANICKED, SECOND, SECRET, Uplink, target};
use crate::connection::dials::in_time;
use crate::support::{Log, Peer};

const SEEDS: u64 = 300;
const MAX_INFOS: usize = 50;
const CLOSE_CODES: [u16; 14] = [1000, 1001, 1002, 1003, 1007, 1008, 1009, 1010, 1011, 1012, 1013, 1014, 3000, 4000];

/// The client's end of a connection. After a reset it fails, but the server can still read what was written before.
struct Resettable {
    stream: DuplexStream,
    is_reset: Arc<AtomicBool>,
}

impl Resettable {
    fn stream(&mut self) -> io::Result<Pin<&mut DuplexStream>> {
        if self.is_reset.load(Ordering::Relaxed) {
            return Err(ErrorKind::ConnectionReset.into());
        }
        Ok(Pin::new(&mut self.stream))
    }
}

impl AsyncRead for Resettable {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for Resettable {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(cx)
    }
}

/// The server's record of a schedule.
#[derive(Default)]
struct Record {
    connections: JoinSet<()>,
    /// The messages that were written to a connection that was logged in.
    written: Vec<String>,
}

/// One connection of the server.
struct Session {
    peer: Peer<DuplexStream>,
    is_reset: Arc<AtomicBool>,
    random: SeededRandom,
    record: Arc<Mutex<Record>>,
    is_logged_in: bool,
}

impl Session {
    async fn run(mut self) {
        if self.random.chance(90) {
            self.read_for_a_while().await;
            self.is_logged_in = self.random.chance(70);
            // The remaining logins get no answer.
            if self.is_logged_in || self.random.chance(50) {
                let _ = self.peer.try_send_text(if self.is_logged_in { "welcome" } else { "denied" }).await;
            }
            self.read_for_a_while().await;
            // Stall, so that output waits in the client.
            sleep(self.random.upto(12 * SECOND)).await;
        }
        let ending = self.random.index(CLOSE_CODES.len() + 10);
        if let Some(code) = CLOSE_CODES.get(ending) {
            let _ = self.peer.stream.write_all(&[[0x88, 2], code.to_be_bytes()].concat()).await;
        } else {
            self.is_reset.store(self.random.chance(50), Ordering::Relaxed);
        }
        self.peer.stream.shutdown().await.unwrap();
        self.read().await;
    }

    async fn read_for_a_while(&mut self) {
        let _ = timeout(self.random.upto(2 * SECOND), self.read()).await;
    }

    async fn read(&mut self) {
        while let Some(received) = self.peer.recv().await {
            if let Received::Text(text) = received
                && text != "login"
            {
                assert!(self.is_logged_in, "a message arrived before the login");
                self.record.lock().written.push(text.into_owned());
            }
        }
    }
}

fn server(seed: u64, record: Arc<Mutex<Record>>) -> DialOptions {
    let seeds = Mutex::new(SeededRandom::new(seed));
    DialOptions::default().with_connector(move || {
        let mut random = SeededRandom::new(seeds.lock().next_u64());
        if random.chance(15) {
            return std::future::ready(Err(ErrorKind::ConnectionRefused.into()));
        }
        let (ours, mut theirs) = duplex(1 << random.within(10..17));
        let is_reset = Arc::new(AtomicBool::new(false));
        let stream = Resettable { stream: ours, is_reset: is_reset.clone() };
        let shared = record.clone();
        record.lock().connections.spawn(async move {
            if random.chance(10) {
                let _ = theirs.write_all(b"HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n").await;
                return sleep(SECOND).await;
            }
            if let Some(peer) = Peer::try_accept(theirs).await {
                Session { peer, is_reset, random, record: shared, is_logged_in: false }.run().await;
            }
        });
        std::future::ready(Ok(stream))
    })
}

#[derive(Clone, Copy, Debug)]
enum Ending {
    Close,
    Stop,
    DroppedGuard,
    GiveUp,
    GiveUpWithoutHandles,
    Panic,
}

const ENDINGS: [Ending; 6] =
    [Ending::Close, Ending::Stop, Ending::DroppedGuard, Ending::GiveUp, Ending::GiveUpWithoutHandles, Ending::Panic];

/// Passes bursts of numbered infos to the client, and appends those that it accepts.
async fn produce(handle: &Handle<String>, random: &mut SeededRandom, accepted: &mut Vec<String>) {
    for _ in 0..random.within(1..15) {
        sleep(random.upto(4 * SECOND)).await;
        for _ in 0..random.within(1..30) {
            let text = format!("{:05}{}", accepted.len(), " ".repeat(1 << random.within(0..14)));
            match handle.info(text.clone()) {
                Ok(()) => accepted.push(text),
                Err(ClientSendError::Full | ClientSendError::Ended(_)) => {}
                Err(error) => panic!("{error}"),
            }
        }
    }
}

/// Runs one schedule, and returns the number of messages that were written.
async fn check(seed: u64) -> usize {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let record = Arc::new(Mutex::new(Record::default()));
    let uplink = Uplink::default();
    let options = Options::default().with_max_waiting_infos(MAX_INFOS);
    let handle = spawn(uplink.clone(), target(server(!seed, record.clone())), options);
    let mut random = SeededRandom::new(seed);
    let mut accepted = Vec::new();
    produce(&handle, &mut random, &mut accepted).await;

    let ending = ENDINGS[random.index(ENDINGS.len())];
    match ending {
        Ending::Close => handle.close(CloseCode::NORMAL, ""),
        Ending::Stop => handle.stop(),
        Ending::DroppedGuard => drop(handle.linked()),
        Ending::GiveUp | Ending::GiveUpWithoutHandles => uplink.0.lock().gives_up = true,
        Ending::Panic => uplink.0.lock().panics = true,
    }
    if let Ending::GiveUp | Ending::Panic = ending {
        produce(&handle, &mut random, &mut accepted).await;
        let end = in_time(handle.ended()).await;
        assert_eq!(handle.info(String::new()), Err(ClientSendError::Ended(Box::new(end))), "seed {seed}");
    }
    drop(handle);
    // The clock is paused, so this outlasts every timeout and costs nothing.
    sleep(3600 * SECOND).await;
    assert_eq!(Arc::strong_count(&uplink.0), 1, "seed {seed}: the client still runs");
    let connections = std::mem::take(&mut record.lock().connections);
    in_time(connections.join_all()).await;

    let state = uplink.0.lock();
    let written = &record.lock().written;
    assert!(written.is_sorted(), "seed {seed}");
    assert!(state.given_back.is_sorted(), "seed {seed}");
    let mut settled = [&written[..], &state.given_back].concat();
    settled.sort();
    assert!(settled == accepted, "seed {seed}, {ending:?}: {} of {} are settled", settled.len(), accepted.len());

    let log = log.text();
    let expected = match ending {
        Ending::Close | Ending::Stop | Ending::DroppedGuard => [0, 0],
        Ending::GiveUp | Ending::GiveUpWithoutHandles => [1, 0],
        Ending::Panic => [0, 1],
    };
    assert_eq!([GAVE_UP, PANICKED].map(|line| log.matches(line).count()), expected, "seed {seed}, {ending:?}: {log}");
    if let Some(cause) = state.failures.first() {
        assert!(log.lines().any(|line| line.contains(OUTAGE) && line.contains(cause)), "seed {seed}, {cause}: {log}");
    }
    assert!(!log.contains(SECRET), "seed {seed}: {log}");
    written.len()
}

#[tokio::test(start_paused = true)]
async fn each_accepted_message_is_either_written_after_a_login_or_given_back() {
    let mut written = 0;
    for seed in 0..SEEDS {
        written += check(seed).await;
    }
    assert!(written > 10 * SEEDS as usize, "only {written} messages were written");
}
