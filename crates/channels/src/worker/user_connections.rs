//! Asks the sockets of one user to describe their connections.

use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::Turn;

use super::deliveries::Deliveries;
use super::local::LocalDelivery;
use super::post;
use crate::delivery::{ConnectionQuestion, SocketCommand, UserConnections};

/// The connections on this node whose socket has this `id`; `None` if a worker has ended, or its inbox is full.
pub(crate) async fn list_connections(local: &LocalDelivery, id: &Topic, max_bytes: usize) -> Option<UserConnections> {
    let workers = local.workers()?;
    let (question, list) = ConnectionQuestion::new(max_bytes);
    let with_id = local.context.interests.workers(id);
    for worker in workers.ids().filter(|worker| with_id.contains(worker.index())) {
        let question = question.clone();
        let id = id.clone();
        let ask = move |turn: &mut Turn| {
            for connection in Deliveries::of(turn).sockets(&id) {
                turn.info(connection, Box::new(SocketCommand::Describe(question.clone())));
            }
        };
        post::question(workers, worker, ask).ok()?;
    }
    drop(question);
    Some(list.await)
}
