//! Presences that linger while their node is replaced.

use wingbeat_channels::presence::{PresenceDiff, Presences, Tracker};
use wingbeat_channels::testing::TestSocket;
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, PresenceOptions, RawEvent, Refusal, Routes, Socket, Topic,
};
use wingbeat_transport::Drain;

use super::*;

struct User(String);

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Lobby>(TOPIC);
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self(params.get("name").unwrap().into()))
    }

    fn id(&self) -> Option<String> {
        Some(self.0.clone())
    }
}

struct Lobby;

impl Channel for Lobby {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.join_presence(cx.socket().0.clone(), json!({})).await?;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

impl Tracker for Lobby {
    async fn handle_diff(&mut self, _: &PresenceDiff, _: &Presences) {}
}

/// The topic has space for two presences, which linger for 10 s.
fn nodes(has_tracker: bool) -> [Node; 3] {
    let net = Net::default();
    let options = PresenceOptions::new().with_linger(secs(10)).with_max_metas_per_topic(2);
    let with = |endpoint: Endpoint| {
        let endpoint = endpoint.socket::<User>("/socket").with_presence(TOPIC, options.clone());
        if has_tracker { endpoint.with_tracker(TOPIC, Lobby) } else { endpoint }
    };
    ["a", "b", "c"].map(|name| net.node_with(name, with))
}

async fn enter(node: &Node, name: &str) -> TestSocket {
    let socket = node.endpoint.connect::<User>(json!({ "name": name })).await.unwrap();
    socket.join(TOPIC, json!({})).await.unwrap();
    socket
}

fn moved(key: &str) -> (Vec<String>, Vec<String>) {
    (vec![key.into()], vec![key.into()])
}

#[tokio::test(start_paused = true)]
async fn who_returns_on_another_node_stays_listed_and_the_others_leave_after_the_linger() {
    for has_tracker in [false, true] {
        let [a, b, c] = &nodes(has_tracker);
        let _sockets = [enter(a, "ann").await, enter(a, "bob").await];
        pass(&[a, b, c], secs(3)).await;
        let (mut subscriptions, begun) = ([b, c].map(Node::subscribe), Instant::now());
        a.endpoint.drain(Drain::default()).await;
        assert_eq!(begun.elapsed().as_secs(), 0);
        pass(&[b, c], secs(5)).await;
        let _ann = enter(b, "ann").await;
        for (seconds, expected) in [(4, vec![moved("ann")]), (2, vec![left("bob")]), (60, vec![])] {
            pass(&[b, c], secs(seconds)).await;
            subscriptions.iter_mut().for_each(|subscription| assert_eq!(diffs(subscription), expected));
        }
        assert_eq!([b, c].map(|node| node.endpoint.handle().presence_count(TOPIC).metas), [1, 1]);
    }
}

#[tokio::test(start_paused = true)]
async fn who_has_returned_before_the_shutdown_ends_is_listed_once() {
    let [a, b, c] = &nodes(false);
    let old = enter(a, "ann").await;
    pass(&[a, b, c], secs(3)).await;
    old.close().await;
    let _new = enter(b, "ann").await;
    a.endpoint.drain(Drain::default()).await;
    pass(&[b, c], secs(2)).await;
    assert_eq!([b, c].map(|node| node.endpoint.handle().presence_count(TOPIC).metas), [1, 1]);
}

#[tokio::test(start_paused = true)]
async fn the_last_changes_before_a_shutdown_decide_who_lingers() {
    let [a, b, c] = &nodes(false);
    let ann = enter(a, "ann").await;
    pass(&[a, b, c], secs(3)).await;
    a.endpoint.handle().disconnect("ann").unwrap();
    ann.closed().await;
    let _bob = enter(a, "bob").await;
    a.endpoint.drain(Drain::default()).await;
    pass(&[b, c], secs(1)).await;
    c.expect(&["bob"]).await;
}
