//! The members of topics on one worker. Only the worker's thread uses it, so there is no lock.
//!
//! A *member* is a channel in its own topic, or a socket in the topic that is named after its id. A *listener* is a
//! channel that has subscribed to another topic, and gets that topic's broadcasts in `handle_info`. A member's *lane*
//! is the number of its delivery rules, which say for each event how a broadcast reaches the member.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::num::NonZeroU32;
use std::sync::{Arc, Weak};

use wingbeat_phoenix::Topic;

use super::interests::{Interest, KeptInterests, shrink};
use super::member::{DeliveryLane, Member, MemberId};
use super::when_slow::SlowPolicy;
use crate::serializers::{MAX_SERIALIZERS, SerializerSet};

/// The number of a member within its topic, so that it can be removed without a search. It stores the index plus one,
/// so that an `Option<MemberIndex>` needs no extra space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberIndex(NonZeroU32);

impl MemberIndex {
    const FIRST: Self = Self(NonZeroU32::MIN);

    fn new(index: u32) -> Self {
        Self(NonZeroU32::MIN.saturating_add(index))
    }

    fn get(self) -> usize {
        self.0.get() as usize - 1
    }
}

/// The members of one topic. Most topics have one member, and need no table.
#[derive(Debug)]
pub(crate) enum TopicMembers {
    One(Member),
    Many(Box<MemberTable>),
}

/// The members of a topic that has more than one. They are contiguous in memory, because a broadcast iterates over all
/// of them.
#[derive(Debug, Default)]
pub(crate) struct MemberTable {
    members: Vec<Member>,
    /// The [`MemberIndex`] of each member, in the order of `members`.
    indexes: Vec<u32>,
    /// For each [`MemberIndex`], where its member is in `members`; [`VACANT`] if the index is unused.
    places: Vec<u32>,
    /// The unused indexes, which new members get first.
    vacant: Vec<u32>,
    /// The number of members that are muted or have delivery rules, so that not every broadcast goes directly to them.
    special_count: u32,
    /// The number of members for each serializer.
    count_by_serializer: [u32; MAX_SERIALIZERS],
    /// The serializers that have members.
    serializers: SerializerSet,
}

/// The value in `MemberTable::places` for an index that no member has.
const VACANT: u32 = u32::MAX;

/// The subscriptions of a channel to a topic other than its own.
#[derive(Debug)]
struct ListeningChannel {
    /// The subscriptions have ended once the channel has dropped the `Arc` behind this reference.
    wanted: Weak<()>,
    /// How many times the channel has subscribed. It gets each broadcast that often.
    copies: usize,
}

/// The delivery rules that the members of one [`DeliveryLane`] share: which events do not simply go to their
/// connections.
#[derive(Clone, Debug)]
struct LaneRules {
    /// Events that go through the channel's `handle_out`.
    intercepts: &'static [&'static str],
    /// Events that the client does not get.
    deaf_to: &'static [&'static str],
    /// The route's policy for slow clients, if they may miss broadcasts.
    slow: Option<Arc<SlowPolicy>>,
}

impl LaneRules {
    fn is_same(&self, other: &Self) -> bool {
        let is_same_slow = match (&self.slow, &other.slow) {
            (None, None) => true,
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            _ => false,
        };
        is_same_slow && self.intercepts == other.intercepts && self.deaf_to == other.deaf_to
    }

    fn path(&self, event: &str) -> DeliveryPath {
        if self.deaf_to.contains(&event) {
            DeliveryPath::Nowhere
        } else if self.intercepts.contains(&event) {
            DeliveryPath::ThroughChannel
        } else if self.slow.as_ref().is_some_and(|slow| slow.may_drop(event)) {
            DeliveryPath::Droppable
        } else {
            DeliveryPath::Direct
        }
    }
}

/// How a broadcast reaches a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryPath {
    Direct,
    /// Directly, but it may be dropped if the client is slow.
    Droppable,
    ThroughChannel,
    Nowhere,
}

/// The members of all topics on one worker.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    topics: RefCell<HashMap<Topic, TopicMembers>>,
    /// Ends the worker's registration for a topic when its last member leaves. Each topic in `topics` has one
    /// registration.
    interests: OnceCell<KeptInterests>,
    /// By topic, the channels that have subscribed to it besides their own topic.
    listeners: RefCell<HashMap<Topic, HashMap<MemberId, ListeningChannel>>>,
    /// The sets of delivery rules that members use. A [`DeliveryLane`] with the number n refers to the index n - 1.
    rules: RefCell<Vec<LaneRules>>,
}

impl Registry {
    /// Adds a member. `interest` is this worker's registration for the broadcasts of `topic`.
    pub(crate) fn subscribe(&self, topic: &Topic, member: Member, interest: Interest) -> MemberIndex {
        let mut topics = self.topics.borrow_mut();
        let Some(members) = topics.get_mut(topic) else {
            topics.insert(topic.clone(), TopicMembers::One(member));
            // `set` fails after the first topic, which is fine: one handle ends the registrations for all topics of a
            // worker.
            let _ = self.interests.set(interest.keep());
            return MemberIndex::FIRST;
        };
        if let TopicMembers::One(first) = members {
            let mut many = MemberTable::default();
            // The first member keeps its index, because the table also starts with index 0.
            many.insert(*first);
            *members = TopicMembers::Many(Box::new(many));
        }
        match members {
            TopicMembers::Many(many) => many.insert(member),
            TopicMembers::One(_) => unreachable!("made many above"),
        }
    }

    pub(crate) fn unsubscribe(&self, topic: &Topic, index: MemberIndex) {
        let mut topics = self.topics.borrow_mut();
        let is_empty = match topics.get_mut(topic) {
            None => return,
            Some(TopicMembers::One(_)) => true,
            Some(TopicMembers::Many(many)) => {
                many.remove(index);
                many.members.is_empty()
            }
        };
        if is_empty {
            self.interests.get().expect("the first member has set it").end(topic);
            topics.remove(topic);
            shrink(&mut topics);
        }
    }

    /// Stops all broadcasts to the members of `topic` that are about to be unsubscribed.
    pub(super) fn mute(&self, topic: &Topic, is_leaving: impl Fn(MemberId) -> bool) {
        match self.topics.borrow_mut().get_mut(topic) {
            Some(TopicMembers::One(member)) if is_leaving(member.id) => member.lane = DeliveryLane::MUTED,
            Some(TopicMembers::Many(many)) => {
                for member in many.members.iter_mut().filter(|member| is_leaving(member.id)) {
                    if member.lane == DeliveryLane::FAST {
                        many.special_count += 1;
                    }
                    member.lane = DeliveryLane::MUTED;
                }
            }
            Some(TopicMembers::One(_)) | None => {}
        }
    }

    /// As [`mute`](Self::mute), for the member with this index. Does nothing if the index no longer belongs to `id`.
    pub(crate) fn mute_one(&self, topic: &Topic, index: MemberIndex, id: MemberId) {
        match self.topics.borrow_mut().get_mut(topic) {
            Some(TopicMembers::One(member)) if member.id == id => member.lane = DeliveryLane::MUTED,
            Some(TopicMembers::Many(many)) => {
                let place = many.places.get(index.get()).copied().unwrap_or(VACANT);
                if let Some(member) = many.members.get_mut(place as usize)
                    && member.id == id
                {
                    if member.lane == DeliveryLane::FAST {
                        many.special_count += 1;
                    }
                    member.lane = DeliveryLane::MUTED;
                }
            }
            Some(TopicMembers::One(_)) | None => {}
        }
    }

    /// The member with this index in `topic`.
    pub(crate) fn member(&self, topic: &Topic, index: MemberIndex) -> Option<Member> {
        match self.topics.borrow().get(topic)? {
            TopicMembers::One(member) => Some(*member),
            TopicMembers::Many(many) => {
                let place = many.places.get(index.get()).filter(|place| **place != VACANT)?;
                many.members.get(*place as usize).copied()
            }
        }
    }

    /// Calls `visit` with every member of every topic.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Topic, &Member)) {
        for (topic, members) in &*self.topics.borrow() {
            for member in members.iter() {
                visit(topic, member);
            }
        }
    }

    /// Calls `visit` with the members of `topic`, which must not change meanwhile. `None` if there are none.
    pub(crate) fn visit<R>(&self, topic: &Topic, visit: impl FnOnce(&TopicMembers) -> R) -> Option<R> {
        self.topics.borrow().get(topic).map(visit)
    }

    /// Returns the number under which these delivery rules are stored, and stores them if they are new.
    pub(crate) fn lane(
        &self,
        intercepts: &'static [&'static str],
        deaf_to: &'static [&'static str],
        slow: Option<&Arc<SlowPolicy>>,
    ) -> DeliveryLane {
        if intercepts.is_empty() && deaf_to.is_empty() && slow.is_none() {
            return DeliveryLane::FAST;
        }
        let wanted = LaneRules { intercepts, deaf_to, slow: slow.cloned() };
        let mut rules = self.rules.borrow_mut();
        let found = rules.iter().position(|rules| rules.is_same(&wanted));
        let place = found.unwrap_or_else(|| {
            rules.push(wanted);
            rules.len() - 1
        });
        // The number fits, because an application has only a few sets of rules for each route.
        DeliveryLane(u16::try_from(place + 1).expect("fewer than 65,536 rules of events"))
    }

    /// How `event` reaches the members whose delivery rules have the number `lane`.
    pub(crate) fn path(&self, lane: DeliveryLane, event: &str) -> DeliveryPath {
        match lane {
            DeliveryLane::FAST => DeliveryPath::Direct,
            DeliveryLane::MUTED => DeliveryPath::Nowhere,
            DeliveryLane(number) => self.rules.borrow()[usize::from(number) - 1].path(event),
        }
    }

    /// Whether `event` goes directly to all `members`. Neighbouring members usually share their lane, so the rules are
    /// looked up only when the lane changes.
    #[inline]
    pub(crate) fn is_direct_for_all(&self, members: &TopicMembers, event: &str) -> bool {
        if !members.any_special() {
            return true;
        }
        let mut checked = DeliveryLane::FAST;
        for member in members.iter() {
            if member.lane != checked && self.path(member.lane, event) != DeliveryPath::Direct {
                return false;
            }
            checked = member.lane;
        }
        true
    }

    /// Whether `event` reaches the members whose delivery rules have the number `lane`, in any way.
    pub(crate) fn hears(&self, lane: DeliveryLane, event: &str) -> bool {
        self.path(lane, event) != DeliveryPath::Nowhere
    }

    /// The sets of delivery rules among `members` that allow dropping `event` for slow clients, each with its policy.
    /// Rules that only the members of other topics use are left out.
    pub(crate) fn dropping(&self, members: &TopicMembers, event: &str) -> Vec<(DeliveryLane, Arc<SlowPolicy>)> {
        let rules = self.rules.borrow();
        let mut lanes: Vec<DeliveryLane> = Vec::new();
        for lane in members.iter().map(|member| member.lane) {
            if lane != DeliveryLane::FAST && lane != DeliveryLane::MUTED && !lanes.contains(&lane) {
                lanes.push(lane);
            }
        }

        let mut dropping = Vec::new();
        for lane in lanes {
            let rules = &rules[usize::from(lane.0) - 1];
            if let Some(slow) = &rules.slow
                && rules.path(event) == DeliveryPath::Droppable
            {
                dropping.push((lane, slow.clone()));
            }
        }
        dropping
    }

    /// Subscribes the channel `member` to `topic`, besides its own topic. The subscription ends when the `Arc` behind
    /// `wanted` is dropped.
    pub(crate) fn listen(&self, topic: &Topic, member: MemberId, wanted: &Weak<()>) {
        if wanted.strong_count() == 0 {
            return;
        }
        let mut topics = self.listeners.borrow_mut();
        let listeners = topics.entry(topic.clone()).or_default();
        let listener =
            listeners.entry(member).or_insert_with(|| ListeningChannel { wanted: wanted.clone(), copies: 0 });
        if !listener.wanted.ptr_eq(wanted) {
            *listener = ListeningChannel { wanted: wanted.clone(), copies: 0 };
        }
        listener.copies += 1;
    }

    /// Ends all subscriptions of `member` to `topic`.
    pub(crate) fn stop_listening(&self, topic: &Topic, member: MemberId) {
        let mut topics = self.listeners.borrow_mut();
        let Some(listeners) = topics.get_mut(topic) else { return };
        listeners.remove(&member);
        if listeners.is_empty() {
            topics.remove(topic);
            shrink(&mut topics);
        }
    }

    /// Calls `tell` with the channel of each subscription to `topic`, and removes the subscriptions that have ended.
    pub(crate) fn listeners(&self, topic: &Topic, mut tell: impl FnMut(MemberId)) {
        let mut topics = self.listeners.borrow_mut();
        let Some(listeners) = topics.get_mut(topic) else { return };
        listeners.retain(|member, listener| {
            let is_wanted = listener.wanted.strong_count() > 0;
            if is_wanted {
                for _ in 0..listener.copies {
                    tell(*member);
                }
            }
            is_wanted
        });
        if listeners.is_empty() {
            topics.remove(topic);
        }
    }

    /// For each topic, the number of members and of subscriptions by channels of other topics, in this order. A topic
    /// that has both is listed twice, each time with 0 for the other number.
    pub(crate) fn counts(&self) -> Vec<(Topic, usize, usize)> {
        let members = self.topics.borrow();
        let members = members.iter().map(|(topic, members)| (topic.clone(), members.as_slice().len(), 0));
        let listeners = self.listeners.borrow();
        let listeners = listeners
            .iter()
            .map(|(topic, listeners)| (topic.clone(), 0, listeners.values().map(|listener| listener.copies).sum()));
        members.chain(listeners).collect()
    }
}

impl TopicMembers {
    pub(crate) fn as_slice(&self) -> &[Member] {
        match self {
            Self::One(member) => std::slice::from_ref(member),
            Self::Many(many) => &many.members,
        }
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Member> {
        self.as_slice().iter()
    }

    /// The serializers that the members use.
    pub(crate) fn serializers(&self) -> SerializerSet {
        match self {
            Self::One(member) => SerializerSet::from(member.serializer),
            Self::Many(many) => many.serializers,
        }
    }

    /// Whether any member is muted or has delivery rules, so that not every broadcast goes directly to all members.
    pub(crate) fn any_special(&self) -> bool {
        match self {
            Self::One(member) => member.lane != DeliveryLane::FAST,
            Self::Many(many) => many.special_count > 0,
        }
    }
}

impl MemberTable {
    fn insert(&mut self, member: Member) -> MemberIndex {
        if member.lane != DeliveryLane::FAST {
            self.special_count += 1;
        }
        self.count_by_serializer[member.serializer.index()] += 1;
        self.serializers.insert(member.serializer);
        let place = self.members.len() as u32;
        let index = self.vacant.pop().unwrap_or_else(|| {
            self.places.push(VACANT);
            self.places.len() as u32 - 1
        });
        self.places[index as usize] = place;
        self.members.push(member);
        self.indexes.push(index);
        MemberIndex::new(index)
    }

    /// Removes a member, and moves the last member into its slot of `members`.
    fn remove(&mut self, index: MemberIndex) {
        let Some(place) = self.places.get_mut(index.get()).filter(|place| **place != VACANT) else { return };
        let place = std::mem::replace(place, VACANT) as usize;
        let member = self.members.swap_remove(place);
        self.indexes.swap_remove(place);
        if let Some(moved) = self.indexes.get(place) {
            self.places[*moved as usize] = place as u32;
        }
        self.vacant.push(index.get() as u32);

        if member.lane != DeliveryLane::FAST {
            self.special_count -= 1;
        }
        let count = &mut self.count_by_serializer[member.serializer.index()];
        *count -= 1;
        if *count == 0 {
            self.serializers.remove(member.serializer);
        }
        if self.members.capacity() > 4 * self.members.len() + 64 {
            self.members.shrink_to_fit();
            self.indexes.shrink_to_fit();
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::delivery::Interests;
    use crate::delivery::WhenSlow;
    use crate::serializers::{SerializerId, Serializers};
    use proptest::prelude::*;
    use std::sync::{Arc, mpsc};
    use wingbeat_phoenix::{Serializer, V1Json, V2Json};
    use wingbeat_transport::{
        Config, ConnectionId, Context, Handler, MemoryLimits, Message, Server, SocketOptions, Upgrade, memory,
    };

    /// Reports the id of its connection.
    struct IdReporter(mpsc::Sender<ConnectionId>);

    impl Handler for IdReporter {
        fn handle_open(&mut self, cx: &mut Context<'_>) {
            let _ = self.0.send(cx.id());
        }

        fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}
    }

    /// The id of a real connection, for tests that need any `ConnectionId`.
    pub(crate) fn connection() -> ConnectionId {
        let (_, running) = Server::new(Config::default().with_threads(1)).into_service().expect("a worker");
        let (sender, opened) = mpsc::channel();
        let upgrade = Upgrade::without_handshake(Box::new(IdReporter(sender)), Arc::new(SocketOptions::default()));
        let workers = running.workers();
        let (stream, _client) = memory(MemoryLimits::default());
        workers.open(workers.ids().next().expect("one"), upgrade, stream).expect("there is space");
        opened.recv().expect("it opens")
    }

    /// A member whose serializer and delivery rules depend on `instance`.
    fn member(connection: ConnectionId, instance: u32, serializers: [SerializerId; 2]) -> Member {
        let lane = if instance.is_multiple_of(3) { DeliveryLane(1) } else { DeliveryLane::FAST };
        let id = MemberId { connection, instance };
        Member { id, serializer: serializers[instance as usize % 2], lane }
    }

    #[test]
    fn ch_g3_only_the_lanes_of_a_topic_are_walked() {
        let (registry, topic) = (Registry::default(), Topic::from("room:1"));
        let interests = Arc::<Interests>::default();
        let slow = || SlowPolicy { when_slow: WhenSlow::DropOldest, ..SlowPolicy::default() };
        let lanes: Vec<DeliveryLane> = (0..5).map(|_| registry.lane(&[], &[], Some(&Arc::new(slow())))).collect();
        let deaf = registry.lane(&[], &["tick"], Some(&Arc::new(slow())));
        let (table, connection) = (Serializers::default(), connection());
        let serializer = table.intern(&(Arc::new(V2Json) as Arc<dyn Serializer>)).expect("there is space");
        for (instance, lane) in (1..).zip([lanes[3], DeliveryLane::FAST, lanes[1], deaf, lanes[3]]) {
            let member = Member { id: MemberId { connection, instance }, serializer, lane };
            registry.subscribe(&topic, member, interests.add(&topic, 0));
        }
        let walked = |event| {
            let dropping = registry.visit(&topic, |members| registry.dropping(members, event)).expect("members");
            dropping.into_iter().map(|(lane, _)| lane).collect::<Vec<_>>()
        };
        assert_eq!(walked("tick"), [lanes[3], lanes[1]]);
        assert_eq!(walked("presence_diff"), []);
    }

    #[test]
    fn ch_p1_who_leaves_is_gone_and_who_stays_is_not() {
        let table = Serializers::default();
        let intern = |serializer: Arc<dyn Serializer>| table.intern(&serializer).expect("there is space");
        let both = [intern(Arc::new(V1Json)), intern(Arc::new(V2Json))];
        let connection = connection();
        let steps = prop::collection::vec((any::<bool>(), any::<prop::sample::Index>()), 0..200);
        proptest!(|(steps in steps)| {
            let (registry, topic) = (Registry::default(), Topic::from("room:1"));
            let interests = Arc::<Interests>::default();
            let mut present: Vec<(u32, MemberIndex)> = Vec::new();
            for (instance, (joins, whom)) in (1..).zip(steps) {
                if joins || present.is_empty() {
                    let (member, interest) = (member(connection, instance, both), interests.add(&topic, 0));
                    present.push((instance, registry.subscribe(&topic, member, interest)));
                } else {
                    let (_, index) = present.swap_remove(whom.index(present.len()));
                    registry.unsubscribe(&topic, index);
                }
                let mut expected: Vec<u32> = present.iter().map(|(instance, _)| *instance).collect();
                expected.sort_unstable();
                let found = registry.visit(&topic, |members| {
                    let mut found: Vec<u32> = members.iter().map(|member| member.id.instance).collect();
                    found.sort_unstable();
                    assert_eq!(members.any_special(), members.iter().any(|member| member.lane != DeliveryLane::FAST));
                    for serializer in both {
                        let speaks = members.iter().any(|member| member.serializer == serializer);
                        assert_eq!(members.serializers().any(|spoken| spoken == serializer), speaks);
                    }
                    found
                });
                assert_eq!(found.unwrap_or_default(), expected);
                assert_eq!(interests.workers(&topic).contains(0), !present.is_empty());
            }
        });
    }
}
