//! Tests a node whose log drops entries before the node has read them.

use tokio::sync::Barrier;
use wingbeat_channels::{ApiOptions, LongPollOptions, MountOptions};
use wingbeat_testkit::{block_on, eventually};

use super::outages::{expect_gap, ready_node};
use super::*;
use crate::support::broker::Broker;
use crate::support::poller::Poller;

/// The `connect` of [`SlowLogin`] waits for the test at this barrier when it begins, and again before it returns.
static LOGIN: std::sync::LazyLock<Barrier> = std::sync::LazyLock::new(|| Barrier::new(2));

struct SlowLogin;

impl Socket for SlowLogin {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        LOGIN.wait().await;
        LOGIN.wait().await;
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("users:1".into())
    }
}

struct Known;

impl Socket for Known {
    type State = ();

    fn channels(_: &mut Routes<Self>) {}

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("users:2".into())
    }
}

/// Starts a node with one worker and no history, on a broker that adds messages of its own to the log.
fn start() -> (Broker, TestServer) {
    let broker = Broker::default();
    broker.change(|state| state.has_messages_in_log = true);
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1))
        .socket_with::<User>("/socket", MountOptions::new().with_longpoll(LongPollOptions::new()))
        .socket::<SlowLogin>("/slow")
        .with_adapter(broker.clone());
    let handle = endpoint.handle();
    let running = Started::in_real_time(endpoint.start(not_found()).expect("a loopback port"));
    block_on(handle.ready());
    (broker, TestServer { running, handle })
}

/// Appends two entries, and drops all but the second one before a node can read them.
fn overtake(broker: &Broker) {
    broker.change(|state| {
        state.entries.extend([state.entries[0].clone(), state.entries[0].clone()]);
        state.dropped = state.entries.len() as u64 - 1;
    });
}

#[track_caller]
fn expect_close(client: &mut Client) {
    let close = client.recv_close();
    assert_eq!((close.code().value(), close.reason()), (1013, "node fell behind"));
}

#[test]
fn a_node_closes_its_clients_each_time_it_falls_behind() {
    let (broker, server) = start();
    for _ in 0..2 {
        let poller = Poller::open(server.running.local_addr(), "/socket/longpoll?vsn=2.0.0");
        poller.join("plain:1");
        let mut clients = [(); 2].map(|()| server.connect("2.0.0"));
        clients[0].join("1", "plain:1");
        clients[1].expect_silence();
        overtake(&broker);
        clients.iter_mut().for_each(expect_close);
        eventually("the session is gone", || poller.poll().status() == 410);
    }
    server.connect("2.0.0").join("1", "plain:1");
}

#[test]
fn a_client_is_closed_if_the_node_falls_behind_while_it_checks_the_login() {
    let (broker, server) = start();
    let (mut witness, address) = (server.connect("2.0.0"), server.running.local_addr());
    witness.expect_silence();
    let connecting = std::thread::spawn(move || Client::connect(address, "/slow/websocket?vsn=2.0.0"));
    block_on(LOGIN.wait());
    overtake(&broker);
    expect_close(&mut witness);
    block_on(LOGIN.wait());
    expect_close(&mut connecting.join().expect("a client"));
}

#[test]
fn clients_stay_and_are_told_of_a_gap_if_the_log_carries_only_histories() {
    let broker = Broker::default();
    let server = ready_node(&broker);
    let mut client = server.connect("2.0.0");
    join(&mut client, &json!({}));
    overtake(&broker);
    expect_gap(&mut client);
    server.say(1);
    assert_eq!(said(&mut client).1, 1);
}

#[test]
fn a_missed_revocation_closes_the_users_and_gives_anonymous_clients_a_gap() {
    let broker = Broker::default();
    let api = ApiOptions::new().with_revocations(std::time::Duration::from_secs(60));
    let endpoint = endpoint().socket::<Known>("/known").with_history("chat:*", History::new());
    let endpoint = endpoint.with_api(api).with_adapter(broker.clone());
    let handle = endpoint.handle();
    let server =
        TestServer { running: Started::in_real_time(endpoint.start(not_found()).expect("a loopback port")), handle };
    block_on(server.handle.ready());
    let mut anonymous = server.connect("2.0.0");
    join(&mut anonymous, &json!({}));
    let mut user = Client::connect(server.running.local_addr(), "/known/websocket?vsn=2.0.0");
    user.expect_silence();
    overtake(&broker);
    expect_close(&mut user);
    expect_gap(&mut anonymous);
    server.say(1);
    assert_eq!(said(&mut anonymous).1, 1);
}

#[tokio::test(start_paused = true)]
async fn a_worker_closes_its_clients_in_batches() {
    let broker = Broker::default();
    broker.change(|state| state.has_messages_in_log = true);
    let endpoint = wingbeat_channels::testing::TestEndpoint::start(endpoint().with_adapter(broker.clone()));
    endpoint.run(endpoint.handle().ready()).await;
    let mut sockets = Vec::new();
    for _ in 0..501 {
        sockets.push(endpoint.connect::<User>(json!({})).await.expect("a socket"));
    }
    // Keep the paused clock from advancing, because the thread that reads the shared log runs in real time.
    let clock = wingbeat_testkit::hold_clock();
    overtake(&broker);
    for socket in &sockets[..500] {
        assert_eq!(socket.closed().await.value(), 1013);
    }
    sockets[500].heartbeat().await;
    drop(clock);
    assert_eq!(sockets[500].closed().await.value(), 1013);
}
