//! Tests that broadcasts which are made under one mutex arrive in that order, whichever threads make them.

use std::net::SocketAddr;
use std::sync::{Arc, Barrier, Mutex};

use serde_json::json;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, History, Joined, Outcome, Params, Payload,
    RawEvent, Refusal, Routes, Socket, Topic,
};
use wingbeat_testkit::ask;

use crate::support::{Client, Started};

const MEMBERS: usize = 8;
/// In each round, a member causes 8 broadcasts from its channel and makes 2 from its own thread. In every fourth round,
/// it also requests an HTTP route that makes 10.
const ROUNDS: usize = 1_000;
const BROADCASTS: u64 = 100_000;

/// Numbers the broadcasts. Every third goes to a topic with history.
#[derive(Clone, Default)]
struct Counter(Arc<Mutex<u64>>);

impl Counter {
    fn broadcast(&self, endpoint: &EndpointHandle) -> u64 {
        let mut last = self.0.lock().expect("no panic");
        *last += 1;
        let topic = if last.is_multiple_of(3) { "kept" } else { "plain" };
        endpoint.broadcast(topic, "counted", json!({ "n": *last })).expect("the workers take it");
        *last
    }
}

struct Member;

impl Socket for Member {
    type State = Counter;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Counting>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Counter>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Counting;

impl Channel for Counting {
    type Socket = Member;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        if event == "wait" {
            tokio::task::yield_now().await;
        }
        Outcome::ok(json!({ "n": cx.state().broadcast(cx.endpoint()) }))
    }
}

/// How many broadcasts one member has received, and how many messages arrived in the wrong order.
#[derive(Debug, Default, PartialEq)]
struct Seen {
    broadcasts: u64,
    out_of_order: u64,
    replies_before_their_broadcast: u64,
}

impl Seen {
    /// Reads one message. Returns whether it is a reply.
    fn read(&mut self, client: &mut Client) -> bool {
        let message = client.recv();
        let digits = message.split_once(r#""n":"#).and_then(|(_, rest)| rest.split_once('}'));
        let n: u64 = digits.and_then(|(digits, _)| digits.parse().ok()).unwrap_or_else(|| panic!("{message}"));
        let is_reply = message.contains("phx_reply");
        if is_reply {
            self.replies_before_their_broadcast += u64::from(n > self.broadcasts);
        } else {
            self.broadcasts += 1;
            self.out_of_order += u64::from(n != self.broadcasts);
        }
        is_reply
    }
}

fn take_part(address: SocketAddr, in_step: &Barrier, broadcast: impl Fn()) -> Seen {
    let (mut client, mut seen) = (Client::connect(address, "/socket/websocket?vsn=2.0.0"), Seen::default());
    client.join("1", "plain");
    client.join("2", "kept");
    let mut pushes = [r#"["1","3","plain","now",{}]"#; 8];
    pushes[5] = r#"["1","3","plain","wait",{}]"#;
    for round in 0..ROUNDS {
        // No member may fall so far behind that its output queue is full.
        if round % 8 == 0 {
            in_step.wait();
        }
        client.send_all(&pushes);
        (0..2).for_each(|_| broadcast());
        if round % 4 == 0 {
            assert!(ask(address, "GET / HTTP/1.1\r\nhost: h\r\n\r\n").starts_with("HTTP/1.1 200"));
        }
        for _ in pushes {
            while !seen.read(&mut client) {}
        }
    }
    while seen.broadcasts < BROADCASTS {
        seen.read(&mut client);
    }
    seen
}

#[test]
fn a_hundred_thousand_broadcasts_of_channels_routes_and_threads_arrive_in_order_under_load() {
    let (counter, in_step) = (Counter::default(), Barrier::new(MEMBERS));
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(4))
        .with_state(counter.clone())
        .with_history("kept", History::new())
        .socket::<Member>("/socket");
    let handle = endpoint.handle();
    let broadcast = move || _ = counter.broadcast(&handle);
    let of_route = broadcast.clone();
    let route = move || {
        (0..10).for_each(|_| of_route());
        std::future::ready(())
    };
    let running = Started::of(
        endpoint.start(axum::Router::new().route("/", axum::routing::get(route))).expect("a loopback port"),
    );
    let address = running.local_addr();
    std::thread::scope(|scope| {
        let members = [(); MEMBERS].map(|()| scope.spawn(|| take_part(address, &in_step, &broadcast)));
        for member in members {
            assert_eq!(member.join().expect("no panic"), Seen { broadcasts: BROADCASTS, ..Seen::default() });
        }
    });
}
