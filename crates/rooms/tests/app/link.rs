//! A node's link to a hub, which a test can cut, slow down and watch.

use wingbeat_channels::pubsub::Hub;
use wingbeat_rooms::RoomOptions;

use super::faulty_adapter::FaultyAdapter;
use super::{Edit, Node, Store, run};

/// The adapter of a node. It drops the envelopes of presence and the announcements of nodes, so that a test counts and
/// delays only the traffic of rooms.
pub(crate) fn link_to(hub: &Hub, name: &str) -> FaultyAdapter {
    let link = FaultyAdapter::new(hub.node(name));
    link.faults().ignored_topics = &["phx_presence", "phx_node"];
    link
}

/// Runs a test with two nodes. The first has loaded `list:1`, and its link can be cut.
pub(crate) fn two_nodes(options: RoomOptions, test: impl AsyncFnOnce((Node, FaultyAdapter), Node, Store)) {
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let link = link_to(&hub, "owner");
        let owner = Node::on(link.clone(), &store, &options);
        owner.call(Edit::Members).await.unwrap();
        test((owner, link), Node::on(hub.node("guest"), &store, &options), store).await;
    });
}
