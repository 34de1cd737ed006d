//! Passes the queue of a link to one connection, batch by batch, and has the broker confirm the batches for which a
//! flush waits.

use tokio::sync::mpsc;

use crate::outbox::{OutboxBatch, OutboxReceiver};
use crate::packet::pack;
use crate::subscriptions::Subscriptions;
use crate::{Engine, Fault};

/// Sends the queue until the connection fails, or until the queue is closed and the broker has confirmed all of it.
pub(crate) async fn send_queue<E: Engine>(
    engine: &E,
    connection: &E::Connection,
    queue: &mut OutboxReceiver,
    subscriptions: Option<&Subscriptions>,
) -> Result<(), Fault> {
    // The limits of the queue bound this channel, because a batch counts towards them until it is dropped.
    let (unconfirmed, sent) = mpsc::unbounded_channel();
    let send = async move {
        loop {
            let batch = queue.next_batch().await;
            if let Some(subscriptions) = subscriptions {
                subscriptions.wait_for_unawaited().await;
            }
            send_batch(engine, connection, &batch).await?;
            let is_last = batch.is_last;
            if batch.is_awaited() {
                if engine.sends_while_confirming() {
                    // The receiver lives as long as this future.
                    let _ = unconfirmed.send(batch);
                } else {
                    engine.confirm(connection).await?;
                }
            }
            if is_last {
                return Ok(());
            }
        }
    };
    tokio::try_join!(confirm_batches(engine, connection, sent), send).map(drop)
}

async fn send_batch<E: Engine>(engine: &E, connection: &E::Connection, batch: &OutboxBatch) -> Result<(), Fault> {
    let max_bytes = engine.max_packet_bytes(connection);
    if batch.has_keys() {
        engine.send_by_topic(connection, &batch.pack_by_topic(max_bytes)).await?;
    } else if !batch.messages.is_empty() {
        engine.send(connection, &pack(&batch.messages, max_bytes)).await?;
    }
    if !batch.foreign.is_empty() {
        engine.send_foreign(connection, &batch.foreign).await?;
    }
    Ok(())
}

/// Holds the `sent` batches until the broker has them. All batches that wait at the same time share a round trip.
async fn confirm_batches<E: Engine>(
    engine: &E,
    connection: &E::Connection,
    mut sent: mpsc::UnboundedReceiver<OutboxBatch>,
) -> Result<(), Fault> {
    let mut batches = Vec::new();
    while sent.recv_many(&mut batches, usize::MAX).await > 0 {
        engine.confirm(connection).await?;
        batches.clear();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use parking_lot::Mutex;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::outbox::LinkOutbox;
    use crate::{ConnectError, Outgoing, Packet, Session};

    const ROUND_TRIP: Duration = Duration::from_millis(300);

    #[derive(Debug)]
    struct DistantEngine {
        sends_while_confirming: bool,
        sent_at: Mutex<Vec<Instant>>,
    }

    impl Engine for DistantEngine {
        const NAME: &'static str = "test";

        type Connection = ();

        async fn connect(&self, _: Session) -> Result<(), ConnectError> {
            Ok(())
        }

        async fn send(&self, (): &(), _: &[Packet]) -> Result<(), Fault> {
            self.sent_at.lock().push(Instant::now());
            Ok(())
        }

        async fn confirm(&self, (): &()) -> Result<(), Fault> {
            sleep(ROUND_TRIP).await;
            Ok(())
        }

        fn sends_while_confirming(&self) -> bool {
            self.sends_while_confirming
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flush_waits_for_a_confirmation_of_its_own_and_delays_no_later_broadcast() {
        for (sends_while_confirming, expected) in [(true, [0, 100]), (false, [0, 300])] {
            let engine = DistantEngine { sends_while_confirming, sent_at: Mutex::default() };
            let (outbox, mut queue) = LinkOutbox::new(None);
            outbox.set_open(true);
            let start = Instant::now();
            let broadcast = async |after| {
                sleep(Duration::from_millis(after)).await;
                outbox.push(None, Outgoing { node: None, envelope: "hello".into() }, "test").unwrap();
                let _ = outbox.flush().unwrap().await;
                start.elapsed().as_millis()
            };
            let work = async {
                assert_eq!(tokio::join!(broadcast(0), broadcast(100)), (300, 600));
                outbox.close();
            };
            tokio::join!(send_queue(&engine, &(), &mut queue, None), work).0.unwrap();
            assert_eq!(start.elapsed().as_millis(), 900, "the end of the queue is confirmed, too");
            assert_eq!(Vec::from_iter(engine.sent_at.lock().iter().map(|at| (*at - start).as_millis())), expected);
        }
    }
}
