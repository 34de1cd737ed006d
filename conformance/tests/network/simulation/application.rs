//! What the application of one side does, and what it has seen. All times count from the start of the scenario.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use wingbeat_client::{CloseCode, Message, OwnedMessage};
use wingbeat_testkit::link::Link;

use super::styles::Style;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Script {
    pub(super) style: Style,
    /// How many messages it sends of its own accord. It stops at the first failure.
    pub(super) count: u32,
    /// The size of its messages, at least 4.
    pub(super) bytes: usize,
    /// The time from one of these messages to the next, unless the peer is slower.
    pub(super) interval: Duration,
    /// It closes after these messages, but not before this time.
    pub(super) close: Option<(Duration, CloseCode)>,
    /// Whether it closes by dropping its socket. Only loops that are not split can.
    pub(super) drops: bool,
    /// Whether it answers each message. Only callbacks and plain loops can.
    pub(super) answers: bool,
    /// How long it works on each received message. The callback client takes no time.
    pub(super) work: Duration,
    /// How much longer it works on the first one.
    pub(super) first_work: Duration,
}

#[derive(Clone, Copy)]
pub(super) enum Action {
    Send,
    Close(CloseCode),
}

/// What an application has seen. `E` describes the end of its connection.
#[derive(Clone)]
pub(super) struct Record<E> {
    /// When each successful send returned.
    pub(super) sent: Vec<Duration>,
    pub(super) received: Vec<Duration>,
    /// The first message that came in the place of another.
    pub(super) misplaced: Option<u32>,
    pub(super) closed_at: Option<Duration>,
    pub(super) end: Option<(Duration, E)>,
}

#[derive(Clone)]
pub(super) struct Application<E> {
    pub(super) script: Script,
    pub(super) start: Instant,
    pub(super) link: Arc<Link>,
    pub(super) record: watch::Sender<Record<E>>,
}

impl Script {
    pub(super) fn send(&mut self, count: u32, bytes: usize) -> &mut Self {
        self.count = count;
        self.bytes = bytes;
        self
    }

    pub(super) fn every(&mut self, interval: Duration) -> &mut Self {
        self.interval = interval;
        self
    }

    pub(super) fn answer(&mut self, bytes: usize) {
        self.answers = true;
        self.bytes = bytes;
    }

    pub(super) fn close_at(&mut self, time: Duration, code: CloseCode) {
        self.close = Some((time, code));
    }

    pub(super) fn then_close(&mut self) {
        self.close_at(Duration::ZERO, CloseCode::NORMAL);
    }
}

impl<E> Application<E> {
    /// The action with this index, and when it is due.
    pub(super) fn action(&self, index: u32) -> Option<(Instant, Action)> {
        if index < self.script.count {
            return Some((self.start + self.script.interval * index, Action::Send));
        }
        let (time, code) = self.script.close.filter(|_| index == self.script.count)?;
        Some((self.start + time, Action::Close(code)))
    }

    /// Waits until the action with the index `next` is due, and counts it. Cancel-safe.
    pub(super) async fn take_action(&self, next: &mut u32) -> Option<Action> {
        let (due, action) = self.action(*next)?;
        self.wait_until(due).await;
        *next += 1;
        Some(action)
    }

    pub(super) async fn wait_until(&self, time: Instant) {
        if time > Instant::now() {
            sleep_until(time).await;
        }
        self.link.activity.notify_one();
    }

    /// The next message to send, which begins with its number.
    pub(super) fn message(&self) -> OwnedMessage {
        let mut bytes = vec![0; self.script.bytes];
        bytes[..4].copy_from_slice(&(self.record.borrow().sent.len() as u32).to_be_bytes());
        OwnedMessage::Binary(bytes)
    }

    /// Returns whether the send has succeeded.
    pub(super) fn note_send(&self, result: Result<(), impl Sized>) -> bool {
        result.map(|()| self.note(|record, now| record.sent.push(now))).is_ok()
    }

    /// Returns when the work on the message is done.
    pub(super) fn note_message(&self, message: Message<'_>) -> Instant {
        let number = u32::from_be_bytes(*message.as_bytes().first_chunk().expect("a number"));
        self.note(|record, now| {
            if number as usize != record.received.len() {
                record.misplaced.get_or_insert(number);
            }
            record.received.push(now);
        });
        Instant::now() + self.script.work + if number == 0 { self.script.first_work } else { Duration::ZERO }
    }

    pub(super) fn note_close(&self) {
        self.note(|record, now| record.closed_at = Some(now));
    }

    pub(super) fn note_end(&self, end: E) {
        self.note(|record, now| record.end = Some((now, end)));
    }

    pub(super) async fn ended(&self) {
        let _ = self.record.subscribe().wait_for(|record| record.end.is_some()).await;
    }

    fn note(&self, change: impl FnOnce(&mut Record<E>, Duration)) {
        self.record.send_modify(|record| change(record, self.start.elapsed()));
        self.link.activity.notify_one();
    }
}

impl<E> Record<E> {
    pub(super) fn new() -> Self {
        Self { sent: Vec::new(), received: Vec::new(), misplaced: None, closed_at: None, end: None }
    }

    #[track_caller]
    pub(super) fn end(&self) -> &E {
        &self.end.as_ref().expect("the connection ends").1
    }

    #[track_caller]
    pub(super) fn ended_at(&self) -> Duration {
        self.end.as_ref().expect("the connection ends").0
    }

    #[track_caller]
    pub(super) fn closed_at(&self) -> Duration {
        self.closed_at.expect("the application gets as far as its close")
    }

    pub(super) fn received_after(&self, time: Duration) -> usize {
        self.received.iter().filter(|&&at| at > time).count()
    }

    /// The most messages that were ever on their way to `peer`.
    pub(super) fn lead_over<P>(&self, peer: &Record<P>) -> usize {
        let arrived = |time| peer.received.partition_point(|at| at <= time);
        self.sent.iter().zip(1_usize..).map(|(time, sent)| sent.saturating_sub(arrived(time))).max().unwrap_or(0)
    }
}

impl<E: fmt::Debug> fmt::Debug for Record<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (verb, times) in [("sent", &self.sent), ("received", &self.received)] {
            write!(f, "{verb} {} until {:?}, ", times.len(), times.last().unwrap_or(&Duration::ZERO))?;
        }
        write!(f, "closed at {:?}, ended at {:?}", self.closed_at, self.end)
    }
}
