//! Advances the simulation's time from one event to the next, and runs the nodes and clients that are due.

use super::{Script, now};
use crate::simulation::world::{Millis, NodeId, world};

impl Script {
    pub(super) fn pass(&mut self, time: Millis) {
        let end = now() + time;
        while now() < end {
            self.step(end);
        }
    }

    /// Goes to the next moment at which something is due, but not beyond `limit`.
    pub(super) fn step(&mut self, limit: Millis) {
        let runs = self.nodes.iter().map(|node| node.next_run_at.max(node.paused_until));
        let next = runs.chain(self.clients.iter().filter_map(|client| client.join_at)).fold(limit, Millis::min);
        world(|world| world.step(next));
        let now = now();
        for index in 0..self.clients.len() {
            if self.clients[index].join_at.is_some_and(|at| at <= now) {
                self.join(index, now);
            }
        }
        for index in (0..self.nodes.len()).rev() {
            if world(|world| self.nodes[index].is_due(world)) {
                self.run_node(index);
            }
        }
    }

    fn run_node(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let (id, is_drained) = (node.id, node.run_once());
        for client in self.clients.iter_mut().filter(|client| client.node() == Some(id)) {
            client.receive();
            if client.node().is_none() {
                node.next_run_at = 0;
            }
        }
        if is_drained {
            world(|world| {
                for room in 0..world.truth.rooms.len() {
                    if world.truth.rooms[room].node == id && !world.truth.rooms[room].has_ended {
                        world.note_end(room);
                    }
                }
            });
            self.remove_node(index);
        }
    }

    fn join(&mut self, index: usize, now: Millis) {
        let client = &mut self.clients[index];
        if client.connection.is_none() {
            let node = world(|world| world.random.index(self.nodes.len()));
            let node = &mut self.nodes[node];
            if node.is_draining() || now < node.paused_until {
                return client.disconnect();
            }
            client.connection = Some((node.id, node.connect(now)));
            client.socket = world(|world| world.truth.sockets);
        }
        client.join(now);
        self.wake(self.clients[index].node());
    }

    /// Makes a node run at the next step, because a client has sent it a message.
    pub(super) fn wake(&mut self, id: Option<NodeId>) {
        self.nodes.iter_mut().filter(|node| Some(node.id) == id).for_each(|node| node.next_run_at = 0);
    }
}
