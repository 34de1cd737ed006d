//! Keeps the ledger of a cluster in the broker's records, and continues it after all nodes have stopped. This file does
//! no IO.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use super::{OnlineNode, ReportingRole, Standing};
use crate::online::change::ChangeRecord;
use crate::online::clock::next_micros;
use crate::online::ledger::LedgerEntry;
use crate::online::records::{LoadedLedger, RecordAnswer, RecordRequest};
use crate::presence::PresenceKey;

impl OnlineNode {
    /// Returns a request that the broker must get now. [`handle_record_answer`](Self::handle_record_answer) must follow.
    pub(in crate::online) fn poll_record_request(&mut self, standing: Standing) -> Option<RecordRequest> {
        let records = self.records.as_mut()?;
        if standing.lease.is_none() || standing.generation.is_none() {
            return None;
        }
        match self.role {
            ReportingRole::Elected(_) if !self.copies.has_begun() => records.poll_load(),
            ReportingRole::Reporting(_) => records.poll_store(self.copies.ledger(), self.now, &mut self.output),
            _ => None,
        }
    }

    pub(in crate::online) fn handle_record_answer(&mut self, answer: RecordAnswer) {
        if let Some(records) = &mut self.records {
            records.handle_answer(answer, self.now, &mut self.output);
        }
    }

    /// Makes the next requests complete the records. Call this after the last tick and the last result of a call.
    pub(in crate::online) fn begin_stop(&mut self, wall: SystemTime) {
        if let Some(records) = &mut self.records
            && let ReportingRole::Reporting(reporting) = &self.role
        {
            records.begin_stop(self.copies.ledger(), reporting.doubted.is_empty().then_some(wall));
        }
    }

    /// What a node that was `elected_at` must add to its ledger. `None` while it waits for the broker.
    pub(super) fn take_loaded(&mut self, elected_at: Duration, wall: SystemTime) -> Option<LoadedLedger> {
        match &mut self.records {
            Some(records) if !self.copies.has_begun() => {
                records.take_loaded(self.now - elected_at, wall, &mut self.output)
            }
            _ => Some(LoadedLedger::default()),
        }
    }

    /// Adds `loaded` to the ledger. Returns the users whom the reporter may believe offline.
    pub(super) fn restore(&mut self, loaded: LoadedLedger) -> BTreeSet<PresenceKey> {
        let mut doubted = BTreeSet::new();
        for id in loaded.content.users {
            if !loaded.is_exact {
                doubted.insert((*id).into());
            }
            self.copies.write(LedgerEntry::Online(id));
        }
        for report in loaded.content.reports {
            self.copies.write(LedgerEntry::Queued(report));
        }
        self.differences.prune(&self.connected, self.copies.ledger(), self.now);
        if let Some(records) = &mut self.records {
            records.begin(self.copies.ledger());
        }
        doubted
    }

    /// Reports the doubted users online again once they are connected. The others go offline after their grace period.
    pub(super) fn resolve_doubts(&mut self, wall: SystemTime) {
        let ReportingRole::Reporting(reporting) = &mut self.role else { return };
        reporting.doubted.retain(|id| {
            let ledger = self.copies.ledger();
            if !ledger.is_online(id) {
                return false;
            }
            if !self.connected.has(id) || !ledger.has_space_for(id, &self.account) {
                return true;
            }
            if ledger.queued(id).is_empty() {
                reporting.unconfirmed.push(id.clone());
            }
            let micros = next_micros(self.copies.newest_micros(), wall, &mut self.output.log_lines);
            self.copies.write(LedgerEntry::Queued(ChangeRecord::new(id, true, micros, self.random)));
            false
        });
    }
}
