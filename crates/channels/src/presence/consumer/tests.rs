//! Random changes pass through a pending diff and the queue of a slow tracker.

use std::collections::BTreeSet;

use serde_json::json;
use tokio::sync::mpsc;
use tokio::task::yield_now;
use wingbeat_base::SeededRandom;

use super::*;
use crate::callback::poll_once;
use crate::presence::meta::{Meta, MetaObject, PhxRef, Refs};
use crate::presence::pending_diff::{JoinsAndLeaves, PendingDiff};
use crate::presence::{Listed, PresenceKey};

/// Passes its arguments to the test. A call lasts until the test polls it again.
struct SlowTracker(mpsc::UnboundedSender<(PresenceDiff, Presences)>);

impl Tracker for SlowTracker {
    async fn handle_diff(&mut self, diff: &PresenceDiff, presences: &Presences) {
        self.0.send((diff.clone(), presences.clone())).expect("the test runs");
        yield_now().await;
    }
}

#[derive(Default)]
struct ChangingTopic {
    pending: PendingDiff,
    present: Vec<(PresenceKey, Meta)>,
    gone: Vec<(PresenceKey, Meta)>,
}

impl ChangingTopic {
    fn change(&mut self, random: &mut SeededRandom, refs: &Refs) {
        let new_meta = |prev| Meta::new(refs.next(), prev, &MetaObject::new(json!({}), 10).expect("an object"));
        match random.index(6) {
            0 => self.join(["a", "b", "c"][random.index(3)].into(), new_meta(None)),
            1 | 2 if !self.present.is_empty() => {
                let (key, meta) = self.present.remove(random.index(self.present.len()));
                self.pending.leave(&key, &meta);
                self.gone.push((key, meta));
            }
            3 if !self.present.is_empty() => {
                let (key, before) = self.present.remove(random.index(self.present.len()));
                let after = new_meta(Some(before.phx_ref()));
                self.pending.update(&key, &before, &after);
                self.present.push((key, after));
            }
            // A node that was down is back, with the same presence.
            4 if !self.gone.is_empty() => {
                let (key, meta) = self.gone.remove(random.index(self.gone.len()));
                self.join(key, meta);
            }
            _ => self.pending.note_list(),
        }
    }

    fn join(&mut self, key: PresenceKey, meta: Meta) {
        self.pending.join(&key, &meta);
        self.present.push((key, meta));
    }

    fn list(&self) -> Presences {
        Presences::grouped(
            self.present.iter().filter_map(|(key, meta)| Listed::new(key.clone(), [meta.clone()].into_iter())),
        )
    }
}

fn entries(list: &Presences) -> impl Iterator<Item = (String, PhxRef)> {
    list.iter().flat_map(|listed| listed.metas().iter().map(|meta| (listed.key().to_owned(), meta.phx_ref())))
}

#[tokio::test(start_paused = true)]
async fn ch_t15_the_diffs_of_a_slow_tracker_add_up_to_the_true_list() {
    let refs = Refs::new();
    for seed in 0..200 {
        let mut random = SeededRandom::new(seed);
        let (sender, mut calls) = mpsc::unbounded_channel();
        let runner = Arc::new(TrackerRunner::new(TopicPattern::parse("*").unwrap(), SlowTracker(sender)));
        let mut topic = ChangingTopic::default();
        let mut task = None;
        let mut known = BTreeSet::new();
        for _ in 0..30 {
            (0..random.index(8)).for_each(|_| topic.change(&mut random, &refs));
            let JoinsAndLeaves { joins, leaves } = topic.pending.take();
            let diff = PresenceDiff { topic: "page:1".into(), joins, leaves };
            task = runner.notify(&diff, &topic.list(), Duration::from_secs(5)).map(Box::pin).or(task);
            if random.chance(60) {
                continue;
            }
            // Renew tokio's budget, so that one poll always reaches the tracker.
            yield_now().await;
            task.take_if(|task| poll_once(task).is_ready());
            while let Ok((diff, presences)) = calls.try_recv() {
                assert!(entries(diff.leaves()).all(|left| known.remove(&left)), "seed {seed}: a leave without a join");
                assert!(entries(diff.joins()).all(|joined| known.insert(joined)), "seed {seed}: a second join");
                assert_eq!(known, entries(&presences).collect(), "seed {seed}");
            }
            assert_eq!(known, entries(&topic.list()).collect(), "seed {seed}");
            assert_eq!(runner.waiting.lock().views.is_empty(), known.is_empty(), "seed {seed}");
        }
    }
}
