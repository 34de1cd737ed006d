//! Notices that a connection is silent. Every byte from the server counts, so a long download is no silence.
//!
//! The pings of the NATS client cannot detect silence: the client counts a ping as lost if its answer waits behind
//! large messages. A request to a subject without subscribers cannot either: if a tool subscribes to all subjects, NATS
//! no longer answers "no responders".
//!
//! Input does not prove that the output arrives, and a node with leases must know that, too. So the node sends messages
//! from its connection for broadcasts to its connection for leases, which this file calls the witness.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use async_nats::{Client, Subject, Subscriber};
use futures_util::StreamExt as _;
use tokio::sync::Mutex;
use tokio::time::sleep;
use wingbeat_base::grace::timeout;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::silence::{CHECK_INTERVAL, TIMEOUT, no_answer};

/// How often the node checks whether input has arrived. After one such interval without input, it sends a ping.
const TICK: Duration = CHECK_INTERVAL.checked_div(4).unwrap();

/// The node sends a ping after this many bytes of broadcasts. NATS does not answer broadcasts, so a long upload would
/// otherwise look like silence.
const PING_AFTER_BYTES: usize = 64 << 10;

/// The bytes that NATS sends for an empty message to the witness (the connection for leases), without the subject. That
/// connection has few subscriptions, so the id of the subscription is one digit.
const WITNESS_FRAME: &str = "MSG  2 0\r\n\r\n";

/// The pings of one connection.
#[derive(Debug)]
pub(crate) struct Pings {
    /// A subscription that exists only to send pings. The NATS client has no method for that, but it sends a ping each
    /// time a subscription is drained, even one that was drained before.
    drained: Mutex<Subscriber>,
    client: Client,
    /// The subject on which the witness (the connection for leases) listens. Each ping also sends a message to this
    /// subject.
    witness: OnceLock<Subject>,
    /// The bytes of the test messages that the node's other connection has sent to this connection. They answer no ping
    /// of this connection, so they do not count as its input.
    witnessed_bytes: AtomicU64,
    unanswered_bytes: AtomicUsize,
}

impl Pings {
    pub(crate) async fn new(client: &Client) -> Result<Self, Fault> {
        let mut drained = client.subscribe(client.new_inbox()).await?;
        drained.drain().await?;
        Ok(Self {
            drained: drained.into(),
            client: client.clone(),
            witness: OnceLock::new(),
            witnessed_bytes: 0.into(),
            unanswered_bytes: 0.into(),
        })
    }

    /// Counts the bytes of a sent broadcast, and sends a ping once they add up to `PING_AFTER_BYTES`.
    pub(crate) async fn handle_published(&self, bytes: usize) {
        if self.unanswered_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes >= PING_AFTER_BYTES {
            self.ping().await;
        }
    }

    /// Waits until nothing has arrived for `limit` after a ping. Returns the text of the error for that silence.
    pub(crate) async fn silence(&self, limit: impl Fn() -> Duration) -> String {
        loop {
            let seen = self.input_bytes().await;
            sleep(TICK).await;
            if self.input_bytes().await != seen {
                continue;
            }
            let answer = async {
                self.ping().await;
                while self.input_bytes().await == seen {
                    sleep(TICK).await;
                }
            };
            let limit = limit();
            if timeout(limit, answer).await.is_err() && self.input_bytes().await == seen {
                return no_answer(limit);
            }
        }
    }

    /// Returns how many bytes this connection has received, without the test messages from the node's other connection.
    async fn input_bytes(&self) -> u64 {
        let statistics = self.client.statistics();
        let count =
            || statistics.in_bytes.load(Ordering::Relaxed).wrapping_sub(self.witnessed_bytes.load(Ordering::Relaxed));
        // A message from the node's other connection makes the count too high until the listening task has added it to
        // `witnessed_bytes`. So this function lets that task run, and takes the lower of two counts.
        let first = count();
        tokio::task::yield_now().await;
        first.min(count())
    }

    /// Waits until `witness`, another connection of this node, no longer gets the output of this one.
    pub(crate) async fn output_lost(&self, witness: &Self) -> String {
        let subject = self.witness.get_or_init(|| witness.client.new_inbox().into());
        let listen = async {
            if let Ok(mut messages) = witness.client.subscribe(subject.clone()).await {
                while let Ok(Some(_)) = timeout(CHECK_INTERVAL + TIMEOUT, messages.next()).await {
                    witness.witnessed_bytes.fetch_add((WITNESS_FRAME.len() + subject.len()) as u64, Ordering::Relaxed);
                }
            }
            no_answer(TIMEOUT)
        };
        let keep_pinging = async {
            loop {
                sleep(CHECK_INTERVAL).await;
                self.ping().await;
            }
        };
        tokio::select! {
            reason = listen => reason,
            never = keep_pinging => never,
        }
    }

    async fn ping(&self) {
        self.unanswered_bytes.store(0, Ordering::Relaxed);
        // An error can be ignored: it means that the NATS client has ended, and the client reports its end itself.
        let _ = self.drained.lock().await.drain().await;
        if let Some(subject) = self.witness.get() {
            let _ = self.client.publish(subject.clone(), Default::default()).await;
        }
    }
}
