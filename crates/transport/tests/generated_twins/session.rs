//! One client's connection, as both the callback and the client record it.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::ws::Message;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use wingbeat_testkit::link::Link;

use crate::plan::{Answer, Plan, SMALL};

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) plan: Plan,
    pub(crate) start: Instant,
    pub(crate) link: Arc<Link>,
    pub(crate) record: Arc<Mutex<Record>>,
}

/// What has happened on one connection, and when.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record {
    /// When the client had written each message.
    pub(crate) written: Vec<Duration>,
    /// When the callback has stored each message.
    pub(crate) stored: Vec<Duration>,
    /// What the client has received.
    pub(crate) delivered: Vec<(Output, Duration)>,
    /// When the client has sent its own Close, or has cut the connection.
    pub(crate) left_at: Option<Duration>,
    /// When the client has seen the end of the connection, and with which code.
    pub(crate) end: Option<(Duration, u16)>,
    /// The number of values of the callback and its tasks whose destructors have not run.
    pub(crate) undropped: usize,
    /// The limit in Wingbeat's `Closed`, if there is an observer.
    pub(crate) limit: Option<&'static str>,
}

/// A message of the callback.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Output {
    Greeting,
    Answer(u32),
    Event(u32),
}

/// A value whose destructor must run.
pub(crate) struct Document(Session);

impl Session {
    pub(crate) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// Waits, and tells the link that bytes may then move.
    pub(crate) async fn wait_until(&self, at: Duration) {
        if at > self.now() {
            sleep_until(self.start + at).await;
        }
        self.link.activity.notify_one();
    }

    pub(crate) async fn wait(&self, time: Duration) {
        self.wait_until(self.now() + time).await;
    }

    pub(crate) fn open_document(&self) -> Document {
        self.record.lock().undropped += 1;
        Document(self.clone())
    }

    /// Stores a message of the client, and returns its answer.
    pub(crate) async fn store(&self, message: Message) -> Option<Message> {
        let Message::Binary(bytes) = message else { return None };
        let number = u32::from(bytes[0]);
        self.wait(self.plan.callback.work_for(number)).await;
        let mut record = self.record.lock();
        assert_eq!(number as usize, record.stored.len(), "a hole or a wrong order");
        record.stored.push(self.now());
        match self.plan.callback.answer {
            Answer::Nothing => None,
            Answer::Short => Some(Output::Answer(number).encode(SMALL)),
            Answer::Echo => Some(Output::Answer(number).encode(bytes.len())),
        }
    }

    /// When the event with this number is due.
    pub(crate) fn event_time(plan: &Plan, number: u32) -> Duration {
        plan.callback.start + plan.callback.event_interval * (number + 1)
    }

    /// Waits for the next event. After the last one, it waits for ever. Cancel-safe.
    pub(crate) async fn event(&self, count: &mut u32) -> Message {
        if *count == self.plan.callback.events {
            return std::future::pending().await;
        }
        self.wait_until(Self::event_time(&self.plan, *count)).await;
        *count += 1;
        Output::Event(*count - 1).encode(self.plan.callback.event_bytes)
    }

    /// Whether the callback leaves after a send with this result.
    pub(crate) fn leaves(&self, sent: Result<(), axum::Error>) -> bool {
        sent.is_err() && self.plan.callback.leaves_at_failed_send
    }
}

impl Output {
    pub(crate) fn encode(self, bytes: usize) -> Message {
        let mut payload = vec![0; bytes];
        payload[..2].copy_from_slice(&match self {
            Self::Greeting => [0, 0],
            Self::Answer(number) => [1, number as u8],
            Self::Event(number) => [2, number as u8],
        });
        payload.into()
    }

    pub(crate) fn decode(payload: &[u8]) -> Self {
        match payload[0] {
            0 => Self::Greeting,
            1 => Self::Answer(payload[1].into()),
            _ => Self::Event(payload[1].into()),
        }
    }
}

impl Drop for Document {
    fn drop(&mut self) {
        self.0.record.lock().undropped -= 1;
    }
}
