//! Removes a client at a random moment of its login, its join, its pushes and its close. A moment is a numbered point
//! in a callback. The callbacks count these moments and make the removal themselves, so any callback that starts
//! afterwards is certainly an error.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;
use std::time::{Duration, SystemTime};

use serde_json::json;
use tokio::sync::watch;
use wingbeat_base::SeededRandom;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, History, Joined, LongPollOptions, MountOptions,
    Outcome, Params, Payload, RawEvent, Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::{block_on, eventually};
use wingbeat_transport::CloseCode;

use crate::support::Started;
use crate::support::clock::{PRECISION, block_for};
use crate::support::peer::{Peer, Transport};

/// The moments of a login at which a removal can happen: one in the session hook, and two in `connect`.
const LOGIN_MOMENTS: u64 = 3;
/// The number of pushes during which a removal can happen. `join` and each push have two moments for it.
const PUSHES: u64 = 3;
/// The time after which a socket expires. It passes only at the moment of the removal.
const LIFETIME: Duration = Duration::from_secs(30);
const LONG: Duration = Duration::from_hours(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Disconnect,
    Kick,
    SocketExpiry,
    ChannelExpiry,
}

#[derive(Clone, Copy, Debug)]
struct Plan {
    way: Way,
    transport: Transport,
    moment: u64,
    /// A bit mask: if bit `n` is set, the callback awaits before moment `n` of the trial.
    waits: u64,
    /// The connection ends while a callback waits before this moment.
    closes_before: Option<u64>,
    /// The number of other users who are logged out at the same moment.
    crowd: usize,
}

/// One run of a plan, with an id and a topic of its own.
struct Trial {
    plan: Plan,
    name: String,
    /// The node that makes the removal.
    remover: EndpointHandle,
    moments: AtomicU64,
    is_removed: AtomicBool,
    has_closed: watch::Sender<bool>,
    late_starts: AtomicU64,
}

impl Plan {
    fn draw(seed: u64) -> Self {
        let mut random = SeededRandom::new(seed);
        let way = [Way::Disconnect, Way::Kick, Way::SocketExpiry, Way::ChannelExpiry][random.index(4)];
        // A socket cannot expire during its login, because only `connect` sets its expiry.
        let first = if way == Way::SocketExpiry { LOGIN_MOMENTS } else { 0 };
        let moment = random.within(first..LOGIN_MOMENTS + 2 + 2 * PUSHES);
        let closes = moment >= LOGIN_MOMENTS && random.chance(40);
        let closes_before = closes.then(|| random.within(LOGIN_MOMENTS..moment + 1));
        let transport = [Transport::WebSocket, Transport::LongPoll][random.index(2)];
        Self { way, transport, moment, waits: random.next_u64() & random.next_u64(), closes_before, crowd: 0 }
    }
}

impl Trial {
    fn is_removed(&self) -> bool {
        self.is_removed.load(SeqCst)
    }

    fn count_moment(&self) {
        if self.moments.fetch_add(1, SeqCst) == self.plan.moment {
            if self.plan.way == Way::SocketExpiry {
                block_for(LIFETIME + PRECISION);
            }
            // Remove from another thread, so that the removal waits in the inbox while the worker continues.
            thread::scope(|scope| drop(scope.spawn(|| self.remove())));
        }
    }

    fn remove(&self) {
        let Self { name, remover, .. } = self;
        match self.plan.way {
            Way::Disconnect => remover.disconnect(name).expect("the nodes run"),
            Way::Kick => remover.kick(name, name.as_str()).expect("the nodes run"),
            Way::SocketExpiry | Way::ChannelExpiry => {}
        }
        (0..self.plan.crowd).for_each(|other| remover.disconnect(&other.to_string()).expect("the nodes run"));
        // The removed client must not get this broadcast. Skip it for an expiry after the join: a node notices an
        // expiry by a timer, and a broadcast may be delivered before that timer fires.
        if matches!(self.plan.way, Way::Disconnect | Way::Kick) || self.plan.moment < LOGIN_MOMENTS + 2 {
            remover.broadcast(name.as_str(), "secret", json!({})).expect("the nodes run");
        }
        self.is_removed.store(true, SeqCst);
    }

    /// Passes the two moments of a callback. Returns whether the callback has awaited, and so runs as a task.
    async fn work(&self) -> bool {
        let mut has_waited = false;
        for _ in 0..2 {
            let next = self.moments.load(SeqCst);
            if self.plan.closes_before == Some(next) {
                drop(self.has_closed.subscribe().wait_for(|has_closed| *has_closed).await);
            }
            if self.plan.waits >> next & 1 == 1 {
                tokio::task::yield_now().await;
                has_waited = true;
            }
            self.count_moment();
        }
        has_waited
    }
}

/// A socket with its trial; `None` for the bystander, a client that is never removed.
struct User(Option<Arc<Trial>>);

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Feed>("*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let Some(trial) = cx.session::<Arc<Trial>>() else {
            return params.get("bystander").map(|_| Self(None)).ok_or(Refusal::reason("log in first"));
        };
        trial.work().await;
        Ok(Self(Some(trial.clone())))
    }

    fn id(&self) -> Option<String> {
        Some(self.0.as_ref().map_or("bystander", |trial| &trial.name).to_owned())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        self.0
            .as_ref()
            .filter(|trial| trial.plan.way == Way::SocketExpiry)
            .map(|_| wingbeat_channels::testing::wall_time() + LIFETIME)
    }
}

struct Feed(Arc<Trial>);

impl Feed {
    async fn work(&self, cx: &mut Context<Self>) -> bool {
        let has_waited = self.0.work().await;
        if self.0.plan.way == Way::ChannelExpiry && self.0.is_removed() {
            cx.expire_in(Duration::ZERO);
            // Even this timer fires only when some time passes.
            tokio::spawn(tokio::time::advance(PRECISION));
        }
        has_waited
    }
}

impl Channel for Feed {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let feed = Self(cx.socket().0.clone().expect("the bystander joins nothing"));
        match feed.0.plan.way {
            // A kick is no ban, so the application refuses later joins.
            Way::Kick if feed.0.is_removed() => return Err(Refusal::reason("banned")),
            Way::Disconnect if feed.0.is_removed() => _ = feed.0.late_starts.fetch_add(1, SeqCst),
            _ => {}
        }
        cx.track("ada", json!({})).map_err(Refusal::reason)?;
        feed.work(cx).await;
        let word = if feed.0.is_removed() { "secret" } else { "welcome" };
        cx.push(word, json!({}));
        Ok(Joined::with(feed, json!({ "word": word })))
    }

    async fn handle_in(&mut self, _: RawEvent, cx: &mut Context<Self>) -> Outcome {
        self.0.late_starts.fetch_add(self.0.is_removed().into(), SeqCst);
        if self.work(cx).await && self.0.is_removed() && matches!(self.0.plan.way, Way::Disconnect | Way::Kick) {
            cx.push("secret", json!({}));
        }
        Outcome::NoReply
    }
}

/// Runs each plan on a node with two workers. With `has_second_node`, another node makes the removals.
fn run(has_second_node: bool, plans: impl Iterator<Item = Plan>) {
    let (hub, next) = (Hub::new(), Arc::new(parking_lot::Mutex::new(None::<Arc<Trial>>)));
    let start = |name| {
        let next = next.clone();
        let options = MountOptions::new()
            .with_longpoll(LongPollOptions::new().with_window(LONG))
            .with_timeout(None)
            .with_shutdown_grace(LONG);
        let mut options = options.with_session(move |_| next.lock().take().inspect(|trial| trial.count_moment()));
        let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
        // Use long timeouts, because a callback lets the lifetime of a socket pass.
        config.transport = config.transport.with_handshake_timeout(LONG);
        options.join_timeout = LONG;
        let endpoint = Endpoint::new(config).socket_with::<User>("/socket", options).with_history("*", History::new());
        let endpoint = if has_second_node { endpoint.with_adapter(hub.node(name)) } else { endpoint };
        (endpoint.handle(), Started::of(endpoint.start(not_found()).expect("a loopback port")))
    };
    let ((node, running), second) = (start("one"), has_second_node.then(|| start("two")));
    let clock = running.clock();
    clock.finish(node.ready());
    let mut bystander = Transport::WebSocket.connect(running.local_addr(), "bystander=1");
    for (index, plan) in plans.enumerate() {
        println!("{index}: {plan:?}");
        let (name, remover) = (format!("ada:{index}"), second.as_ref().map_or(&node, |(node, _)| node).clone());
        let (moments, is_removed, has_closed, late_starts) = Default::default();
        let trial = Arc::new(Trial { plan, name, remover, moments, is_removed, has_closed, late_starts });
        *next.lock() = Some(trial.clone());
        let received = act(&trial, plan.transport.connect(running.local_addr(), "_csrf_token=t"), &node);
        eventually("all work of the client has ended", || Arc::strong_count(&trial) == 1);
        assert!(trial.is_removed(), "the moment has not come");
        assert_eq!(trial.late_starts.load(SeqCst), 0, "callbacks have started after the removal");
        assert!(!received.contains("secret"), "{received}");
        clock.align();
        clock.advance_until("the presence has ended", || node.presence_count(trial.name.as_str()).metas == 0);
        assert_eq!(bystander.rest(), [""; 0]);
    }
}

/// Joins and pushes without waiting, and closes the connection in the end. Returns all that the client has received.
fn act(trial: &Trial, mut peer: Peer, node: &EndpointHandle) -> String {
    let topic = &trial.name;
    let join = json!(["1", "1", topic, "phx_join", { "phx_history": { "last": 9 } }]);
    let pushes = (0..=PUSHES).map(|push| json!(["1", format!("2{push}"), topic, "work", {}]));
    let texts = Vec::from_iter([join].into_iter().chain(pushes).map(|message| message.to_string()));
    match &mut peer {
        Peer::WebSocket(client) => client.send_all(&Vec::from_iter(texts.iter().map(String::as_str))),
        Peer::LongPoll(poller, _) => _ = poller.post(&texts.join("\n")),
    }
    let mut received = String::new();
    if trial.plan.closes_before.is_none() {
        let ends_socket = matches!(trial.plan.way, Way::Disconnect | Way::SocketExpiry);
        while let Some(message) = peer.recv_json() {
            received += &message.to_string();
            let is_refusal = message[1] == "1" && message[4]["status"] == "error";
            if !ends_socket && (is_refusal || message[3] == "phx_close" || message[3] == "phx_error") {
                received += &peer.rest().concat();
                break;
            }
        }
    }
    let find = || block_on(node.list_sockets()).into_iter().find(|socket| socket.id.as_ref() == Some(topic));
    match (&mut peer, find()) {
        (Peer::WebSocket(client), Some(_)) => client.close(),
        // Close the session on the server. A long-poll client cannot send a Close, so its session would end only by a
        // timeout.
        (Peer::LongPoll(..), Some(socket)) => {
            let _ = node.workers().expect("it runs").handle(socket.connection).close(CloseCode::NORMAL, "");
            while peer.recv_json().is_some() {}
        }
        (_, None) => {}
    }
    eventually("the connection has ended", || find().is_none());
    trial.has_closed.send_replace(true);
    received
}

#[test]
fn nothing_starts_or_arrives_after_a_removal_on_one_node_under_load() {
    run(false, (0..200).map(Plan::draw));
}

#[test]
fn nothing_starts_or_arrives_after_a_removal_by_another_node_under_load() {
    run(true, (200..400).map(Plan::draw));
}

#[test]
fn a_removal_holds_among_50_000_logouts_under_load() {
    let kinds: [fn(&Plan) -> bool; 4] = [
        |plan| plan.way == Way::Disconnect && plan.moment < LOGIN_MOMENTS && plan.transport == Transport::WebSocket,
        |plan| plan.way == Way::Disconnect && plan.moment < LOGIN_MOMENTS && plan.transport == Transport::LongPoll,
        |plan| plan.way == Way::Kick && plan.closes_before.is_some(),
        |plan| plan.way == Way::ChannelExpiry && plan.transport == Transport::WebSocket,
    ];
    for has_second_node in [false, true] {
        let plans = kinds.into_iter().map(|kind| (0..400).map(Plan::draw).find(kind).expect("a plan of each kind"));
        run(has_second_node, plans.map(|plan| Plan { crowd: 50_000, ..plan }));
    }
}
