//! The changes that wait to be reported, and the users whose latest change says that they are online. Nodes that apply
//! the same entries have the same ledger. This file does no IO.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use wingbeat_transport::hooks::QueueAccount;

use super::change::ChangeRecord;
use crate::presence::PresenceKey;

/// The most memory that all queued changes may take, in bytes. A large node has no more, because all other nodes
/// keep a copy.
const MAX_QUEUE_BYTES: usize = 32 << 20;

/// The most queued changes of one user, so that a user whose reports always fail cannot fill the queue.
const MAX_CHANGES_PER_USER: usize = 16;

/// The record of who is reported online, and of the changes that still wait to be passed to the `Reporter`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ReportLedger {
    online: BTreeSet<PresenceKey>,
    /// The changes that wait to be reported, by user, the oldest first.
    queued: BTreeMap<PresenceKey, Vec<ChangeRecord>>,
    queued_bytes: usize,
}

/// One modification of a [`ReportLedger`]. The node that reports who is online sends these entries to the other nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum LedgerEntry {
    Queued(ChangeRecord),
    /// The oldest change of this user was reported.
    Reported(Box<str>),
    /// This user is online. Unlike `Queued`, this causes no report.
    Online(Box<str>),
}

impl ReportLedger {
    pub(super) fn is_online(&self, id: &str) -> bool {
        self.online.contains(id)
    }

    pub(super) fn online(&self) -> &BTreeSet<PresenceKey> {
        &self.online
    }

    /// The users with queued changes.
    pub(super) fn waiting(&self) -> impl ExactSizeIterator<Item = &PresenceKey> {
        self.queued.keys()
    }

    /// The queued changes of a user, the oldest first.
    pub(super) fn queued(&self, id: &str) -> &[ChangeRecord] {
        self.queued.get(id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// The changes get only half of what `account` allows, because they stay for as long as the reporter fails.
    pub(super) fn has_space_for(&self, id: &str, account: &QueueAccount) -> bool {
        self.queued_bytes + change_bytes(id) <= MAX_QUEUE_BYTES.min(account.max_bytes() / 2)
            && self.queued(id).len() < MAX_CHANGES_PER_USER
    }

    pub(super) fn apply(&mut self, entry: LedgerEntry) {
        match entry {
            LedgerEntry::Online(id) => {
                self.online.insert(id.into());
            }
            LedgerEntry::Queued(change) => {
                let id = PresenceKey::from(&*change.id);
                if change.is_online {
                    self.online.insert(id.clone());
                } else {
                    self.online.remove(&id);
                }
                self.queued_bytes += change_bytes(&id);
                self.queued.entry(id).or_insert_with(|| Vec::with_capacity(1)).push(change);
            }
            LedgerEntry::Reported(id) => {
                let Some(changes) = self.queued.get_mut(&*id) else { return };
                changes.remove(0);
                self.queued_bytes -= change_bytes(&id);
                if changes.is_empty() {
                    self.queued.remove(&*id);
                }
            }
        }
    }

    /// The modifications that turn an empty `ReportLedger` into a copy of this one.
    pub(super) fn entries(&self) -> impl Iterator<Item = LedgerEntry> {
        let online = self.online.iter().map(|id| LedgerEntry::Online((**id).into()));
        online.chain(self.queued.values().flatten().cloned().map(LedgerEntry::Queued))
    }
}

impl LedgerEntry {
    /// The id of the user.
    pub(super) fn id(&self) -> &str {
        match self {
            Self::Queued(ChangeRecord { id, .. }) | Self::Reported(id) | Self::Online(id) => id,
        }
    }

    /// The id of the user, if this entry says that the user is online.
    pub(super) fn online_id(&self) -> Option<PresenceKey> {
        match self {
            Self::Queued(ChangeRecord { id, is_online: true, .. }) | Self::Online(id) => Some((**id).into()),
            _ => None,
        }
    }

    /// The time of the change, if this entry queues one.
    pub(super) fn micros(&self) -> Option<u64> {
        if let Self::Queued(change) = self { Some(change.micros) } else { None }
    }

    /// An upper bound of the entry's size as JSON, in bytes. Each byte of the id may need an escape of six bytes.
    pub(super) fn max_json_bytes(&self) -> usize {
        match self {
            Self::Queued(change) => 6 * change.id.len() + 128,
            Self::Reported(id) | Self::Online(id) => 6 * id.len() + 16,
        }
    }
}

/// The memory of a queued change, including its entries in the maps, in bytes.
fn change_bytes(id: &str) -> usize {
    2 * id.len() + 256
}

#[cfg(test)]
mod tests {
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;

    #[test]
    fn the_queue_is_limited_in_bytes_also_in_a_copy() {
        let (mut ledger, mut copy, id) =
            (ReportLedger::default(), ReportLedger::default(), |user| format!("{user:0896}"));
        let account = ServerMemory::new(128 << 20).queue();
        for user in 0..5_000 {
            if ledger.has_space_for(&id(user), &account) {
                ledger.apply(LedgerEntry::Queued(ChangeRecord::new(&id(user), user % 2 == 0, u64::MAX, || 0)));
            }
        }
        assert_eq!(ledger.waiting().len(), (8 << 20) / 2_048);
        ledger.apply(LedgerEntry::Reported(id(0).into()));
        ledger.entries().for_each(|entry| copy.apply(entry));
        assert!(copy == ledger && copy.has_space_for(&id(0), &account) && copy.is_online(&id(0)));
    }

    #[test]
    fn no_entry_is_longer_than_it_says() {
        let id = "\0".repeat(100);
        for entry in [
            LedgerEntry::Queued(ChangeRecord::new(&id, false, u64::MAX, || 0)),
            LedgerEntry::Reported((*id).into()),
            LedgerEntry::Online(id.into()),
        ] {
            assert!(serde_json::to_string(&entry).unwrap().len() < entry.max_json_bytes());
        }
    }
}
