//! Counts the users of each topic on this node, which are its members and subscribers. Decides which subscriptions the
//! broker must add and remove. This file does no IO.
//!
//! Changes go to the broker in numbered rounds, one round at a time. A round contains the difference between the topics
//! in use and the broker's subscriptions. So a join and a leave between two rounds cancel each other, and no queue
//! grows. If the broker refuses a topic, the topic is requested again only for a new user, or by a retry.

use std::collections::{HashMap, HashSet};
use std::mem;

use crate::routing::{TopicChanges, TopicKey};

/// The topics that one node uses, and the state of their subscriptions at the broker.
#[derive(Debug, Default)]
pub(crate) struct TopicInterest {
    topics: HashMap<TopicKey, TopicUsage>,
    /// The topics that the next round must change: those with users but no subscription, and those with a subscription
    /// but no users. A topic that the broker has refused is left out.
    changed: HashSet<TopicKey>,
    /// The number of the latest round of subscription changes that has begun.
    begun: u64,
    /// The number of the latest round that the broker has confirmed, or that has failed.
    ended: u64,
    /// Whether the broker is connected. Only then does a join wait until the broker has its subscription.
    is_connected: bool,
    /// The number of subscriptions that the broker has ended by itself.
    lost: usize,
    /// The number of subscriptions that the broker has refused since the last retry.
    refusals: usize,
}

#[derive(Debug, Default)]
struct TopicUsage {
    users: usize,
    /// The round of changes that has subscribed to the topic. `None` if the topic is not subscribed.
    round: Option<u64>,
    /// The latest round of subscription changes in which the broker has refused the topic.
    refused_in: Option<u64>,
}

impl TopicInterest {
    /// Adds a member or subscriber of a topic. Returns the round of changes that will subscribe to the topic, or `None`
    /// if there is no need to wait.
    pub(crate) fn add(&mut self, key: TopicKey) -> Option<u64> {
        let topic = self.topics.entry(key).or_default();
        topic.users += 1;
        // A topic without a subscription gets it in the next round.
        let round = topic.round.unwrap_or(self.begun + 1);
        if topic.users == 1 || topic.round.is_none() {
            self.mark_changed_or_forget(key);
        }
        self.round_to_wait_for(round)
    }

    /// Removes a member or subscriber of a topic.
    pub(crate) fn remove(&mut self, key: TopicKey) {
        if let Some(topic) = self.topics.get_mut(&key) {
            topic.users = topic.users.saturating_sub(1);
            if topic.users == 0 {
                self.mark_changed_or_forget(key);
            }
        }
    }

    /// Handles the broker's report that it has ended the subscription to a topic. If this node has unsubscribed itself,
    /// nothing changes.
    pub(crate) fn handle_unsubscribed(&mut self, key: TopicKey) {
        if let Some(topic) = self.topics.get_mut(&key)
            && topic.round.take().is_some()
        {
            if topic.users > 0 {
                self.lost += 1;
            }
            self.mark_changed_or_forget(key);
        }
    }

    /// Handles the end of the subscriptions to all topics that `is_lost` selects. `take_lost` does not count them,
    /// because the adapter already logs the cause.
    pub(crate) fn handle_unsubscribed_if(&mut self, is_lost: impl Fn(TopicKey) -> bool) {
        let keys = Vec::from_iter(self.topics.keys().copied().filter(|key| is_lost(*key)));
        // `handle_unsubscribed` raises the count, so it is restored afterwards.
        let lost_before = self.lost;
        for key in keys {
            self.handle_unsubscribed(key);
        }
        self.lost = lost_before;
    }

    /// Records that the broker has refused to subscribe to a topic in the running round of subscription changes.
    pub(crate) fn handle_refused(&mut self, key: TopicKey) {
        let Some(topic) = self.topics.get_mut(&key) else { return };
        topic.round = None;
        topic.refused_in = Some(self.begun);
        self.refusals += 1;
        if topic.users == 0 {
            self.mark_changed_or_forget(key);
        }
    }

    /// Whether the broker has refused to subscribe to a topic in the round of changes with the number `round`, or in a
    /// later round.
    pub(crate) fn is_refused(&self, key: TopicKey, round: u64) -> bool {
        self.topics.get(&key).is_some_and(|topic| topic.refused_in >= Some(round))
    }

    pub(crate) fn refusals(&self) -> usize {
        self.refusals
    }

    /// Makes the next round of changes subscribe again to the refused topics that still have members or subscribers.
    pub(crate) fn retry_refused(&mut self) {
        self.refusals = 0;
        self.changed.extend(self.topics.iter().filter(|(_, topic)| topic.round.is_none()).map(|(key, _)| *key));
    }

    /// Handles a new connection to the broker. It has no subscriptions, so the next round of changes subscribes to all
    /// topics in use.
    pub(crate) fn handle_new_connection(&mut self) {
        self.topics.retain(|_, topic| {
            topic.round = None;
            topic.users > 0
        });
        self.changed = self.topics.keys().copied().collect();
        self.lost = 0;
        self.refusals = 0;
    }

    /// Records that the broker is connected. From now on, a join waits until the broker has its subscription.
    pub(crate) fn handle_connected(&mut self) {
        self.is_connected = true;
    }

    /// Handles a lost connection. Ends the running round of subscription changes and also the next round, because joins
    /// may wait for either. Returns the number of that next round.
    pub(crate) fn handle_disconnected(&mut self) -> u64 {
        self.is_connected = false;
        self.begun += 1;
        self.end_round()
    }

    /// Begins a round, which is one batch of subscription changes for the broker, and returns these changes. The
    /// previous round must have ended.
    pub(crate) fn begin_round(&mut self) -> TopicChanges {
        self.begun += 1;
        let mut changes = TopicChanges::default();
        for key in mem::take(&mut self.changed) {
            if let Some(topic) = self.topics.get_mut(&key).filter(|topic| topic.users > 0) {
                topic.round = Some(self.begun);
                changes.added.push(key);
            } else {
                self.topics.remove(&key);
                changes.removed.push(key);
            }
        }
        changes
    }

    /// Ends the running round of subscription changes, and returns its number.
    pub(crate) fn end_round(&mut self) -> u64 {
        self.ended = self.begun;
        self.ended
    }

    /// The number of the round of subscription changes after which the broker has all changes so far. `None` if there
    /// is nothing to wait for.
    pub(crate) fn last_round(&self) -> Option<u64> {
        let round = if self.has_changes() { self.begun + 1 } else { self.begun };
        self.round_to_wait_for(round)
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Returns how many subscriptions the broker has ended by itself since the last call.
    pub(crate) fn take_lost(&mut self) -> usize {
        mem::take(&mut self.lost)
    }

    /// Returns `round` if a caller must wait for it: the round has not ended, and the broker is connected.
    fn round_to_wait_for(&self, round: u64) -> Option<u64> {
        (self.is_connected && round > self.ended).then_some(round)
    }

    /// Records whether the next round must subscribe or unsubscribe a topic. Forgets a topic that has neither users nor
    /// a subscription.
    fn mark_changed_or_forget(&mut self, key: TopicKey) {
        let Some(topic) = self.topics.get(&key) else { return };
        let is_used = topic.users > 0;
        let is_subscribed = topic.round.is_some();
        if is_used == is_subscribed {
            self.changed.remove(&key);
        } else {
            self.changed.insert(key);
        }
        if !is_used && !is_subscribed {
            self.topics.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KEY: TopicKey = TopicKey(1);

    fn connected() -> TopicInterest {
        let mut interest = TopicInterest::default();
        interest.handle_connected();
        interest
    }

    #[test]
    fn only_joins_before_the_confirmation_wait() {
        let mut interest = connected();
        assert_eq!([interest.add(KEY), interest.add(KEY), interest.last_round()], [Some(1); 3]);
        assert_eq!(interest.begin_round().added, [KEY]);
        assert_eq!([interest.add(KEY), interest.last_round()], [Some(1); 2]);
        interest.end_round();
        assert_eq!([interest.add(KEY), interest.last_round()], [None; 2]);
    }

    #[test]
    fn a_lost_connection_ends_all_waiting() {
        let mut interest = connected();
        interest.begin_round();
        let round = interest.add(KEY).unwrap();
        assert!(interest.handle_disconnected() >= round);
        assert_eq!([interest.add(TopicKey(2)), interest.last_round()], [None; 2]);
    }

    #[test]
    fn joins_and_leaves_between_two_rounds_leave_nothing_behind() {
        let mut interest = connected();
        for key in (0..1_000).map(TopicKey) {
            interest.add(key);
            interest.remove(key);
        }
        assert!(interest.topics.is_empty());
        assert_eq!(interest.begin_round(), TopicChanges::default());
    }

    #[test]
    fn a_refused_topic_waits_for_a_retry_or_a_new_user() {
        let mut interest = connected();
        let refuse = |interest: &mut TopicInterest| {
            assert_eq!(interest.begin_round().added, [KEY]);
            interest.handle_refused(KEY);
            interest.end_round();
        };
        assert_eq!([interest.add(KEY), interest.add(KEY)], [Some(1); 2]);
        refuse(&mut interest);
        assert!(interest.is_refused(KEY, 1));
        interest.remove(KEY);
        assert!(!interest.has_changes());

        interest.retry_refused();
        refuse(&mut interest);

        assert_eq!(interest.add(KEY), Some(3));
        assert_eq!(interest.begin_round().added, [KEY]);
        interest.end_round();
        assert!(!interest.is_refused(KEY, 3));
    }

    /// A simulated broker, which applies a round of subscription changes only when the round ends.
    #[derive(Default)]
    struct Model {
        interest: TopicInterest,
        subscribed: HashSet<TopicKey>,
        running: Option<TopicChanges>,
        /// Whether the broker refuses new subscriptions.
        is_full: bool,
        /// For each simulated subscriber: its topic, and the round of subscription changes that it waits for.
        users: Vec<(TopicKey, u64)>,
    }

    impl Model {
        fn step_round(&mut self) {
            let Some(changes) = self.running.take() else {
                return self.running = Some(self.interest.begin_round());
            };
            assert!(changes.removed.iter().all(|key| self.subscribed.remove(key)));
            for key in changes.added {
                if self.is_full {
                    self.interest.handle_refused(key);
                } else {
                    assert!(self.subscribed.insert(key));
                }
            }
            self.interest.end_round();
        }

        fn finish_rounds(&mut self) {
            while self.running.is_some() || self.interest.has_changes() {
                self.step_round();
            }
        }

        fn step(&mut self, action: u8, key: TopicKey) {
            match action {
                0..=2 => self.users.push((key, self.interest.add(key).unwrap_or(0))),
                3..=5 => {
                    if let Some(index) = self.users.iter().position(|(used, _)| *used == key) {
                        self.users.remove(index);
                        self.interest.remove(key);
                    }
                }
                6 if self.running.is_none() && self.subscribed.remove(&key) => {
                    self.interest.handle_unsubscribed(key);
                    self.finish_rounds();
                }
                7 => {
                    self.interest.handle_disconnected();
                    (self.subscribed, self.running) = Default::default();
                    self.interest.handle_new_connection();
                    self.finish_rounds();
                    self.interest.handle_connected();
                }
                8 => self.is_full = !self.is_full,
                9 if self.running.is_none() => self.interest.retry_refused(),
                _ => self.step_round(),
            }
        }
    }

    proptest! {
        #[test]
        fn a_user_that_has_waited_is_subscribed_or_refused(steps in prop::collection::vec((0..14_u8, 0..3_u64), 0..80)) {
            let mut model = Model { interest: connected(), ..Model::default() };
            for (action, key) in steps {
                model.step(action, TopicKey(key));
                for (key, round) in &model.users {
                    let is_settled = model.subscribed.contains(key) || model.interest.is_refused(*key, *round);
                    prop_assert!(*round > model.interest.ended || is_settled);
                }
            }
            model.finish_rounds();
            model.is_full = false;
            model.interest.retry_refused();
            model.finish_rounds();
            let used: HashSet<_> = model.users.iter().map(|(key, _)| *key).collect();
            prop_assert_eq!(model.interest.topics.len(), used.len());
            prop_assert_eq!(model.subscribed, used);
        }
    }
}
