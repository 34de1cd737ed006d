//! Keeps a copy of the ledger (who is online, and which reports are queued) on every node, so that any node can
//! continue the reports. This file does no IO.
//!
//! The reporting node sends its new entries to all nodes. Every node announces which version of the ledger it has. A
//! node that is behind, because it is new or has missed a message, asks for a whole copy.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wingbeat_phoenix::Payload;

use super::ledger::{LedgerEntry, ReportLedger};
use super::output::{OnlineLogLine, OnlineOutput};
use crate::presence::PresenceKey;
use crate::times::ONLINE_GONE_AFTER;

/// A node that is behind requests a copy of the [`ReportLedger`]. If the next part of the copy does not arrive within
/// this time, the node asks again.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// The most bytes that a [`LedgerMessage`] takes without its list `entries`.
const HEAD_BYTES: usize = 256;

/// This node's copy of the ledger: who is reported online, and which reports are queued. It is kept equal to the copies
/// of the other nodes; see the [module](self).
#[derive(Default)]
pub(super) struct LedgerReplica {
    ledger: ReportLedger,
    version: LedgerVersion,
    /// The time of the newest change that any node has queued, in microseconds since 1970.
    newest_micros: Option<u64>,
    /// Entries that this node has applied to `ledger` but not sent to the other nodes. `version` does not include them
    /// yet.
    unsent: Vec<LedgerEntry>,
    /// The users for whom the state file may be out of date; `None` without a state file.
    pub(super) unstored: Option<BTreeSet<PresenceKey>>,
    peers: BTreeMap<Box<str>, LedgerPeer>,
    /// The earliest time at which this node asks for a whole copy again.
    asks_from: Duration,
    has_cluster: bool,
}

/// The version of a [`ReportLedger`]. If the copies of two nodes differ, the one with the greater version replaces the
/// other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct LedgerVersion {
    /// Grows whenever a node takes over reporting who is online.
    generation: u64,
    updates: u64,
    /// Chosen at random when a node begins to report who is online without a [`ReportLedger`] from an earlier node.
    /// Ledgers with different ids have no reports in common.
    ledger_id: u64,
}

/// A message with which nodes keep their copies of the [`ReportLedger`] equal. Nodes of different releases must agree
/// on its JSON.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum LedgerMessage {
    Status {
        version: LedgerVersion,
        is_reporting: bool,
    },
    Update {
        from: LedgerVersion,
        to: LedgerVersion,
        entries: Vec<LedgerEntry>,
    },
    Ask(()),
    Copy {
        version: LedgerVersion,
        part: usize,
        is_last: bool,
        entries: Vec<LedgerEntry>,
        // The time of the newest change, if any. The entries lack the changes that are already reported.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        newest_micros: Option<u64>,
    },
    // Users who have come online, but are not in the `ReportLedger` with this `version`. Each entry is a
    // `LedgerEntry::Online`. If `version` is `None`, the users are from a ledger with another id, and apply to every
    // version.
    Arrivals {
        version: Option<LedgerVersion>,
        entries: Vec<LedgerEntry>,
    },
    Goodbye(()),
}

#[derive(Default)]
struct LedgerPeer {
    version: LedgerVersion,
    is_reporting: bool,
    heard_at: Duration,
    incoming: Option<PartialCopy>,
}

struct PartialCopy {
    ledger: ReportLedger,
    version: LedgerVersion,
    next_part: usize,
}

/// How a message of another node has changed this node's [`ReportLedger`].
pub(super) enum LedgerEffect {
    None,
    /// The ledger is unchanged, but these users have come online and are not in it yet.
    Arrived(Vec<PresenceKey>),
    /// The message has added entries to the ledger, which queue an "online" report for these users.
    Updated(Vec<PresenceKey>),
    /// The message has replaced the whole ledger. With `is_first`, this node had no ledger before.
    Replaced {
        is_first: bool,
        /// The users whom the application may believe online, although the new ledger does not know that.
        missing: Vec<PresenceKey>,
    },
}

impl LedgerReplica {
    pub(super) fn new(has_cluster: bool) -> Self {
        Self { has_cluster, ..Self::default() }
    }

    pub(super) fn ledger(&self) -> &ReportLedger {
        &self.ledger
    }

    pub(super) fn newest_micros(&self) -> Option<u64> {
        self.newest_micros
    }

    /// Whether this node has a [`ReportLedger`] that some node has used for reporting, instead of the empty one with
    /// which it started.
    pub(super) fn has_begun(&self) -> bool {
        self.version != LedgerVersion::default()
    }

    pub(super) fn is_behind(&self) -> bool {
        self.peers.values().any(|peer| peer.version > self.version)
    }

    pub(super) fn is_alone(&self) -> bool {
        self.peers.is_empty()
    }

    pub(super) fn is_another_reporting(&self) -> bool {
        self.peers.values().any(|peer| peer.is_reporting)
    }

    /// Call this when this node begins to report who is online. `generation` is the number that the broker has given to
    /// its election. Returns a number that is greater than that of each earlier call.
    pub(super) fn begin(&mut self, generation: u64, random: u64, output: &mut OnlineOutput) -> u64 {
        let generation = generation.max(self.version.generation.saturating_add(1));
        let ledger_id = if self.has_begun() { self.version.ledger_id } else { random };
        self.send_update(LedgerVersion { generation, updates: 0, ledger_id }, Vec::new(), output);
        generation
    }

    /// Applies `entry` to this node's [`ReportLedger`], and queues it for the other nodes. Only the node that reports
    /// who is online may call this.
    pub(super) fn write(&mut self, entry: LedgerEntry) {
        if self.has_cluster {
            self.unsent.push(entry.clone());
        }
        self.note_unstored(entry.id());
        self.apply(entry);
    }

    pub(super) fn note_unstored(&mut self, id: &str) {
        if let Some(unstored) = &mut self.unstored {
            unstored.insert(id.into());
        }
    }

    /// Sends the other nodes the entries that [`write`](Self::write) has queued.
    pub(super) fn flush(&mut self, output: &mut OnlineOutput) {
        let mut unsent = std::mem::take(&mut self.unsent).into_iter().peekable();
        while unsent.peek().is_some() {
            let entries = output.take_part(&mut unsent);
            self.send_update(LedgerVersion { updates: self.version.updates + 1, ..self.version }, entries, output);
        }
    }

    pub(super) fn handle_tick(&mut self, is_reporting: bool, now: Duration, output: &mut OnlineOutput) {
        self.flush(output);
        output.send(None, &LedgerMessage::Status { version: self.version, is_reporting });
        self.peers.retain(|_, peer| now <= peer.heard_at + ONLINE_GONE_AFTER);
        // Prefer to ask the reporting node for a copy of the ledger, because its next update applies to the version of
        // that copy.
        let ahead = self.peers.iter().filter(|(_, peer)| peer.version > self.version);
        match ahead.max_by_key(|(_, peer)| (peer.is_reporting, peer.version, peer.heard_at)) {
            Some((node, _)) if now >= self.asks_from => {
                output.send(Some(node), &LedgerMessage::Ask(()));
                self.asks_from = now + ASK_AGAIN_AFTER;
            }
            Some(_) => {}
            None => self.asks_from = now,
        }
    }

    pub(super) fn handle_message(
        &mut self,
        node: &str,
        message: LedgerMessage,
        now: Duration,
        output: &mut OnlineOutput,
    ) -> LedgerEffect {
        self.flush(output);
        let peer = self.peers.entry(node.into()).or_default();
        peer.heard_at = now;
        match message {
            LedgerMessage::Status { version, is_reporting } => {
                peer.version = version;
                peer.is_reporting = is_reporting;
            }
            LedgerMessage::Update { from, to, entries } if from == self.version => {
                let effect = LedgerEffect::Updated(entries.iter().filter_map(LedgerEntry::online_id).collect());
                for entry in entries {
                    self.apply(entry);
                }
                self.version = to;
                return effect;
            }
            // The update does not follow the version of this node. If the sender is ahead, a later tick asks for a
            // whole copy.
            LedgerMessage::Update { to, .. } => peer.version = to,
            LedgerMessage::Ask(()) => self.send_copy(Some(node), output),
            LedgerMessage::Copy { version, part, is_last, entries, newest_micros } => {
                if part == 0 {
                    peer.incoming = Some(PartialCopy { ledger: ReportLedger::default(), version, next_part: 0 });
                }
                let Some(mut copy) = peer.incoming.take() else { return LedgerEffect::None };
                let is_next_part = copy.version == version && copy.next_part == part;
                if !is_next_part || version <= self.version {
                    return LedgerEffect::None;
                }
                self.newest_micros = self.newest_micros.max(newest_micros);
                for entry in entries {
                    copy.ledger.apply(entry);
                }
                if is_last {
                    return self.replace(copy.ledger, version, output);
                }
                peer.incoming = Some(PartialCopy { next_part: part + 1, ..copy });
                self.asks_from = now + ASK_AGAIN_AFTER;
            }
            LedgerMessage::Arrivals { version, entries } if version.is_none_or(|version| version == self.version) => {
                return LedgerEffect::Arrived(entries.iter().filter_map(LedgerEntry::online_id).collect());
            }
            LedgerMessage::Arrivals { .. } => {}
            LedgerMessage::Goodbye(()) => {
                self.peers.remove(node);
            }
        }
        LedgerEffect::None
    }

    /// Announces that this node shuts down. Before that, sends all nodes a copy of the [`ReportLedger`], and the
    /// `arrivals`: users who have come online and have no queued report yet. Both are sent even if no other node is
    /// known, because a node may have just started, and have neither.
    pub(super) fn say_goodbye(&mut self, arrivals: impl Iterator<Item = PresenceKey>, output: &mut OnlineOutput) {
        self.flush(output);
        if self.has_cluster {
            self.send_copy(None, output);
            output.send_arrivals(Some(self.version), arrivals);
            output.send(None, &LedgerMessage::Goodbye(()));
        }
    }

    fn apply(&mut self, entry: LedgerEntry) {
        self.newest_micros = entry.micros().or(self.newest_micros);
        self.ledger.apply(entry);
    }

    /// Replaces the [`ReportLedger`] with a copy from another node. If the copy has another `ledger_id`, it was begun
    /// without the old ledger. All nodes then treat the users that only the old ledger has as newly online, so that
    /// those who have left are reported offline afterwards.
    fn replace(&mut self, ledger: ReportLedger, version: LedgerVersion, output: &mut OnlineOutput) -> LedgerEffect {
        let is_first = !self.has_begun();
        let mut missing = Vec::new();
        if !is_first && version.ledger_id != self.version.ledger_id {
            let leaving = self.ledger.waiting().filter(|id| !self.ledger.is_online(id));
            missing.extend(self.ledger.online().iter().chain(leaving).filter(|id| !ledger.is_online(id)).cloned());
            output.log_lines.push(OnlineLogLine::OtherLedger(missing.len()));
            output.send_arrivals(None, missing.iter().cloned());
        }
        self.ledger = ledger;
        self.version = version;
        LedgerEffect::Replaced { is_first, missing }
    }

    fn send_update(&mut self, to: LedgerVersion, entries: Vec<LedgerEntry>, output: &mut OnlineOutput) {
        let from = std::mem::replace(&mut self.version, to);
        output.send(None, &LedgerMessage::Update { from, to, entries });
    }

    fn send_copy(&self, to: Option<&str>, output: &mut OnlineOutput) {
        let mut unsent = self.ledger.entries().peekable();
        let newest_micros = self.newest_micros;
        for part in 0.. {
            let entries = output.take_part(&mut unsent);
            let is_last = unsent.peek().is_none();
            output.send(to, &LedgerMessage::Copy { version: self.version, part, is_last, entries, newest_micros });
            if is_last {
                return;
            }
        }
    }
}

impl OnlineOutput {
    fn send_arrivals(&mut self, version: Option<LedgerVersion>, ids: impl Iterator<Item = PresenceKey>) {
        let mut unsent = ids.map(|id| LedgerEntry::Online((*id).into())).peekable();
        while unsent.peek().is_some() {
            self.send(None, &LedgerMessage::Arrivals { version, entries: self.take_part(&mut unsent) });
        }
    }

    /// Takes as many entries as fit into a message, but at least one.
    fn take_part(&self, entries: &mut Peekable<impl Iterator<Item = LedgerEntry>>) -> Vec<LedgerEntry> {
        let max = self.max_message_bytes;
        let mut part = Vec::new();
        let mut bytes = HEAD_BYTES;
        while let Some(entry) = entries.next_if(|entry| part.is_empty() || bytes + entry.max_json_bytes() <= max) {
            bytes += entry.max_json_bytes();
            part.push(entry);
        }
        part
    }

    fn send(&mut self, to: Option<&str>, message: &LedgerMessage) {
        self.messages.push((to.map(Into::into), Payload::json(message).expect("strings and numbers")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json() {
        for json in [
            r#"{"status":{"version":V,"is_reporting":true}}"#,
            r#"{"update":{"from":V,"to":V,"entries":[{"queued":{"id":"7","is_online":true,"micros":1,"key":"a"}}]}}"#,
            r#"{"update":{"from":V,"to":V,"entries":[{"reported":"7"}]}}"#,
            r#"{"ask":null}"#,
            r#"{"copy":{"version":V,"part":0,"is_last":true,"entries":[{"online":"7"}]}}"#,
            r#"{"copy":{"version":V,"part":0,"is_last":true,"entries":[],"newest_micros":1}}"#,
            r#"{"arrivals":{"version":V,"entries":[{"online":"7"}]}}"#,
            r#"{"arrivals":{"version":null,"entries":[{"online":"7"}]}}"#,
            r#"{"goodbye":null}"#,
        ] {
            let json = json.replace('V', r#"{"generation":1,"updates":2,"ledger_id":3}"#);
            assert_eq!(serde_json::to_string(&serde_json::from_str::<LedgerMessage>(&json).unwrap()).unwrap(), json);
        }
    }
}
