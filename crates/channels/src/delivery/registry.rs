//! The members of topics on one worker. Only the worker's thread uses it, so there is no lock.
//!
//! A *member* is a channel in its own topic, or a socket in the topic that is named after its id. A *listener* is a
//! channel that has subscribed to another topic, and gets that topic's broadcasts in `handle_info`. A member's *lane*
//! is the number of its delivery rules, which say for each event how a broadcast reaches the member.

use std::cell::{OnceCell, RefCell};
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::ConnectionId;

use super::interests::{Interest, KeptInterests};
use super::member::{DeliveryLane, ListSize, Member, MemberId};
use super::stale_lists::StaleLists;
use super::topic_members::{MemberIndex, TopicMembers};
use super::when_slow::SlowPolicy;
use crate::access::SessionId;
use crate::maps::shrink;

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
    /// The connections whose token has a session.
    sessions: RefCell<HashMap<ConnectionId, SessionId>>,
    pub(crate) stale_lists: StaleLists,
}

impl Registry {
    pub(crate) fn session(&self, connection: ConnectionId) -> SessionId {
        self.sessions.borrow().get(&connection).copied().unwrap_or(SessionId::NONE)
    }

    pub(crate) fn set_session(&self, connection: ConnectionId, session: SessionId) {
        let mut sessions = self.sessions.borrow_mut();
        if session != SessionId::NONE {
            sessions.insert(connection, session);
        } else if !sessions.is_empty() {
            sessions.remove(&connection);
            shrink(&mut sessions);
        }
    }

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
        members.insert(member)
    }

    /// Removes a member, and returns it.
    pub(crate) fn unsubscribe(&self, topic: &Topic, index: MemberIndex) -> Option<Member> {
        let mut topics = self.topics.borrow_mut();
        let members = topics.get_mut(topic)?;
        let member = members.get(index)?;
        if member.list.is_some() {
            self.stale_lists.forget(member.id);
        }
        if let TopicMembers::Many(many) = members
            && many.len() > 1
        {
            many.remove(index);
        } else {
            self.interests.get().expect("the first member has set it").end(topic);
            topics.remove(topic);
            shrink(&mut topics);
        }
        Some(member)
    }

    /// Stops all broadcasts to the channel of `connection` in `topic`, which is about to be unsubscribed.
    pub(super) fn mute(&self, topic: &Topic, connection: ConnectionId) {
        if let Some(members) = self.topics.borrow_mut().get_mut(topic) {
            for index in members.channels_of(connection) {
                members.mute(index);
            }
        }
    }

    /// As [`mute`](Self::mute), for the member with this index. Does nothing if the index no longer belongs to `id`.
    pub(crate) fn mute_one(&self, topic: &Topic, index: MemberIndex, id: MemberId) {
        if let Some(members) = self.topics.borrow_mut().get_mut(topic)
            && members.get(index).is_some_and(|member| member.id == id)
        {
            members.mute(index);
        }
    }

    /// Records that a member's client got a presence list of this size.
    pub(crate) fn note_list(&self, topic: &Topic, index: MemberIndex, size: ListSize) {
        if let Some(members) = self.topics.borrow_mut().get_mut(topic) {
            members.note_list(index, size);
        }
    }

    /// The member with this index in `topic`.
    pub(crate) fn member(&self, topic: &Topic, index: MemberIndex) -> Option<Member> {
        self.topics.borrow().get(topic)?.get(index)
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

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::delivery::Interests;
    use crate::delivery::{SOCKET, WhenSlow};
    use crate::serializers::{SerializerId, Serializers};
    use proptest::prelude::*;
    use std::sync::{Arc, mpsc};
    use wingbeat_phoenix::{Serializer, V1Json, V2Json};
    use wingbeat_transport::in_memory::{MemoryLimits, memory};
    use wingbeat_transport::mount::Upgrade;
    use wingbeat_transport::workers::ConnectionId;
    use wingbeat_transport::{Config, Context, Handler, Message, Server, SocketOptions};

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
        let [id] = connections();
        id
    }

    fn connections<const N: usize>() -> [ConnectionId; N] {
        let (_, running) = Server::new(Config::default().with_threads(1)).into_service().expect("a worker");
        let workers = running.workers();
        std::array::from_fn(|_| {
            let (sender, opened) = mpsc::channel();
            let upgrade = Upgrade::without_handshake(Box::new(IdReporter(sender)), Arc::new(SocketOptions::default()));
            let (stream, _client) = memory(MemoryLimits::default());
            workers.open(workers.ids().next().expect("one"), upgrade, stream).expect("there is space");
            opened.recv().expect("it opens")
        })
    }

    /// A member whose serializer and delivery rules depend on `instance`.
    fn member(connection: ConnectionId, instance: u32, serializers: [SerializerId; 2]) -> Member {
        let lane = if instance.is_multiple_of(3) { DeliveryLane(1) } else { DeliveryLane::FAST };
        let id = MemberId { connection, instance };
        Member::new(id, serializers[instance as usize % 2], lane)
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
            let member = Member::new(MemberId { connection, instance }, serializer, lane);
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
    fn a_kick_mutes_only_its_connection_also_after_joins_and_leaves() {
        let registry = Registry::default();
        let topic = Topic::from("room:1");
        let interests = Arc::<Interests>::default();
        let serializer = SerializerId::all().next().expect("one");
        let join = |connection, instance| {
            let member = Member::new(MemberId { connection, instance }, serializer, DeliveryLane::FAST);
            registry.subscribe(&topic, member, interests.add(&topic, 0))
        };
        let is_muted = |index| registry.member(&topic, index).expect("a member").lane == DeliveryLane::MUTED;
        let [ann, bob, cleo] = connections();
        let socket = join(ann, SOCKET);
        registry.mute(&topic, ann);
        let first = [join(ann, 1), join(bob, 1)];
        registry.mute(&topic, ann);
        assert_eq!(first.map(is_muted), [true, false]);

        // Cleo gets the index that Ann has had.
        registry.unsubscribe(&topic, first[0]);
        let later = [join(cleo, 1), join(ann, 2)];
        registry.mute(&topic, ann);
        assert_eq!(later.map(is_muted), [false, true]);
        assert!(!is_muted(socket));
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
