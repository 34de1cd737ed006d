//! Notices that a connection is silent. Every byte from the server counts, so a long download is no silence.
//!
//! The pings of the NATS client cannot do this: it counts those whose answers wait behind large messages as lost. A
//! request cannot either, because a tool that subscribes to all subjects takes away the answer "no responders".
//!
//! Input does not prove that the output arrives. A node with leases must know that, too, so their connection is a witness.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use async_nats::{Client, Subject, Subscriber};
use futures_util::StreamExt as _;
use tokio::sync::Mutex;
use tokio::time::sleep;
use wingbeat_base::grace::timeout;
use wingbeat_engine::Fault;
use wingbeat_engine::silence::{CHECK_INTERVAL, TIMEOUT, no_answer};

/// The time between two looks at the input. A ping follows one such time without input.
const TICK: Duration = CHECK_INTERVAL.checked_div(4).unwrap();

/// NATS does not answer a broadcast. So a ping follows after this many bytes, and a long upload is no silence either.
const PING_AFTER_BYTES: usize = 64 << 10;

/// The frame of a message to the witness, without the subject. The witness has few subscriptions, so the id is one digit.
const WITNESS_FRAME: &str = "MSG  2 0\r\n\r\n";

/// The pings of one connection.
#[derive(Debug)]
pub(crate) struct Pings {
    /// The client has no method that sends a ping, but it sends one whenever a subscription is drained, even again.
    drained: Mutex<Subscriber>,
    client: Client,
    /// Where the witness listens. Each ping also sends a message there.
    witness: OnceLock<Subject>,
    /// The input that this connection has got as a witness. It answers no ping of this connection, so it does not count.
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

    /// Call this after each broadcast.
    pub(crate) async fn handle_published(&self, bytes: usize) {
        if self.unanswered_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes >= PING_AFTER_BYTES {
            self.ping().await;
        }
    }

    /// Waits until nothing has arrived for `limit` after a ping, and returns that as the reason.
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

    /// Counts the input, without what this connection has got as a witness.
    async fn input_bytes(&self) -> u64 {
        let statistics = self.client.statistics();
        let count =
            || statistics.in_bytes.load(Ordering::Relaxed).wrapping_sub(self.witnessed_bytes.load(Ordering::Relaxed));
        // A message to the witness makes the count too high until the task that listens has had its turn.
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
        // After an error, the client has ended, and reports that itself.
        let _ = self.drained.lock().await.drain().await;
        if let Some(subject) = self.witness.get() {
            let _ = self.client.publish(subject.clone(), Default::default()).await;
        }
    }
}
