//! One client's connection, as both the callback and the client record it.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message};
use futures_util::{Sink, SinkExt};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use wingbeat_testkit::link::Link;

use crate::plan::{Answer, Elsewhere, Plan, SMALL};
use crate::threads::run_at;

/// The code with which a callback closes after its goodbye.
pub(crate) const GOODBYE_CODE: u16 = 4000;

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) plan: Plan,
    pub(crate) index: usize,
    pub(crate) start: Instant,
    /// The program's cancellation token. Each running callback has a receiver.
    pub(crate) token: watch::Sender<bool>,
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
    /// When the callback had sent its goodbye and its Close.
    pub(crate) closed_at: Option<Duration>,
    /// When a send has first suspended a task that held a shared lock.
    pub(crate) suspended_at: Option<Duration>,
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
    Goodbye,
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

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let is_elsewhere = matches!(self.plan.callback.elsewhere, Elsewhere::SpawnedTasks | Elsewhere::Everything);
        tokio::spawn(run_at(is_elsewhere, task))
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

    /// Waits until the callback's time is over, or the program has cancelled its token. Cancel-safe.
    pub(crate) async fn goodbye(&self) -> Message {
        let goodbye_at = self.plan.callback.goodbye_at;
        let mut token = self.token.subscribe();
        tokio::select! {
            biased;
            () = self.wait_until(goodbye_at.unwrap_or_default()), if goodbye_at.is_some() => {}
            _ = token.wait_for(|is_cancelled| *is_cancelled) => self.link.activity.notify_one(),
        }
        Output::Goodbye.encode(SMALL)
    }

    /// Waits for the goodbye or the next event. Cancel-safe.
    pub(crate) async fn event_or_goodbye(&self, count: &mut u32) -> Message {
        tokio::select! {
            biased;
            goodbye = self.goodbye() => goodbye,
            event = self.event(count) => event,
        }
    }

    /// Sends `message`, and a Close if it is the goodbye. Returns whether the callback goes on.
    pub(crate) async fn send(&self, sink: &mut (impl Sink<Message> + Unpin), message: Message) -> bool {
        let is_goodbye = matches!(&message, Message::Binary(bytes) if Output::decode(bytes) == Output::Goodbye);
        let has_failed = sink.send(message).await.is_err();
        if is_goodbye {
            let _ = sink.send(Message::Close(Some(CloseFrame { code: GOODBYE_CODE, reason: "".into() }))).await;
            self.record.lock().closed_at = Some(self.now());
            return false;
        }
        !(has_failed && self.plan.callback.leaves_at_failed_send)
    }
}

impl Output {
    pub(crate) fn encode(self, bytes: usize) -> Message {
        let mut payload = vec![0; bytes];
        let (kind, number) = match self {
            Self::Greeting => (0, 0),
            Self::Answer(number) => (1, number),
            Self::Event(number) => (2, number),
            Self::Goodbye => (3, 0),
        };
        payload[0] = kind;
        payload[1..5].copy_from_slice(&number.to_le_bytes());
        payload.into()
    }

    pub(crate) fn decode(payload: &[u8]) -> Self {
        let number = u32::from_le_bytes(payload[1..5].try_into().expect("four bytes"));
        match payload[0] {
            0 => Self::Greeting,
            1 => Self::Answer(number),
            2 => Self::Event(number),
            _ => Self::Goodbye,
        }
    }
}

impl Drop for Document {
    fn drop(&mut self) {
        self.0.record.lock().undropped -= 1;
    }
}
