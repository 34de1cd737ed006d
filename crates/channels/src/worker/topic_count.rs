//! Counts the members and subscriptions of each topic.

use std::collections::BTreeMap;

use tokio::sync::mpsc;
use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::Turn;

use super::deliveries::Deliveries;
use super::event::WorkerEvent;
use super::local::LocalDelivery;
use super::post;
use crate::delivery::WorkerSet;

/// The number of members and subscriptions in a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TopicCount {
    /// The topic, or a socket's ID.
    pub topic: Topic,
    /// The number of joined channels, or the number of sockets with this ID.
    pub members: usize,
    /// The number of [`Subscription`](crate::Subscription)s, plus subscriptions made by channels that have joined a
    /// different topic.
    pub subscriptions: usize,
}

/// All topics with members or subscriptions on this node, sorted.
pub(crate) async fn count_topics(local: &LocalDelivery) -> Vec<TopicCount> {
    let of_tasks = local.subscribers.counts().into_iter();
    let mut counts: Vec<_> = of_tasks.map(|(topic, subscriptions)| (topic, 0, subscriptions)).collect();
    let (sender, mut answers) = mpsc::unbounded_channel();
    // A worker that has ended drops its sender, so the loop below ends in any case.
    let _ = local.post_if_started(WorkerSet::ALL, move || WorkerEvent::Count(sender.clone()));
    while let Some(answer) = answers.recv().await {
        counts.extend(answer);
    }
    add_up(counts.into_iter().map(|(topic, members, subscriptions)| TopicCount { topic, members, subscriptions }))
}

/// The number of channels in `topic` on this node; `None` if a worker has ended, or its inbox is full.
pub(crate) async fn count_members(local: &LocalDelivery, topic: &Topic) -> Option<usize> {
    let workers = local.workers()?;
    let (sender, mut answers) = mpsc::unbounded_channel();
    for worker in workers.ids() {
        let sender = sender.clone();
        let topic = topic.clone();
        let count = move |turn: &mut Turn| {
            let _ = sender.send(Deliveries::of(turn).count_members(&topic));
        };
        post::question(workers, worker, count).ok()?;
    }
    drop(sender);
    let mut members = 0;
    for _ in 0..workers.len() {
        members += answers.recv().await?;
    }
    Some(members)
}

/// Returns one count for each topic, sorted.
pub(crate) fn add_up(counts: impl IntoIterator<Item = TopicCount>) -> Vec<TopicCount> {
    let mut sums = BTreeMap::<Topic, (usize, usize)>::new();
    for TopicCount { topic, members, subscriptions } in counts {
        let (all_members, all_subscriptions) = sums.entry(topic).or_default();
        *all_members += members;
        *all_subscriptions += subscriptions;
    }
    sums.into_iter().map(|(topic, (members, subscriptions))| TopicCount { topic, members, subscriptions }).collect()
}
