//! The backend, which checks each report against what the user has really done.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::UNIX_EPOCH;

use super::world::{Millis, OFFLINE_AFTER};
use super::{Broken, OnlineRule};
use crate::online::Change;

#[derive(Default)]
pub(super) struct Backend {
    users: BTreeMap<String, User>,
    pub(super) accepted: Vec<Change>,
    /// Whether a node or the network has failed since all was last settled.
    pub(super) has_seen_failure: bool,
    /// Whether all nodes have crashed since then, so that the next one cannot know the last report of a user.
    pub(super) has_lost_all_nodes: bool,
}

#[derive(Default)]
struct User {
    /// The times without a socket that all nodes could see. The last one may have no end yet.
    absences: Vec<Range<Millis>>,
    /// When the user last came, if that was after all was last settled.
    came_at: Option<Millis>,
    latest: Option<Change>,
}

impl Backend {
    /// Records whether the user has a socket that all nodes can see.
    pub(super) fn set_present(&mut self, id: &str, is_present: bool, now: Millis) {
        let user = self.users.entry(id.into()).or_default();
        user.came_at = user.came_at.max(is_present.then_some(now));
        match user.absences.last_mut().filter(|absence| absence.end == Millis::MAX) {
            Some(absence) if is_present => absence.end = now,
            None if !is_present => user.absences.push(now..Millis::MAX),
            _ => {}
        }
    }

    pub(super) fn accept(&mut self, change: &Change) -> Result<(), Broken> {
        let user = self.users.get_mut(change.id()).expect("the user has connected");
        let latest = user.latest.replace(change.clone());
        let check =
            |holds: bool, rule| holds.then_some(()).ok_or_else(|| (rule, format!("{change:?} after {latest:?}")));
        self.accepted.push(change.clone());
        if latest.as_ref() == Some(change) {
            return check(self.has_seen_failure, OnlineRule::Once);
        }
        let is_opposite = change.is_online() != latest.as_ref().is_some_and(Change::is_online);
        let is_expected = is_opposite || self.has_lost_all_nodes;
        check(is_expected && latest.as_ref().is_none_or(|it| it.time() < change.time()), OnlineRule::Order)?;
        if change.is_online() {
            return Ok(());
        }
        if self.has_seen_failure {
            // A visit that began and ended while messages were lost can go unseen, which joins the absences around it.
            // But a user who has returned in time, and has stayed, must not be reported.
            let from = user.absences.first().map_or(Millis::MAX, |absence| absence.start + OFFLINE_AFTER);
            let was_absent = |absence: &Range<Millis>| absence.start.max(from) <= absence.end.min(millis(change));
            return check(user.absences.iter().any(was_absent), OnlineRule::Absence);
        }
        // Each absence justifies one report.
        let is_long = |absence: &Range<Millis>| absence.start + OFFLINE_AFTER <= absence.end.min(millis(change));
        let absence = user.absences.iter().position(is_long).map(|index| user.absences.remove(index));
        check(absence.is_some(), OnlineRule::Absence)
    }

    pub(super) fn online(&self) -> Vec<&str> {
        let latest = self.users.values().filter_map(|user| user.latest.as_ref());
        latest.filter(|change| change.is_online()).map(Change::id).collect()
    }

    /// Call this when all is settled. What has happened before excuses no later report.
    pub(super) fn handle_settled(&mut self) -> Result<(), Broken> {
        let has_seen_failure = std::mem::take(&mut self.has_seen_failure);
        self.has_lost_all_nodes = false;
        for (id, user) in &mut self.users {
            user.absences.clear();
            let is_reported = |at| user.latest.as_ref().is_some_and(|it| it.is_online() || millis(it) > at);
            if let Some(at) = user.came_at.take().filter(|at| !has_seen_failure && !is_reported(*at)) {
                return Err((OnlineRule::Visit, format!("{id} came at {at}, the last report is {:?}", user.latest)));
            }
        }
        Ok(())
    }
}

fn millis(change: &Change) -> Millis {
    change.time().duration_since(UNIX_EPOCH).unwrap().as_millis() as Millis
}
