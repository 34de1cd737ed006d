//! Tests draining, which closes connections in batches before a shutdown, without a network and with a paused clock.
//! Clients learn from close code 1012 that the server restarts. Each row of `conformance/protocols/rows/channels.tsv`
//! needs a test with its id in the name, such as `ch_r24`.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use wingbeat_channels::testing::{TestEndpoint, TestSocket};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, DrainOptions, Drainer, Endpoint, Joined, MountOptions, ObservedTerminate,
    Observer, Outcome, Params, Payload, RawEvent, Refusal, Routes, Socket, Topic,
};
use wingbeat_transport::options::DrainRound;
use wingbeat_transport::{Context as ConnectionContext, Drain, Handler, Message, SocketOptions};

struct UserSocket;

impl Socket for UserSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Room;

impl Channel for Room {
    type Socket = UserSocket;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

/// An observer that records each round of the drain with its time, and the reason why each channel has ended.
#[derive(Clone, Default)]
struct Seen {
    rounds: Arc<Mutex<Vec<(DrainRound, Instant)>>>,
    reasons: Arc<Mutex<Vec<String>>>,
}

impl Observer for Seen {
    fn handle_drain(&self, socket: &'static str, round: &DrainRound) {
        // The name of the type, with the path of this module.
        assert_eq!(socket, "all::draining::UserSocket");
        self.rounds.lock().expect("no panic").push((round.clone(), Instant::now()));
    }

    fn handle_terminate(&self, terminate: &ObservedTerminate<'_>) {
        self.reasons.lock().expect("no panic").push(terminate.reason.to_string());
    }
}

impl Seen {
    /// The fields `count`, `total`, `index` and `rounds` of each `DrainRound`.
    fn rounds(&self) -> Vec<(usize, usize, usize, usize)> {
        let rounds = self.rounds.lock().expect("no panic");
        rounds.iter().map(|(round, _)| (round.count, round.total, round.index, round.rounds)).collect()
    }
}

/// Starts an endpoint with this number of clients, each of which has joined a topic.
async fn endpoint(drainer: Drainer, clients: usize) -> (TestEndpoint, Vec<TestSocket>, Seen) {
    let seen = Seen::default();
    let endpoint = Endpoint::new(Config::new())
        .with_observer(Arc::new(seen.clone()))
        .socket_with::<UserSocket>("/socket", MountOptions::new().with_drainer(drainer));
    let endpoint = TestEndpoint::start(endpoint);
    let mut sockets = Vec::new();
    for _ in 0..clients {
        let socket = endpoint.connect::<UserSocket>(json!({})).await.expect("let in");
        socket.join("room:1", json!({})).await.expect("admitted");
        sockets.push(socket);
    }
    (endpoint, sockets, seen)
}

async fn codes(sockets: &[TestSocket]) -> Vec<u16> {
    let mut codes = Vec::new();
    for socket in sockets {
        codes.push(socket.closed().await.value());
    }
    codes
}

#[tokio::test(start_paused = true)]
async fn ch_r24_r25_x5_five_connections_in_batches_of_two_take_three_rounds() {
    let options = DrainOptions::default().with_batches(2, Duration::from_secs(2));
    let (endpoint, sockets, seen) = endpoint(Drainer::new(options), 5).await;
    let begun = Instant::now();
    endpoint.drain(Drain::default().with_within(Duration::from_secs(60))).await;
    assert_eq!(seen.rounds(), [(2, 5, 1, 3), (2, 5, 2, 3), (1, 5, 3, 3)]);
    // Two pauses of two seconds, which vary randomly by up to half.
    let times: Vec<_> = seen.rounds.lock().expect("no panic").iter().map(|(_, at)| *at - begun).collect();
    assert!(times[0] < Duration::from_millis(500), "{times:?}");
    for pause in times.windows(2).map(|pair| pair[1] - pair[0]) {
        assert!(pause >= Duration::from_secs(1) && pause <= Duration::from_millis(3100), "{times:?}");
    }
    assert_eq!(codes(&sockets).await, [1012; 5]);
    assert_eq!(*seen.reasons.lock().expect("no panic"), ["draining"; 5]);
}

#[tokio::test(start_paused = true)]
async fn ch_r25_the_defaults_are_those_of_phoenix() {
    let options = DrainOptions::default();
    assert_eq!(options, options.clone().with_batches(10_000, Duration::from_secs(2)));
    assert_eq!(options, options.clone().with_shutdown(Duration::from_secs(30)));
    let (endpoint, sockets, seen) = endpoint(Drainer::new(options), 3).await;
    endpoint.drain(Drain::default().with_batches(1, Duration::from_hours(1))).await;
    assert_eq!(seen.rounds(), [(3, 3, 1, 1)], "the mount's own steps count");
    assert_eq!(codes(&sockets).await, [1012; 3]);
}

#[tokio::test(start_paused = true)]
async fn the_default_drainer_spreads_all_clients_over_half_of_the_time() {
    for (within, batch) in [(Duration::from_secs(30), 100), (Duration::from_secs(2), 150)] {
        let (endpoint, sockets, seen) = endpoint(Drainer::default(), 1_500).await;
        endpoint.drain(Drain::default().with_within(within)).await;
        let counts = Vec::from_iter(seen.rounds().iter().map(|round| round.0));
        // Ignore the last round. The pauses are random, so it may close several batches at once when half of the time
        // is over.
        let (_, timely) = counts.split_last().expect("a round");
        assert!(timely.len() >= 6 && timely.iter().all(|count| *count == batch), "{counts:?}");
        assert_eq!(codes(&sockets).await, [1012; 1_500]);
    }
}

/// After half of the time, all remaining connections are closed at once.
#[tokio::test(start_paused = true)]
async fn ch_r25_shutdown_limits_the_time_of_all_batches() {
    let options =
        DrainOptions::default().with_batches(1, Duration::from_secs(60)).with_shutdown(Duration::from_secs(10));
    let (endpoint, sockets, seen) = endpoint(Drainer::new(options), 4).await;
    let begun = Instant::now();
    endpoint.drain(Drain::default().with_within(Duration::from_hours(1))).await;
    let took = begun.elapsed();
    assert!(took >= Duration::from_secs(5) && took < Duration::from_secs(6), "{took:?}");
    assert_eq!(seen.rounds(), [(1, 4, 1, 4), (3, 4, 2, 4)]);
    assert_eq!(codes(&sockets).await, [1012; 4]);
}

#[tokio::test(start_paused = true)]
async fn ch_r26_without_draining_connections_are_closed_with_1001() {
    let (endpoint, sockets, seen) = endpoint(Drainer::off(), 3).await;
    endpoint.drain(Drain::default()).await;
    assert_eq!(seen.rounds(), []);
    assert_eq!(codes(&sockets).await, [1001; 3]);
    assert_eq!(*seen.reasons.lock().expect("no panic"), ["closed"; 3]);
}

#[tokio::test(start_paused = true)]
async fn ch_r26_options_can_be_chosen_at_run_time() {
    let batch = Arc::new(AtomicUsize::new(1));
    let drainer = {
        let batch = batch.clone();
        Drainer::dynamic(move || {
            let batch = batch.load(Ordering::Relaxed);
            (batch > 0).then(|| DrainOptions::default().with_batches(batch, Duration::from_millis(100)))
        })
    };
    let (one, _clients, seen) = endpoint(drainer.clone(), 4).await;
    batch.store(4, Ordering::Relaxed);
    one.drain(Drain::default()).await;
    assert_eq!(seen.rounds(), [(4, 4, 1, 1)]);
    let (other, clients, _) = endpoint(drainer, 1).await;
    batch.store(0, Ordering::Relaxed);
    other.drain(Drain::default()).await;
    assert_eq!(codes(&clients).await, [1001]);
}

#[tokio::test(start_paused = true)]
async fn a_node_without_clients_is_not_ready_after_a_drain() {
    let (endpoint, ..) = endpoint(Drainer::default(), 0).await;
    assert!(endpoint.handle().is_ready());
    endpoint.drain(Drain::default()).await;
    assert!(!endpoint.handle().is_ready());
}

#[tokio::test(start_paused = true)]
async fn a_node_is_not_ready_while_its_drain_waits_for_a_task() {
    for clients in [0, 1] {
        let (endpoint, _clients, _) = endpoint(Drainer::default(), clients).await;
        let workers = endpoint.handle().workers().expect("started").clone();
        let task = workers.task_guard(workers.ids().next().expect("a worker"));
        let during = async {
            workers.closed().await;
            assert!(!endpoint.handle().is_ready(), "{clients} clients");
            drop(task);
        };
        tokio::join!(endpoint.drain(Drain::default()), during);
    }
}

struct Silent;

impl Handler for Silent {
    fn handle_message(&mut self, _: Message<'_>, _: &mut ConnectionContext<'_>) {}
}

#[tokio::test(start_paused = true)]
async fn a_node_with_only_raw_clients_is_not_ready_while_it_drains() {
    let endpoint = Endpoint::new(Config::new()).socket::<UserSocket>("/socket").handler(
        "/raw",
        SocketOptions::default(),
        None,
        |_| Ok(Silent),
    );
    let endpoint = TestEndpoint::start(endpoint);
    let connect = || endpoint.connecting::<UserSocket>().at("/raw/websocket");
    let (one, other) = (connect().await.expect("let in"), connect().await.expect("let in"));
    assert!(endpoint.handle().is_ready());
    let during = async {
        one.closed().await;
        (other.close_code(), endpoint.handle().is_ready())
    };
    let drain = endpoint.drain(Drain::default().with_batches(1, Duration::from_secs(5)));
    let ((), seen) = tokio::join!(drain, during);
    assert_eq!(seen, (None, false));
}
