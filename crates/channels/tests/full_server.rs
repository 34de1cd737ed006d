//! A server whose memory or connections are used up refuses newcomers, and goes on serving its clients and its backend.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::Duration;

use serde_json::{Value, json};
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::{
    ApiOptions, Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, History, Joined, LongPollOptions,
    MountOptions, Outcome, Params, Payload, RawEvent, Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::{Peer, eventually, upgrade};
use wingbeat_transport::listen::{Listener, Network};

use crate::support::Started;

const PATH: &str = "/socket/websocket?vsn=2.0.0";
const KEY: &str = "0123456789abcdef0123456789abcdef";
const TOO_MANY: &str = "too many connections from this address";

struct Anyone;
struct Quiet;

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Quiet>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("user".into())
    }
}

impl Channel for Quiet {
    type Socket = Anyone;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

fn listener() -> Listener {
    Listener::tcp(([127, 0, 0, 1], 0).into())
}

fn start(change: impl FnOnce(&mut wingbeat_transport::Config)) -> (Started, EndpointHandle) {
    let mut config = Config::new().with_listener(listener()).with_threads(1);
    change(&mut config.transport);
    let options = MountOptions::new().with_longpoll(LongPollOptions::new());
    let endpoint =
        Endpoint::new(config).socket_with::<Anyone>("/socket", options).with_api(ApiOptions::new().with_key(KEY));
    let handle = endpoint.handle();
    (Started::of(endpoint.start(not_found()).expect("it starts")), handle)
}

/// Returns the payload of the reply.
fn join(peer: &mut Peer, topic: &str) -> Value {
    peer.send_text(&json!(["1", "1", topic, "phx_join", {}]).to_string());
    serde_json::from_str::<Value>(&peer.recv_text()).expect("JSON")[4].take()
}

fn expect_broadcast(api: SocketAddr, member: &mut Peer) {
    let body = json!({ "topic": "news", "event": "goal", "payload": { "x": "x".repeat(70_000) } }).to_string();
    let fields = format!("Host: h\r\nAuthorization: Bearer {KEY}\r\nContent-Length: {}", body.len());
    assert_eq!(Peer::connect(api).ask(&format!("POST /api/broadcast HTTP/1.1\r\n{fields}\r\n\r\n{body}")).status, 200);
    assert!(member.recv_text().contains("goal"));
}

fn expect_refusals(address: SocketAddr) {
    let poll = Peer::connect(address).ask("GET /socket/longpoll?vsn=2.0.0 HTTP/1.1\r\nHost: h\r\n\r\n");
    assert_eq!(poll.all("access-control-allow-origin"), ["*"]);
    assert_eq!(poll.all("access-control-expose-headers"), ["retry-after"]);
    let Err(upgrade) = Peer::try_open(address, PATH) else { panic!("the WebSocket has opened") };
    for refusal in [upgrade, poll] {
        assert_eq!((refusal.status, refusal.all("retry-after")), (503, vec!["5"]));
    }
}

#[test]
fn joins_fill_half_of_the_memory_and_then_newcomers_are_told_to_try_again() {
    let (running, _) = start(|config| *config = config.clone().with_memory_bytes(256 << 10));
    let address = running.local_addr();
    let [mut member, mut greedy] = [(); 2].map(|()| Peer::open(address, PATH));
    join(&mut member, "news");
    running.clock().advance(Duration::from_secs(3));
    let joins = (0..100).take_while(|n| join(&mut greedy, &format!("{n:01000}"))["status"] == "ok").count();
    assert!((50..60).contains(&joins), "{joins}");
    assert_eq!(join(&mut member, "more")["response"], json!({ "reason": "unavailable", "retry_after_ms": 5000 }));
    expect_refusals(address);
    expect_broadcast(address, &mut member);
    drop(greedy);
    eventually("the memory is free again", || Peer::try_open(address, PATH).is_ok());
    assert_eq!(join(&mut member, "more")["status"], "ok");
}

#[test]
fn refused_clients_keep_no_connection_and_leave_space_for_the_posts_of_sessions() {
    let (running, _) = start(|config| *config = config.clone().with_memory_bytes(2 << 20));
    let ask = |method: &str, token: &str| {
        let mut peer = Peer::connect(running.local_addr());
        let response =
            peer.ask(&format!("{method} /socket/longpoll?vsn=2.0.0&token={token} HTTP/1.1\r\nHost: h\r\n\r\n"));
        if response.all("connection") == ["close"] {
            peer.expect_fin();
        }
        (peer, response)
    };
    let clients: Vec<_> = (0..50).map(|_| ask("GET", "")).collect();
    let sessions: Vec<_> = clients.iter().filter(|(_, response)| response.status == 200).collect();
    assert!((20..30).contains(&sessions.len()), "{}", sessions.len());
    let token = |body| serde_json::from_slice::<Value>(body).expect("JSON")["token"].take();
    let posts: Vec<_> =
        sessions.iter().map(|(_, it)| ask("POST", token(it.body.as_ref()).as_str().expect("a token"))).collect();
    assert!(posts.iter().all(|(_, response)| response.status == 200));
}

#[test]
fn idle_http_connections_leave_memory_for_websockets() {
    let (running, _) = start(|config| *config = config.clone().with_memory_bytes(4 << 20));
    let stay_idle = |_| {
        let mut peer = Peer::connect(running.local_addr());
        if peer.ask("GET /page HTTP/1.1\r\nHost: h\r\n\r\n").all("connection") == ["close"] {
            peer.expect_fin();
            return None;
        }
        Some(peer)
    };
    let idle: Vec<_> = (0..100).filter_map(stay_idle).collect();
    assert!((50..60).contains(&idle.len()), "{}", idle.len());
    let mut members = [(); 20].map(|()| Peer::open(running.local_addr(), PATH));
    assert!(members.iter_mut().all(|member| join(member, "news")["status"] == "ok"));
}

#[test]
fn a_loop_on_a_worker_notifies_20_000_inboxes_with_256_mib() {
    notify_20_000_inboxes(|endpoint| endpoint);
}

#[test]
fn a_loop_on_a_worker_notifies_20_000_inboxes_through_a_broker() {
    notify_20_000_inboxes(|endpoint| endpoint.with_adapter(Hub::new().node("a")));
}

fn notify_20_000_inboxes(configure: fn(Endpoint) -> Endpoint) {
    let mut config = Config::new().with_listener(listener()).with_threads(1);
    config.transport = config.transport.with_memory_bytes(256 << 20);
    let endpoint = configure(Endpoint::new(config).socket::<Anyone>("/socket").with_history("inbox:*", History::new()));
    let handle = endpoint.handle();
    let running = Started::in_real_time(endpoint.start(not_found()).expect("it starts"));
    eventually("the node is ready", || handle.is_ready());
    let mut member = Peer::open(running.local_addr(), PATH);
    let online = ["inbox:0", "inbox:19999"];
    assert!(online.iter().all(|topic| join(&mut member, topic)["status"] == "ok"));
    let (report, refused) = mpsc::channel();
    let notice = Payload::json(&json!({ "text": "x".repeat(1000) })).expect("JSON");
    let send = move |user| handle.broadcast(format!("inbox:{user}").as_str(), "notice", notice.clone());
    let notify = async move { report.send((0..20_000).map(send).filter(Result::is_err).count()) };
    let workers = running.workers();
    workers.run(workers.ids().next().expect("one"), move |_| drop(tokio::spawn(notify))).expect("space");
    assert_eq!(refused.recv(), Ok(0));
    assert!(online.iter().all(|topic| member.recv_text().contains(topic)));
}

#[test]
fn the_backend_has_a_reserve_of_connections_at_a_shared_port_and_at_its_own() {
    for has_own_port in [false, true] {
        let (running, _) = start(|config| {
            config.max_connections = 1;
            if has_own_port {
                *config = config.clone().with_listener(listener().with_exclusive_path("/api"));
            }
        });
        let mut member = Peer::open(running.local_addr(), PATH);
        join(&mut member, "news");
        running.local_addrs().iter().copied().for_each(expect_refusals);
        expect_broadcast(running.local_addrs()[usize::from(has_own_port)], &mut member);
        running.clock().advance_until("the refusals are counted", || {
            running.stats().turned_away == 2 * running.local_addrs().len() as u64
        });
    }
}

#[test]
fn a_full_server_that_reads_the_request_accepts_the_preflight_of_a_poll() {
    let (running, _) = start(|config| config.max_connections = 1);
    let _member = Peer::open(running.local_addr(), PATH);
    let preflight = Peer::connect(running.local_addr()).ask("OPTIONS /socket/longpoll HTTP/1.1\r\nHost: h\r\n\r\n");
    assert_eq!((preflight.status, preflight.all("access-control-allow-origin")), (200, vec!["*"]));
}

#[test]
fn an_address_at_its_limit_still_reaches_the_api_and_the_routes() {
    for preamble in ["", "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n"] {
        let (running, _) = start(|config| {
            *config = config.clone().with_max_connections_per_address(Some(1));
            *config = config.clone().with_private_addresses_exempt(false);
            if !preamble.is_empty() {
                *config = config.clone().with_listeners([listener().with_proxy_protocol(Network::loopback())]);
            }
        });
        let connect = || {
            let mut peer = Peer::connect(running.local_addr());
            peer.write(preamble.as_bytes());
            peer
        };
        let get = |path: &str| connect().ask(&format!("GET {path} HTTP/1.1\r\nHost: h\r\n\r\n"));
        let mut member = connect();
        assert_eq!(member.ask(&upgrade(PATH, "h", "")).status, 101);

        let body = r#"{"topic":"news","event":"goal","payload":{}}"#;
        let fields = format!("Host: h\r\nAuthorization: Bearer {KEY}\r\nContent-Length: {}", body.len());
        assert_eq!(connect().ask(&format!("POST /api/broadcast HTTP/1.1\r\n{fields}\r\n\r\n{body}")).status, 200);
        let page = get("/page");
        assert_eq!((page.status, page.all("connection")), (404, vec!["close"]));
        assert_eq!(get("/socket/longpoll?vsn=2.0.0").status, 429);
        let refusal = connect().ask(&upgrade(PATH, "h", ""));
        assert_eq!((refusal.status, refusal.body.as_str()), (429, TOO_MANY));
    }
}

#[test]
fn an_address_beyond_its_limit_holds_only_the_reserve_and_only_briefly() {
    let (running, _) = start(|config| {
        *config = config.clone().with_max_connections_per_address(Some(1));
        *config = config.clone().with_private_addresses_exempt(false);
    });
    let address = running.local_addr();
    let _member = Peer::open(address, PATH);
    let silent = [(); 128].map(|()| Peer::connect(address));
    let refusal = Peer::connect(address).response();
    assert_eq!((refusal.status, refusal.body.as_str()), (429, TOO_MANY));
    running.clock().advance(Duration::from_secs(2));
    for mut peer in silent {
        peer.expect_fin();
    }
    assert_eq!(Peer::connect(address).ask("GET /page HTTP/1.1\r\nHost: h\r\n\r\n").status, 404);
}

#[test]
fn an_inbox_is_full_by_its_bytes_and_still_takes_a_logout() {
    let (running, handle) = start(|config| *config = config.clone().with_memory_bytes(32 << 20));
    let mut member = Peer::open(running.local_addr(), PATH);
    join(&mut member, "news");
    let (release, released) = mpsc::channel::<()>();
    let workers = running.workers();
    workers.run(workers.ids().next().expect("one"), move |_| _ = released.recv()).expect("space");
    let payload = json!({ "x": "x".repeat(100_000) });
    let sent = (0..100).take_while(|_| handle.broadcast("news", "goal", &payload).is_ok()).count();
    assert!((20..45).contains(&sent), "{sent}");
    handle.disconnect("user").expect("a full inbox takes it");
    drop(release);
    (0..sent).for_each(|_| drop(member.recv_text()));
    member.recv_close();
}

#[test]
fn a_broadcast_that_fills_an_inbox_alone_leaves_space_for_small_ones() {
    let (running, handle) = start(|config| *config = config.clone().with_memory_bytes(16 << 20));
    let mut member = Peer::open(running.local_addr(), PATH);
    join(&mut member, "news");
    let (release, released) = mpsc::channel::<()>();
    let workers = running.workers();
    workers.run(workers.ids().next().expect("one"), move |_| _ = released.recv()).expect("space");
    let is_sent = |bytes| handle.broadcast("news", "goal", json!({ "x": "x".repeat(bytes) })).is_ok();
    assert_eq!([2_200_000, 2_200_000, 10].map(is_sent), [true, false, true]);
    let takes_batch = |bytes| workers.ids().all(|worker| workers.check(worker, bytes).is_ok());
    assert_eq!([2_200_000, 10].map(takes_batch), [false, true]);
    drop(release);
    assert_eq!([(); 2].map(|()| member.recv_text().len() > 1000), [true, false]);
}
