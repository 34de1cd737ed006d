//! The plan that a client carries out, and its messages. Raw handlers, channels and rooms all take the same messages.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

/// What a client does in one test. It sends one series of texts, reads another series, and then asks the server which
/// texts have arrived.
#[derive(Deserialize)]
pub(crate) struct Plan {
    /// Clients of channels join this topic.
    pub(crate) topic: String,
    /// The texts to send. With `None`, the client sends as many texts as it can buffer while it is offline.
    pub(crate) send: Option<Series>,
    pub(crate) read: Series,
}

/// A series of texts of equal length, numbered from 0.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Series {
    pub(crate) count: usize,
    /// The length of each text.
    pub(crate) bytes: usize,
    pub(crate) pause_ms: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Text {
    n: usize,
    text: String,
}

/// The number and the length of a text.
pub(crate) type Receipt = (usize, usize);

/// A message to the server.
#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum Order {
    Take(Text),
    Give(Series),
    Report {},
    /// A room sends this text to its members.
    Broadcast(Text),
}

/// The answer to [`Order::Report`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) taken: Vec<Receipt>,
    /// Where the texts were handled: the HTTP version for a raw handler, or the node on which a channel or a room runs.
    pub(crate) place: String,
}

#[derive(Serialize)]
pub(crate) struct PlanResult {
    pub(crate) sent: Series,
    pub(crate) received: Vec<Receipt>,
    pub(crate) report: Report,
}

impl Series {
    /// A series that fills a client's buffer, which holds `count` messages and about `bytes` bytes in all.
    pub(crate) const fn filling(count: usize, bytes: usize) -> Self {
        const ENVELOPE_BYTES: usize = 200;
        Self { count, bytes: bytes / count - ENVELOPE_BYTES, pause_ms: 0 }
    }

    /// Waits for `pause_ms`, and returns the text with the number `n`.
    pub(crate) async fn text(self, n: usize) -> Text {
        if self.pause_ms > 0 {
            sleep(Duration::from_millis(self.pause_ms)).await;
        }
        Text { n, text: "x".repeat(self.bytes) }
    }
}

impl Text {
    pub(crate) const fn receipt(&self) -> Receipt {
        (self.n, self.text.len())
    }
}

pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("these types have only strings as keys")
}
