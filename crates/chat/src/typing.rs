//! Tells the members of a topic who is typing. An ordinary broadcast would be stored in the topic's history, where
//! `typing` events do not belong. So a node uses a local broadcast for its own members, and sends the event to the
//! other nodes through a topic that no client can join.

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;

use crate::channel::ChatChannel;
use crate::character::Character;

const EVENT: &str = "typing";

/// The topic through which nodes send `typing` events to each other.
const TOPIC: &str = "typing";

#[derive(Deserialize, Serialize)]
struct TypingEvent {
    node: String,
    #[serde(rename = "room")]
    topic: String,
    from: Character,
}

/// Sends a `typing` event to everybody in the topic except this client. Errors are ignored, because a lost event does
/// no harm.
pub(crate) fn send(from: &Character, cx: &Context<ChatChannel>) {
    let endpoint = cx.endpoint();
    let topic = cx.topic();
    let _ = endpoint.local_broadcast_from(&cx.handle(), topic.clone(), EVENT, json!({ "from": from }));
    send_to_nodes(from, topic, endpoint);
}

fn send_to_nodes(from: &Character, topic: &str, endpoint: &EndpointHandle) {
    let event = TypingEvent { node: endpoint.node_name().to_owned(), topic: topic.to_owned(), from: from.clone() };
    let _ = endpoint.broadcast(TOPIC, EVENT, json!(event));
}

/// Subscribes to the `typing` events of other nodes, and forwards them to the members on this node. The future
/// completes when the server shuts down.
pub(crate) fn relay(endpoint: EndpointHandle) -> impl Future<Output = ()> + Send {
    let mut others = endpoint.subscribe(TOPIC);
    async move {
        while let Some(next) = others.recv().await {
            // An error means that this subscription has missed typing events. They are outdated anyway, so continue.
            let Ok(broadcast) = next else { continue };
            let Ok(TypingEvent { node, topic, from }) = broadcast.payload().parse() else { continue };
            if node != endpoint.node_name() {
                let _ = endpoint.local_broadcast(topic, EVENT, json!({ "from": from }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wingbeat::channels::pubsub::Hub;

    #[tokio::test]
    async fn members_of_other_nodes_hear_who_types() {
        let hub = Hub::new();
        let start = |name| {
            let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
            let endpoint = Endpoint::new(config).with_adapter(hub.node(name));
            let handle = endpoint.handle();
            (endpoint.start(not_found()).expect("a loopback port"), handle)
        };
        let ((_one, here), (_other, there)) = (start("one"), start("other"));
        tokio::spawn(relay(there.clone()));
        let mut topic = there.subscribe("chat:a");
        let ada = Character::named("Ada").expect("a name");
        send_to_nodes(&ada, "chat:a", &here);
        let heard = topic.recv().await.unwrap().expect("one message");
        let payload: serde_json::Value = heard.payload().parse().expect("JSON");
        assert_eq!((heard.event(), payload), (EVENT, json!({ "from": ada })));
    }
}
