//! What the programs share: the commands that they obey, and a log of what they see.

use std::sync::Arc;

use axum::Error;
use axum::extract::ws::{CloseFrame, Message};
use parking_lot::Mutex;
use tokio::sync::broadcast;

/// So many messages of 60 KB exceed the kernel's buffers.
pub(super) const FLOOD: usize = 250;

#[derive(Clone)]
pub(super) struct App {
    pub(super) events: broadcast::Sender<String>,
    pub(super) lines: Arc<Mutex<Vec<String>>>,
    /// How the callback has ended.
    pub(super) end: Arc<Mutex<Option<&'static str>>>,
}

impl App {
    pub(super) fn new() -> Self {
        Self { events: broadcast::Sender::new(16), lines: Arc::default(), end: Arc::default() }
    }

    pub(super) fn log(&self, line: impl Into<String>) {
        self.lines.lock().push(line.into());
    }

    pub(super) fn note(&self, item: Result<Message, Error>) -> Result<Message, Error> {
        self.log(item.as_ref().map_or("an error".to_owned(), |message| format!("{message:?}")));
        item
    }

    pub(super) fn answer(&self, command: &str) -> Result<Answers, Error> {
        let messages = match command {
            "return" => return Err(Error::new("an early return")),
            "panic" => panic!("on purpose"),
            "close" => vec!["last".into(), Message::Close(Some(CloseFrame { code: 4000, reason: "over".into() }))],
            "flood" => (0..FLOOD).map(|number| vec![number as u8; 60_000].into()).collect(),
            text => vec![text.into()],
        };
        Ok(Answers { messages: messages.into_iter(), app: self.clone() })
    }

    /// Runs the callback, and records how it ends.
    pub(super) async fn watch(&self, callback: impl Future<Output = Result<(), Error>>) {
        let mut end = End { app: self, how: "cancelled" };
        end.set(if callback.await.is_ok() { "succeeded" } else { "failed" });
    }
}

/// Logs when a program takes the last message of a flood.
pub(super) struct Answers {
    messages: std::vec::IntoIter<Message>,
    app: App,
}

impl Iterator for Answers {
    type Item = Message;

    fn next(&mut self) -> Option<Message> {
        if let [Message::Binary(_)] = self.messages.as_slice() {
            self.app.log("the flood ends");
        }
        self.messages.next()
    }
}

struct End<'a> {
    app: &'a App,
    how: &'static str,
}

impl End<'_> {
    fn set(&mut self, how: &'static str) {
        self.how = how;
    }
}

impl Drop for End<'_> {
    fn drop(&mut self) {
        *self.app.end.lock() = Some(if std::thread::panicking() { "panicked" } else { self.how });
    }
}
