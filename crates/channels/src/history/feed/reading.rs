//! Adds the entries of the shared log to the feed.
//!
//! An entry is *live* if the node reads it as it arrives, and *old* if it was in the log when the node began to read. A
//! *gap* tells clients that they may have missed messages. A *control message* is a message between nodes, which
//! clients never get.

use std::time::{Duration, SystemTime};

use wingbeat_phoenix::Topic;

use super::Feed;
use crate::access::{Removal, Revocation, RevocationKey};
use crate::delivery::{Broadcast, LogPlace, Position, Stamp};
use crate::envelope::{Envelope, EnvelopeError};
use crate::history::moment::Moment;
use crate::history::queue::FeedItem;
use crate::history::shared_log::checkpoints::ReadContext;
use crate::history::shared_log::control::ControlMessage;
use crate::history::shared_log::copies::RevocationSource;
use crate::history::shared_log::entry::{EntryContent, EntryError, LogMessage};
use crate::history::state::LogState;

/// Something in the log cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unreadable {
    #[error("cannot read an entry in the shared log ({0})")]
    Entry(EntryError),
    #[error("cannot read a message in the shared log ({0})")]
    Message(EnvelopeError),
}

/// When the node reads an entry, which decides whether the workers deliver it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::history) enum EntryTiming {
    /// The entry was in the log when the node began to read. It only fills the histories.
    Old,
    /// The log was empty before this entry. The entry is live, and the workers begin to deliver with it.
    First,
    /// The node reads the entry as it arrives.
    Live,
}

impl EntryTiming {
    fn is_live(self) -> bool {
        self != Self::Old
    }

    /// The age of a message of the entry. The clocks of nodes differ, so only old entries rely on the sender's clock.
    fn age(self, sent_at: SystemTime, now: Moment) -> Duration {
        match self {
            Self::Old => now.wall.duration_since(sent_at).unwrap_or_default(),
            Self::First | Self::Live => Duration::ZERO,
        }
    }
}

impl Feed {
    /// Forgets all but the revocations and the broker's capacity. The next entry is the one after the offset `after`.
    pub(in crate::history) fn restart(&self, after: u64) {
        let mut state = self.state();
        let empty = self.source.new_state(&self.patterns, after, &self.context, self.epoch);
        let former = std::mem::replace(&mut *state, empty);
        state.inherit(former);
        state.begin_old_entries();
        self.note_bytes(&state);
        if let Some(unkept) = &self.unkept {
            unkept.lock().handle_restart();
        }
        self.queue_for_workers(&FeedItem::Pause);
    }

    /// Adds a revocation that the node has not read from the log. From now on, it holds even if the broker loses it.
    pub(crate) fn add_revocation(
        &self,
        key: &RevocationKey,
        revocation: Revocation,
        source: RevocationSource,
        now: Moment,
    ) {
        if let Some(copies) = &mut self.state().copies {
            copies.merge(key, revocation, source, now);
        }
    }

    /// The logouts and kicks that the node must make for the revocations that it has read.
    pub(in crate::history) fn take_removals(&self) -> Vec<Removal> {
        self.state().copies.as_ref().map(|copies| copies.revocations().take_removals()).unwrap_or_default()
    }

    /// Call this when the node has read all old entries of the log. Tells the workers to deliver new messages from
    /// there on.
    pub(in crate::history) fn resume(&self) {
        let mut state = self.state();
        state.end_old_entries();
        self.queue_for_workers(&FeedItem::Resume(state.last()));
    }

    /// Adds the next entry of the shared log. Returns the error if the entry, or a message in it, cannot be decoded.
    pub(in crate::history) fn add_entry(
        &self,
        entry: Result<EntryContent, EntryError>,
        mark: u32,
        timing: EntryTiming,
        now: Moment,
        publish: impl Fn(&Broadcast),
    ) -> Option<Unreadable> {
        let mut state = self.state();
        let mut position = state.begin_entry(mark);
        if timing == EntryTiming::First {
            state.end_old_entries();
            self.queue_for_workers(&FeedItem::Resume(position));
        }

        let mut unreadable = None;
        let messages = match entry {
            Ok(EntryContent { messages, .. }) => {
                if messages.is_empty() {
                    self.queue_if_live(&FeedItem::Passed(position), timing);
                }
                messages
            }
            Err(error) => {
                position.place = LogPlace::end_of(position.place.offset);
                self.skip_with_gap(&mut state, position, timing);
                unreadable = Some(Unreadable::Entry(error));
                Vec::new()
            }
        };
        for message in &messages {
            position.place.index += 1;
            if let Err(error) = self.read_message(&mut state, message, position, timing, now, &publish) {
                unreadable = Some(Unreadable::Message(error));
            }
        }

        let bytes = messages.iter().map(LogMessage::len).sum();
        let sent_at = messages.last().map_or(SystemTime::UNIX_EPOCH, |message| message.sent_at);
        state.checkpoints.handle_entry(bytes, timing.age(sent_at, now), now.instant);
        self.fit_share(&mut state);
        unreadable
    }

    /// Decodes and handles one message of an entry: a loss report, a control message, or a broadcast.
    fn read_message(
        &self,
        state: &mut LogState,
        message: &LogMessage,
        position: Position,
        timing: EntryTiming,
        now: Moment,
        publish: &impl Fn(&Broadcast),
    ) -> Result<(), EnvelopeError> {
        let envelope = match Envelope::decode(&message.envelope, usize::MAX) {
            Ok(envelope) => envelope,
            // A loss report is undecodable on purpose: it says that the log has lost messages.
            Err(_) if message.is_loss_report() => {
                self.skip_with_gap(state, position, timing);
                return Ok(());
            }
            Err(error) => {
                self.skip_with_gap(state, position, timing);
                return Err(error);
            }
        };
        let age = timing.age(message.sent_at, now);
        state.checkpoints.handle_age(age);
        let reading = ReadContext { place: position.place, age, now };

        if let Some(payload) = ControlMessage::payload_of(&envelope) {
            let control = ControlMessage::decode(payload.clone());
            let item = self.item_for_control(control.as_ref(), position);
            state.add_control_message(control, &self.patterns, reading);
            self.queue_if_live(&item, timing);
        } else if let Some(broadcast) = self.add_message(state, message, &envelope, position, reading, timing) {
            if broadcast.logout_in_log().is_some()
                && let Some(copies) = &state.copies
            {
                copies.revocations().handle_logout(broadcast.topic());
            }
            publish(&broadcast);
            self.queue_for_workers(&FeedItem::Message(broadcast));
        }
        Ok(())
    }

    /// Moves past messages that cannot be read, up to `position`. They may belong to any topic, so clients get a gap.
    fn skip_with_gap(&self, state: &mut LogState, position: Position, timing: EntryTiming) {
        state.skip(position.place);
        self.queue_if_live(&FeedItem::Gap(position), timing);
    }

    fn queue_if_live(&self, item: &FeedItem, timing: EntryTiming) {
        if timing.is_live() {
            self.queue_for_workers(item);
        }
    }

    /// Adds a message to its history, if it has one. Returns the broadcast if the node must deliver it.
    fn add_message(
        &self,
        state: &mut LogState,
        &LogMessage { author, sent_at, .. }: &LogMessage,
        envelope: &Envelope,
        position: Position,
        ReadContext { place, age, now }: ReadContext,
        timing: EntryTiming,
    ) -> Option<Broadcast> {
        let except = author.and_then(|author| self.senders.lock().get(author));
        let topic = Topic::from(envelope.topic());
        let event = envelope.event();
        let payload = envelope.payload().clone();
        let history = self.patterns.find_keeping(&topic, event);
        let stamp = Stamp { position, author, sent_at };
        let broadcast = Broadcast::from_log(self.context.clone(), topic, event, payload, except, stamp);
        if let Some(eviction) = state.add(history, &broadcast, age, place, now)
            && let Some(history) = history
        {
            self.report_eviction(history, eviction, now);
        }

        let is_new_unkept = match &self.unkept {
            Some(unkept) if history.is_none() => unkept.lock().handle_message(sent_at),
            _ => false,
        };
        if timing.is_live() {
            Some(broadcast)
        } else if is_new_unkept {
            // The node still reads old entries, and will send its clients a gap afterwards. Deliver the message without
            // its position, because a client could join again with that position, and so skip the gap.
            Some(broadcast.without_position())
        } else {
            None
        }
    }
}
