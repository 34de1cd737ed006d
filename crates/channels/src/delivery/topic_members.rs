//! The members of one topic on one worker. A broadcast visits all of them, but a join, a leave or a kick does not.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use wingbeat_transport::workers::ConnectionId;

use super::member::{DeliveryLane, ListSize, Member, MemberId};
use crate::serializers::{MAX_SERIALIZERS, SerializerSet};

/// The number of a member within its topic, so that it can be removed without a search. It stores the index plus one,
/// so that an `Option<MemberIndex>` needs no extra space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberIndex(NonZeroU32);

impl MemberIndex {
    pub(super) const FIRST: Self = Self(NonZeroU32::MIN);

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
    /// The index of each member. It is empty until the first kick, because most topics never need it.
    by_id: BTreeMap<MemberId, MemberIndex>,
}

/// The value in `MemberTable::places` for an index that no member has.
const VACANT: u32 = u32::MAX;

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

    pub(super) fn get(&self, index: MemberIndex) -> Option<Member> {
        match self {
            Self::One(member) => Some(*member),
            Self::Many(many) => many.place(index).map(|place| many.members[place]),
        }
    }

    pub(super) fn insert(&mut self, member: Member) -> MemberIndex {
        if let Self::One(first) = self {
            let mut many = MemberTable::default();
            // The first member keeps its index, because the table also starts with index 0.
            many.insert(*first);
            *self = Self::Many(Box::new(many));
        }
        match self {
            Self::Many(many) => many.insert(member),
            Self::One(_) => unreachable!("made many above"),
        }
    }

    /// The members that are channels of `connection`.
    pub(super) fn channels_of(&mut self, connection: ConnectionId) -> Vec<MemberIndex> {
        let channels = MemberId::channels_of(connection);
        match self {
            Self::One(member) if channels.contains(&member.id) => vec![MemberIndex::FIRST],
            Self::One(_) => Vec::new(),
            Self::Many(many) => many.by_id().range(channels).map(|(_, index)| *index).collect(),
        }
    }

    pub(super) fn note_list(&mut self, index: MemberIndex, size: ListSize) {
        match self {
            Self::One(member) => member.list = Some(size),
            Self::Many(many) => {
                let Some(place) = many.place(index) else { return };
                many.members[place].list = Some(size);
            }
        }
    }

    /// Stops all broadcasts to a member.
    pub(super) fn mute(&mut self, index: MemberIndex) {
        match self {
            Self::One(member) => member.lane = DeliveryLane::MUTED,
            Self::Many(many) => {
                let Some(place) = many.place(index) else { return };
                if std::mem::replace(&mut many.members[place].lane, DeliveryLane::MUTED) == DeliveryLane::FAST {
                    many.special_count += 1;
                }
            }
        }
    }
}

impl MemberTable {
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// Where a member is in `members`.
    fn place(&self, index: MemberIndex) -> Option<usize> {
        let place = *self.places.get(index.get())?;
        (place != VACANT).then_some(place as usize)
    }

    fn by_id(&mut self) -> &BTreeMap<MemberId, MemberIndex> {
        if self.by_id.is_empty() {
            let indexes = self.indexes.iter().copied().map(MemberIndex::new);
            self.by_id = self.members.iter().map(|member| member.id).zip(indexes).collect();
        }
        &self.by_id
    }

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
        if !self.by_id.is_empty() {
            self.by_id.insert(member.id, MemberIndex::new(index));
        }
        MemberIndex::new(index)
    }

    /// Removes a member, and moves the last member into its slot of `members`.
    pub(super) fn remove(&mut self, index: MemberIndex) {
        let Some(place) = self.place(index) else { return };
        self.places[index.get()] = VACANT;
        let member = self.members.swap_remove(place);
        self.indexes.swap_remove(place);
        self.by_id.remove(&member.id);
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
