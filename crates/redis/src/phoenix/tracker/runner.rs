//! The thread of the Tracker. It passes the time and the received messages to the protocol's state machine. Then it
//! sends the resulting messages, updates the presence lists, and logs the warnings.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use wingbeat_base::random_u64;
use wingbeat_channels::hooks::SharedPresences;
use wingbeat_engine::{Engine, Link};
use wingbeat_token::hooks::etf::Term;

use super::convert::SkippedPresence;
use super::machine::{TrackerDestination, TrackerMachine, TrackerOutput, TrackerWarning};
use super::message::TrackerReplica;
use super::warnings::WarningThrottle;
use super::{DISPATCHER, QueuedTrackerMessage, TrackerShared};
use crate::phoenix::format::{PacketMode, StructFields, encode};

/// How often the thread polls the endpoint for changes of this node's presences. The endpoint does not notify the
/// thread, so sharing presences with Phoenix does not make tracking slower.
const TICK: Duration = Duration::from_millis(100);

/// Sends `graceful_permdown` to Phoenix when it is dropped, which ends this replica. The endpoint and the Tracker's
/// thread each hold one of these guards, and the first to be dropped sends the message.
pub(super) struct GoodbyeGuard<E: Engine>(Arc<TrackerSender<E>>);

struct TrackerSender<E: Engine> {
    shared: Arc<TrackerShared>,
    link: Weak<Link<E>>,
    /// The last message of this replica, `graceful_permdown`, or `None` once it is sent. A heartbeat after it would
    /// bring this replica back in Phoenix, so every send holds this lock.
    goodbye: Mutex<Option<Term>>,
}

struct TrackerThread<E: Engine> {
    machine: TrackerMachine,
    inbox: Receiver<QueuedTrackerMessage>,
    presences: Box<dyn SharedPresences>,
    warnings: WarningThrottle,
    goodbye: GoodbyeGuard<E>,
}

/// Starts the thread. It ends when the result is dropped.
pub(super) fn start<E: Engine>(
    shared: Arc<TrackerShared>,
    link: Weak<Link<E>>,
    structs: StructFields,
    inbox: Receiver<QueuedTrackerMessage>,
    presences: Box<dyn SharedPresences>,
) -> GoodbyeGuard<E> {
    let incarnation = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i128;
    let random = random_u64() as u32;
    let replica = TrackerReplica { name: shared.name.clone(), incarnation };
    let mut machine = TrackerMachine::new(replica, structs, shared.atom_keys.clone(), random);
    // A quarter of the server's memory is half of what all clients together may keep.
    machine.listing.max_bytes = presences.memory().assumed_bytes() / 4;
    let sender = Arc::new(TrackerSender { shared, link, goodbye: Mutex::new(Some(machine.goodbye())) });
    let runner = TrackerThread {
        machine,
        inbox,
        presences,
        warnings: WarningThrottle::default(),
        goodbye: GoodbyeGuard(sender.clone()),
    };
    if let Err(error) = thread::Builder::new().name("wingbeat-tracker".into()).spawn(move || runner.run()) {
        tracing::error!(%error, "presence is not shared with Phoenix: its thread cannot be created");
    }
    GoodbyeGuard(sender)
}

impl<E: Engine> TrackerThread<E> {
    fn run(mut self) {
        let sender = self.goodbye.0.clone();
        let begun = Instant::now();
        let mut tick_at = Duration::ZERO;
        while !self.machine.is_off() && !sender.has_said_goodbye() {
            let now = begun.elapsed();
            if now >= tick_at {
                tick_at = now + TICK;
                if sender.is_newly_connected() {
                    let output = self.machine.handle_connected(now);
                    self.carry_out(output, now);
                }
                let output = self.machine.handle_tick(now, || self.presences.take_own_changes());
                self.carry_out(output, now);
                if self.machine.has_greeted(now) {
                    self.presences.handle_greeted();
                }
            }
            match self.inbox.recv_timeout(tick_at - now) {
                Ok(QueuedTrackerMessage { shard, message, charge }) => {
                    drop(charge);
                    let now = begun.elapsed();
                    let output = self.machine.handle_message(shard, &message, now);
                    self.carry_out(output, now);
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    fn carry_out(&mut self, TrackerOutput { messages, changes, mut warnings }: TrackerOutput, now: Duration) {
        for (to, message) in messages {
            self.goodbye.0.send(&to, message);
        }
        let refused = self.presences.apply_foreign(changes).into_iter();
        warnings.extend(refused.map(|(topic, error)| TrackerWarning::NotListed(SkippedPresence::new(&topic, error))));
        for warning in warnings {
            self.warnings.log(&warning, now);
        }
    }
}

impl<E: Engine> TrackerSender<E> {
    fn has_said_goodbye(&self) -> bool {
        self.goodbye.lock().is_none()
    }

    /// Returns `true` once for each new connection to Redis. It waits until the link counts as connected, because the
    /// link refuses packets for a moment after its connection has subscribed.
    fn is_newly_connected(&self) -> bool {
        self.link.upgrade().is_some_and(|link| link.is_connected())
            && self.shared.is_newly_connected.swap(false, Ordering::Relaxed)
    }

    fn send(&self, to: &TrackerDestination, message: Term) {
        let packet = self.packet(to, message);
        let goodbye = self.goodbye.lock();
        if goodbye.is_some() {
            self.publish(packet);
        }
    }

    fn packet(&self, to: &TrackerDestination, message: Term) -> Vec<u8> {
        let (mode, node, shard) = match to {
            TrackerDestination::All => (PacketMode::Except, &self.shared.name, 0),
            TrackerDestination::Node(node) => (PacketMode::Only, node, 0),
            TrackerDestination::SecondShard => (PacketMode::Except, &self.shared.name, 1),
        };
        encode(mode, node, &format!("{}{shard}", self.shared.topic), message, DISPATCHER)
    }

    fn publish(&self, packet: Vec<u8>) {
        // A failure needs no warning: the link logs an outage itself, and the Tracker's protocol recovers from a lost
        // message.
        if let Some(link) = self.link.upgrade()
            && let Err(error) = link.send_foreign(packet.into())
        {
            tracing::debug!(%error, "a presence message was not sent to Phoenix");
        }
    }
}

impl<E: Engine> Drop for GoodbyeGuard<E> {
    fn drop(&mut self) {
        let mut goodbye = self.0.goodbye.lock();
        if let Some(message) = goodbye.take() {
            self.0.publish(self.0.packet(&TrackerDestination::All, message));
        }
    }
}
