//! The end of a schedule: nothing fails any more, and clients and rooms must recover.

use super::{Script, now};
use crate::simulation::node::BoardNode;
use crate::simulation::truth::{RoomRule, ScheduleRecord, TOPICS};
use crate::simulation::world::{Millis, World, world};

/// The time that clients and rooms get to recover after the last fault. It is enough for a lease to expire, for rooms
/// to pause after the broker has lost its data, and for a join to time out and be repeated.
const RECOVERY: Millis = 30_000;

impl Script {
    pub(super) fn recover(&mut self) {
        // The loop reads `faults_until` again at each step, because a fault can cause a later one, such as a slow save.
        while world(|world| world.now < world.faults_until && world.truth.broken.is_none())
            || self.nodes.iter().any(BoardNode::is_draining)
        {
            self.step(Millis::MAX);
        }
        self.pass(50);
        world(|World { truth, .. }| {
            truth.reach_if(self.has_member_behind(truth), "a member is behind after the last fault");
            truth.reach_if(self.has_ghost(truth), "a room has a ghost after the last fault");
        });
        let has_recovered = self.pass_until(|script, truth| {
            let are_members = script.clients.iter().all(|client| client.view.is_some() && client.join_at.is_none());
            are_members && !script.has_member_behind(truth) && !script.has_ghost(truth)
        });
        if !has_recovered {
            let views: Vec<_> = self.clients.iter().map(|client| &client.view).collect();
            return world(|World { truth, .. }| {
                let rooms: Vec<_> =
                    truth.rooms.iter().filter(|room| !room.has_ended).map(|room| &room.members).collect();
                let how = format!("after the last fault, clients have {views:?} and rooms have {rooms:?}");
                truth.fail(if self.has_member_behind(truth) { RoomRule::View } else { RoomRule::Recovery }, how);
            });
        }
        self.check_answers();
        for client in std::mem::take(&mut self.clients) {
            self.wake(client.node());
        }
        let are_unloaded = self.pass_until(|_, truth| truth.rooms.iter().all(|room| room.has_ended));
        let are_released = self.pass_until_released();
        world(|World { truth, store, .. }| {
            if are_unloaded && !are_released {
                truth.fail(RoomRule::Recovery, "the broker keeps the owner of a room that has ended".to_owned());
            }
            if !are_unloaded {
                truth.fail(RoomRule::Recovery, "a room without members stays in memory".to_owned());
            }
            (0..TOPICS.len()).for_each(|topic| truth.check_has_saved_changes(topic, store.changes(topic)));
        });
    }

    /// Lets each client call until it has an `ok` reply. The first calls may still fail because a lease or a session
    /// ends.
    fn check_answers(&mut self) {
        let (first, deadline) = world(|world| (Some(world.truth.calls.len()), world.now + RECOVERY));
        while self.clients.iter().any(|client| client.confirmed < first) {
            if now() > deadline {
                return world(|world| world.truth.fail(RoomRule::Recovery, "a client gets no answer".to_owned()));
            }
            for index in 0..self.clients.len() {
                if self.clients[index].confirmed < first {
                    self.clients[index].call("add");
                    self.wake(self.clients[index].node());
                }
            }
            let end = now() + 1_000;
            while now() < end && self.clients.iter().any(|client| client.confirmed < first) {
                self.step(end);
            }
        }
    }

    fn pass_until_released(&mut self) -> bool {
        let end = now() + RECOVERY;
        let is_owned =
            |world: &mut World| world.truth.rooms.iter().any(|room| world.broker.is_owned(room.generation, world.now));
        while world(is_owned) && now() < end {
            self.step(end);
        }
        !world(is_owned)
    }

    /// Returns `false` if `is_done` is not true within [`RECOVERY`].
    fn pass_until(&mut self, is_done: impl Fn(&Self, &ScheduleRecord) -> bool) -> bool {
        let end = now() + RECOVERY;
        while !world(|world| world.truth.broken.is_some() || is_done(self, &world.truth)) {
            if now() >= end {
                return false;
            }
            self.step(end);
        }
        true
    }

    fn has_member_behind(&self, truth: &ScheduleRecord) -> bool {
        self.clients.iter().filter_map(|client| client.view.as_ref()).any(|view| !view.is_current(truth))
    }

    fn has_ghost(&self, truth: &ScheduleRecord) -> bool {
        let views = || self.clients.iter().filter_map(|client| client.view.as_ref());
        let mut members = truth.rooms.iter().filter(|room| !room.has_ended).flat_map(|room| &room.members);
        members.any(|member| views().all(|view| view.member != *member))
    }
}
