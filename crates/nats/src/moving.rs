//! Moves a node to another server when its server announces that it will shut down (lame duck mode).
//!
//! The server keeps serving for a grace period, so the node keeps its connection until the next one has taken over. The
//! session lasts, and the rest of the node notices only a short delay. If the server closes the old connection first,
//! the session ends as after any lost connection.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;
use wingbeat_engine::hooks::{Handover, MAX_SERVER_LAG};
use wingbeat_engine::{Fault, Session, TopicChanges};

use crate::server::{BrokerConnection, BrokerEngine};

/// The time between two attempts to move.
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// How long after the switch the new server may still send packets that the old one has sent.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);

/// The connection of a session, which a move replaces. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct MovableConnection(Arc<MoveState>);

#[derive(Debug)]
struct MoveState {
    session: Session,
    current: Mutex<Arc<BrokerConnection>>,
    /// Locked while the node sends broadcasts, or while a move holds them back.
    sending: tokio::sync::Mutex<()>,
    /// Locked while the node changes its topics, or while a move needs the same topics on both connections.
    subscribing: tokio::sync::Mutex<()>,
}

impl MovableConnection {
    /// `first` must have a fork of `session`.
    pub(crate) fn new(session: Session, first: BrokerConnection) -> Self {
        let current = Mutex::new(Arc::new(first));
        Self(Arc::new(MoveState { session, current, sending: ().into(), subscribing: ().into() }))
    }

    /// The connection for a request. After a move, the old connection stays open for the requests that still use it.
    pub(crate) fn current(&self) -> Arc<BrokerConnection> {
        self.0.current.lock().clone()
    }

    /// The connection for broadcasts. It stays the current one while the guard lives.
    pub(crate) async fn for_sending(&self) -> (Arc<BrokerConnection>, impl Sized) {
        let guard = self.0.sending.lock().await;
        (self.current(), guard)
    }

    /// The connection for a change of topics. It stays the current one while the guard lives.
    pub(crate) async fn for_subscribing(&self) -> (Arc<BrokerConnection>, impl Sized) {
        let guard = self.0.subscribing.lock().await;
        (self.current(), guard)
    }

    /// Moves after each announcement. Ends the session when the current connection is lost.
    pub(crate) async fn follow_announcements(&self, engine: &BrokerEngine) -> Infallible {
        let lost = async {
            loop {
                let session = self.current().session.clone();
                let reason = session.ended().await;
                // A move also ends a fork, but has replaced the current connection by then.
                if self.current().session.has_ended() {
                    self.0.session.end(reason);
                    return std::future::pending().await;
                }
            }
        };
        let keep_moving = async {
            loop {
                self.current().client.announced().await;
                self.leave(engine).await;
            }
        };
        tokio::select! {
            biased;
            never = lost => never,
            never = keep_moving => never,
        }
    }

    /// Tries to move until it succeeds.
    async fn leave(&self, engine: &BrokerEngine) {
        tracing::info!("the NATS server is in lame duck mode; moving to another server");
        let mut has_warned = false;
        while let Err(error) = self.try_move(engine).await {
            if !has_warned {
                has_warned = true;
                tracing::warn!(%error, "no other NATS server takes this node; staying with the one that shuts down");
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn try_move(&self, engine: &BrokerEngine) -> Result<(), Fault> {
        let old = self.current();
        old.client.learn().await;
        let mut handover = Handover::begin(&self.0.session);
        let next = Arc::new(engine.open(handover.session()).await?);
        tokio::select! {
            biased;
            reason = next.session.ended() => return Err(reason.into()),
            switched = self.switch(engine, &old, &next, &mut handover) => switched?,
        }
        old.session.end("the node has moved to another server");
        drop(old);
        tracing::info!("this node has moved to another NATS server");

        sleep(CATCH_UP_TIME).await;
        if let Err(error) = next.probe.round_trip().await {
            // Copies may still be on their way, and nothing would recognise them.
            next.session.end(error);
        }
        Ok(())
    }

    /// Gives `next` the topics of `old`, and makes it the current connection.
    async fn switch(
        &self,
        engine: &BrokerEngine,
        old: &BrokerConnection,
        next: &Arc<BrokerConnection>,
        handover: &mut Handover,
    ) -> Result<(), Fault> {
        let _subscribing = self.0.subscribing.lock().await;
        let mut topics = TopicChanges::default();
        topics.added = old.topics.keys();
        let refused = engine.change_topics(next, &topics).await?;
        // The other servers need a moment to learn of the new subscriptions.
        sleep(MAX_SERVER_LAG).await;

        // Broadcasts through the new server must not overtake those through the old one. So the old server first
        // confirms them, and gets time to pass them on.
        let _sending = self.0.sending.lock().await;
        old.probe.round_trip().await?;
        sleep(MAX_SERVER_LAG).await;

        // This answer follows all packets that the old server has for this node so far. Yielding lets the task of the
        // subscription deliver them.
        old.probe.round_trip().await?;
        tokio::task::yield_now().await;
        handover.switch()?;
        *self.0.current.lock() = next.clone();
        for key in refused {
            self.0.session.handle_unsubscribed(*key);
        }
        Ok(())
    }
}
