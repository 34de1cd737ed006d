//! The log as one node has it: it keeps the recent messages, and feeds the queue of each worker.
//!
//! Under one lock, a message gets its position and is added to the queues. If the lock were released in between,
//! workers could deliver in different orders.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use wingbeat_phoenix::{Payload, Topic};

use super::authors::Authors;
use super::entry::{Entry, EntryError, Message};
use super::marks::Marks;
use super::queue::{Item, Queues, Serial};
use super::state::{HistoryId, LogState, Patterns};
use super::unkept::Unkept;
use crate::delivery::{Broadcast, BroadcastContext, Place, Position, Stamp, SubscriberId, WorkerSet};
use crate::envelope::{Envelope, EnvelopeError};

/// See the [module](self).
pub(crate) struct Feed {
    patterns: Patterns,
    context: Arc<BroadcastContext>,
    is_shared: bool,
    state: Mutex<LogState>,
    /// Set when the endpoint has workers.
    started: OnceLock<Started>,
    /// The senders on this node, so that they do not get their own messages from the shared log.
    senders: Mutex<Authors<SubscriberId>>,
    /// Set if the broker adds messages of its own to the log.
    unkept: Option<Mutex<Unkept>>,
}

struct Started {
    /// The newest message from before there were workers.
    start: Position,
    queues: Mutex<Queues>,
}

/// A broadcast, and the history that keeps it.
pub(crate) struct Kept<'a> {
    pub(crate) history: HistoryId,
    pub(crate) topic: &'a Topic,
    pub(crate) event: &'a str,
    pub(crate) payload: Payload,
}

/// The time, on both clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) instant: Instant,
    pub(crate) wall: SystemTime,
}

/// The queue of a worker, or the outbox, is full.
#[derive(Debug)]
pub(crate) struct Full;

/// Something in the log cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("cannot read an entry in the shared log ({0})")]
    Entry(EntryError),
    #[error("cannot read a message in the shared log ({0})")]
    Message(EnvelopeError),
}

impl Feed {
    /// The log of a single node, whose entries all have `own_mark`. With `None`, a [`Reader`](super::Reader) fills it.
    pub(crate) fn new(patterns: Patterns, own_mark: Option<u32>, context: Arc<BroadcastContext>) -> Self {
        let marks = own_mark.map_or_else(|| Marks::shared(0), |mark| Marks::Same { mark, last: 0 });
        let (state, is_shared) = (Mutex::new(LogState::new(&patterns, marks)), own_mark.is_none());
        Self { patterns, context, is_shared, state, started: OnceLock::new(), senders: Mutex::default(), unkept: None }
    }

    /// Delivers the [unkept](super::unkept) messages from `start` on, also while the node reads old entries.
    pub(crate) fn with_unkept_since(self, start: Option<SystemTime>) -> Self {
        Self { unkept: start.map(|start| Unkept::since(start).into()), ..self }
    }

    /// Creates a queue for each worker. Later calls do nothing.
    pub(crate) fn start(&self, workers: usize) {
        let state = self.state();
        self.started.get_or_init(|| Started { start: state.last(), queues: Mutex::new(Queues::new(workers)) });
    }

    pub(crate) fn context(&self) -> &BroadcastContext {
        &self.context
    }

    /// Which topics have a history.
    pub(crate) fn patterns(&self) -> &Patterns {
        &self.patterns
    }

    /// All kept messages of `topic`, oldest first.
    pub(crate) fn recent(&self, topic: &Topic, now: Instant) -> Vec<Broadcast> {
        self.patterns.find(topic).map(|history| self.state().recent(history, topic, now)).unwrap_or_default()
    }

    /// Makes a message for the shared log. `except` will not get it when it comes back from there.
    pub(crate) fn prepare(&self, envelope: Bytes, except: Option<SubscriberId>, now: Moment) -> Message {
        let author = except.map(SubscriberId::author);
        if let (Some(author), Some(except)) = (author, except) {
            self.senders.lock().add(author, except, now.instant);
        }
        Message { author, sent_at: now.wall, envelope }
    }

    /// Adds a message to the log of a single node. `publish` gets it in the order of the log.
    pub(crate) fn append(
        &self,
        message: Kept<'_>,
        except: Option<SubscriberId>,
        now: Moment,
        publish: impl FnOnce(&Broadcast),
    ) -> Result<(), Full> {
        let state = self.state();
        if self.is_full() {
            return Err(Full);
        }
        self.add(state, message, except, now, publish);
        Ok(())
    }

    /// As [`append`](Self::append), but also if a queue [is full](Self::is_full).
    pub(crate) fn append_always(&self, message: Kept<'_>, now: Moment, publish: impl FnOnce(&Broadcast)) {
        self.add(self.state(), message, None, now, publish);
    }

    fn add(
        &self,
        mut state: MutexGuard<'_, LogState>,
        Kept { history, topic, event, payload }: Kept<'_>,
        except: Option<SubscriberId>,
        now: Moment,
        publish: impl FnOnce(&Broadcast),
    ) {
        let position = state.begin_entry(0);
        let stamp = Stamp { position, author: except.map(SubscriberId::author), sent_at: now.wall };
        let broadcast = Broadcast::stamped(self.context.clone(), topic.clone(), event, payload, except, stamp);
        state.add(Some(history), broadcast.clone(), Duration::ZERO, position.place, now.instant);
        self.note_bytes(&state);
        publish(&broadcast);
        self.post(&Item::Message(broadcast));
    }

    /// Drops what waits for a worker that has ended.
    pub(crate) fn discard(&self, worker: usize) {
        self.take_items(worker, Serial::MAX);
    }

    pub(super) fn state(&self) -> MutexGuard<'_, LogState> {
        self.state.lock()
    }

    /// The position at which workers start. `None` in a cluster, where an [`Item::Resume`] tells them.
    pub(super) fn first_position(&self) -> Option<Position> {
        (!self.is_shared).then(|| self.started.get().map_or_else(|| self.state().last(), |started| started.start))
    }

    pub(super) fn take_items(&self, worker: usize, last: Serial) -> VecDeque<(Serial, Item)> {
        self.queues().map(|mut queues| queues.take_items(worker, last)).unwrap_or_default()
    }

    /// The position up to which the log has no message for the worker with this index, if it has skipped any.
    pub(super) fn passed(&self, worker: usize) -> Option<Position> {
        self.queues()?.passed(worker)
    }

    /// The workers that have something to deliver, and the number of the newest item.
    pub(crate) fn waiting(&self) -> (WorkerSet, Serial) {
        self.queues().map(|queues| queues.waiting()).unwrap_or_default()
    }

    /// Whether the queue of a worker is full.
    pub(crate) fn is_full(&self) -> bool {
        self.queues().is_some_and(|queues| queues.is_full())
    }

    /// Forgets all messages. The next entry is the one after the offset `after`. Returns the marks that it had.
    pub(super) fn restart(&self, after: u64) -> Marks {
        let mut state = self.state();
        let former = std::mem::replace(&mut *state, LogState::new(&self.patterns, Marks::shared(after)));
        self.note_bytes(&state);
        self.unkept.iter().for_each(|unkept| unkept.lock().handle_restart());
        self.post(&Item::Pause);
        former.into_marks()
    }

    /// The node has read all old entries.
    pub(super) fn resume(&self) {
        let state = self.state();
        self.post(&Item::Resume(state.last()));
    }

    /// Adds the next entry of the shared log. Without `is_live` it is an old one, which workers do not deliver. With
    /// `is_first`, there are no old entries, and workers resume before this one.
    pub(super) fn add_entry(
        &self,
        entry: Result<Entry, EntryError>,
        mark: u32,
        is_first: bool,
        is_live: bool,
        now: Moment,
        publish: impl Fn(&Broadcast),
    ) -> Option<Unreadable> {
        let post = |item: Item| {
            if is_live {
                self.post(&item);
            }
        };
        let mut state = self.state();
        let mut position = state.begin_entry(mark);
        if is_first {
            post(Item::Resume(position));
        }
        let messages = match entry {
            Ok(Entry { messages, .. }) => messages,
            Err(error) => {
                position.place = Place::end_of(position.place.offset);
                state.skip(position.place);
                post(Item::Gap(position));
                return Some(Unreadable::Entry(error));
            }
        };
        if messages.is_empty() {
            post(Item::Passed(position));
        }
        let mut unreadable = None;
        for message in messages {
            position.place.index += 1;
            match self.decode(&message, position) {
                Ok(broadcast) => {
                    // The clocks of nodes differ, so they count only where the node has not seen the message arrive.
                    let age = now.wall.duration_since(message.sent_at).ok().filter(|_| !is_live);
                    let history = self.patterns.find_keeping(broadcast.topic(), broadcast.event());
                    state.add(history, broadcast.clone(), age.unwrap_or_default(), position.place, now.instant);
                    let unkept = self.unkept.as_ref().filter(|_| history.is_none());
                    let broadcast = match unkept.is_some_and(|unkept| unkept.lock().handle_message(message.sent_at)) {
                        _ if is_live => broadcast,
                        // A position would let a client skip the gap that it is about to be told of.
                        true => broadcast.without_position(),
                        false => continue,
                    };
                    publish(&broadcast);
                    self.post(&Item::Message(broadcast));
                }
                Err(error) => {
                    state.skip(position.place);
                    post(Item::Gap(position));
                    if !message.is_notice() {
                        unreadable = Some(Unreadable::Message(error));
                    }
                }
            }
        }
        self.note_bytes(&state);
        unreadable
    }

    fn decode(&self, message: &Message, position: Position) -> Result<Broadcast, EnvelopeError> {
        let Message { author, sent_at, envelope } = message;
        let envelope = Envelope::decode(envelope, usize::MAX)?;
        let except = author.and_then(|author| self.senders.lock().get(author));
        let stamp = Stamp { position, author: *author, sent_at: *sent_at };
        let (context, topic) = (self.context.clone(), Topic::from(envelope.topic()));
        Ok(Broadcast::stamped(context, topic, envelope.event(), envelope.payload().clone(), except, stamp))
    }

    fn queues(&self) -> Option<MutexGuard<'_, Queues>> {
        Some(self.started.get()?.queues.lock())
    }

    fn post(&self, item: &Item) {
        let Some(mut queues) = self.queues() else { return };
        // Under the lock of the queues: a worker that has not skipped this message when it joins must get it.
        let to = match item {
            Item::Message(broadcast) => self.context.interests.workers(broadcast.topic()),
            Item::Passed(_) => WorkerSet::NONE,
            Item::Gap(_) | Item::Pause | Item::Resume(_) => WorkerSet::ALL,
        };
        queues.push(item, to);
    }

    fn note_bytes(&self, state: &LogState) {
        self.context.telemetry.shared_tally().history_bytes.set(state.bytes() as u64);
    }
}
