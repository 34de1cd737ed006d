//! Copies the ledger of a server without a broker to its state file, and continues the ledger of a server that has
//! ended. This file does no IO.

use std::collections::BTreeSet;

use super::{OnlineNode, ReportingRole};
use crate::online::change::ChangeRecord;
use crate::online::connected::UserMovement;
use crate::online::ledger::LedgerEntry;
use crate::presence::PresenceKey;
use crate::state_file::{OtherUsers, StoredUser};

impl OnlineNode {
    /// Sets whether a state file keeps the ledger.
    pub(in crate::online) fn set_storing(&mut self, is_storing: bool) {
        self.copies.unstored = is_storing.then(BTreeSet::new);
    }

    /// The users who have changed since the last call. `None` means that nothing remains to report of a user.
    pub(in crate::online) fn take_unstored(&mut self) -> Vec<(PresenceKey, Option<StoredUser>)> {
        let ids = self.copies.unstored.as_mut().map(std::mem::take).unwrap_or_default();
        let describe = |id: PresenceKey| {
            let user = self.is_in_ledger(&id).then(|| StoredUser {
                is_connected: self.connected.has(&id),
                reports: serde_json::to_string(self.copies.ledger().queued(&id)).expect("reports are valid JSON"),
            });
            (id, user)
        };
        ids.into_iter().map(describe).collect()
    }

    pub(in crate::online) fn handle_other_users(&mut self, others: OtherUsers) {
        if let Some(connected) = others.connected {
            self.differences.elsewhere = connected;
        }
        for (id, user) in others.adopted {
            // What this server has reported itself is newer.
            if self.is_in_ledger(&id) {
                self.copies.note_unstored(&id);
            } else {
                self.adopt(id, &user);
            }
        }
    }

    /// Continues the reports of a user. Unless the user is connected, the grace period begins.
    fn adopt(&mut self, id: PresenceKey, user: &StoredUser) {
        let reports: Vec<ChangeRecord> = serde_json::from_str(&user.reports).unwrap_or_default();
        if reports.is_empty() {
            self.copies.write(LedgerEntry::Online((*id).into()));
        } else if let ReportingRole::Reporting(reporting) = &mut self.role {
            reporting.unconfirmed.push(id.clone());
        }
        for report in reports {
            self.copies.write(LedgerEntry::Queued(report));
        }
        self.note_movements([UserMovement { id, has_come: false }]);
    }

    fn is_in_ledger(&self, id: &str) -> bool {
        let ledger = self.copies.ledger();
        ledger.is_online(id) || !ledger.queued(id).is_empty()
    }
}
