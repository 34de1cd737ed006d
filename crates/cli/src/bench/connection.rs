//! One connection of a benchmark: sends messages and measures the time until each answer. The time counts from when a
//! message was due, so it includes the delay if this program sends the message late.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::interval;
use wingbeat::client::{CloseCode, WebSocket};
use wingbeat_base::grace::{Grace, timeout};

use super::measurements::Measurements;
use super::protocol::{BenchProtocol, ReceivedKind};
use crate::exit::Failure;

/// Timeout for the reply to a join, and for the last answers.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Interval of Phoenix heartbeats. A server may close a socket after 60 s without one.
const HEARTBEAT: Duration = Duration::from_secs(30);

/// What triggers the next message.
pub(super) enum Trigger {
    /// The schedule of `--rate`: each value is the time when a message is due.
    Due(UnboundedReceiver<Instant>),
    /// Each answer triggers the next message. No more messages are sent after the time `until`.
    Answered { until: Instant },
}

pub(super) struct BenchConnection {
    socket: WebSocket,
    protocol: BenchProtocol,
    /// For each message from the oldest unanswered one to the latest: the time at which it should have been sent.
    /// `None` if the message is already answered, or could not be sent.
    waiting: VecDeque<Option<Instant>>,
    /// The sequence number of the last message that was sent, counted from 1.
    latest: u64,
    /// Time of the last sent message or received answer.
    active: Instant,
}

impl BenchConnection {
    /// Prepares the connection. For a channel, joins it.
    pub(super) async fn open(mut socket: WebSocket, mut protocol: BenchProtocol) -> Result<Self, Failure> {
        if let Some(join) = protocol.join() {
            socket.feed(join).map_err(|error| Failure::input(format!("cannot join: {error}")))?;
            let incoming = timeout(TIMEOUT, answer(&mut socket, &mut protocol)).await;
            match incoming.map_err(|_| Failure::refused("the server did not answer the join"))? {
                Some(ReceivedKind::Answer(_)) => {}
                Some(_) => return Err(Failure::refused("the server refused the join")),
                None => {
                    let closed = socket.closed().await;
                    return Err(Failure::refused(format!("the server did not answer the join: {closed}")));
                }
            }
        }
        Ok(Self { socket, protocol, waiting: VecDeque::new(), latest: 0, active: Instant::now() })
    }

    /// Sends messages when `trigger` fires, then waits for the remaining answers.
    pub(super) async fn run(mut self, mut trigger: Trigger, measurements: Arc<Mutex<Measurements>>) {
        let mut heartbeat = interval(HEARTBEAT);
        if let Trigger::Answered { .. } = trigger {
            self.send(Instant::now(), &measurements);
        }
        let mut is_sending = true;
        let mut silence = Grace::default();
        while is_sending || !self.waiting.is_empty() {
            let give_up = (self.active + TIMEOUT).into();
            tokio::select! {
                is_open = self.socket.ready() => {
                    if !is_open {
                        let end = self.socket.outcome().map(ToString::to_string).unwrap_or_default();
                        measurements.lock().note_end(end);
                        break;
                    }
                    self.take_answers(&mut measurements.lock());
                    if let Trigger::Answered { until } = trigger && self.waiting.is_empty() {
                        let now = Instant::now();
                        is_sending = now < until;
                        if is_sending {
                            self.send(now, &measurements);
                        }
                    }
                }
                due = next_due(&mut trigger), if is_sending => match due {
                    Some(due) => self.send(due, &measurements),
                    None => is_sending = false,
                },
                _ = heartbeat.tick() => if let Some(message) = self.protocol.heartbeat() {
                    // Ignore the error: if the connection is closed, the branch with `socket.ready()` above records
                    // that.
                    let _ = self.socket.feed(message);
                },
                () = silence.until(Some(give_up)), if !is_sending || matches!(trigger, Trigger::Answered { .. }) => break,
            }
        }
        measurements.lock().missing += self.waiting.iter().flatten().count() as u64;
        self.socket.close(CloseCode::NORMAL, "");
        self.socket.closed().await;
    }

    fn send(&mut self, due: Instant, measurements: &Mutex<Measurements>) {
        self.latest += 1;
        self.active = Instant::now();
        let is_sent = self.socket.feed(self.protocol.write(self.latest)).is_ok();
        self.waiting.push_back(is_sent.then_some(due));
        measurements.lock().note_sent(due.elapsed(), is_sent);
    }

    fn take_answers(&mut self, measurements: &mut Measurements) {
        while let Some(received) = self.socket.take_received() {
            let (number, is_good) = match self.protocol.recognize(&received, self.latest) {
                ReceivedKind::Answer(number) => (number, true),
                ReceivedKind::Refusal(number) => (number, false),
                ReceivedKind::Heartbeat => continue,
                ReceivedKind::Other => {
                    measurements.others += 1;
                    continue;
                }
            };
            // Look up the answered message in `waiting`. If it is no longer there, this is a second answer to it, which
            // counts like any other unexpected message (`others`).
            let oldest = self.latest + 1 - self.waiting.len() as u64;
            let index = number.checked_sub(oldest).and_then(|index| usize::try_from(index).ok());
            match index.and_then(|index| self.waiting.get_mut(index)?.take()) {
                Some(due) => {
                    self.active = Instant::now();
                    measurements.note_answered(self.active - due, is_good);
                }
                None => measurements.others += 1,
            }
            while let Some(None) = self.waiting.front() {
                self.waiting.pop_front();
            }
        }
    }
}

/// Waits for the reply to the join. `None` if the connection ends first.
async fn answer(socket: &mut WebSocket, protocol: &mut BenchProtocol) -> Option<ReceivedKind> {
    loop {
        while let Some(received) = socket.take_received() {
            match protocol.recognize(&received, 0) {
                ReceivedKind::Heartbeat | ReceivedKind::Other => {}
                incoming => return Some(incoming),
            }
        }
        if !socket.ready().await {
            return None;
        }
    }
}

async fn next_due(trigger: &mut Trigger) -> Option<Instant> {
    match trigger {
        Trigger::Due(dues) => dues.recv().await,
        Trigger::Answered { .. } => std::future::pending().await,
    }
}
