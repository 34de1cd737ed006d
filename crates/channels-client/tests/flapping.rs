//! Simulates a day on an unreliable network. Each push must end with the right result, and none may arrive twice or
//! without a join. It takes seconds, because the clock is paused. A failure prints its seed; set `WINGBEAT_SEED` to
//! repeat it.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::json;
use tokio::io::DuplexStream;
use tokio::time::{Instant, sleep, timeout_at};
use wingbeat_channels_client::{Channel, ChannelState, Delays, PushError};
use wingbeat_websocket::Received;

use crate::support::{self, Client, Server, connect};

const DAY: Duration = Duration::from_hours(24);
// The client's defaults: `ClientSocketOptions::timeout` and `max_buffered_pushes`.
const TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BUFFERED: usize = 100;
const TOPICS: [&str; 3] = ["room:1", "room:2", "room:3"];

/// A small random generator with a seed (xorshift).
struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % sides
    }

    fn millis(&mut self, most: u64) -> Duration {
        Duration::from_millis(self.roll(most))
    }
}

/// What the clients and the server have recorded.
#[derive(Default)]
struct Records {
    /// The numbers of the pushes that the server has received.
    heard: HashSet<u64>,
    /// For each topic, the periods in which it was joined on a connection whose server replied.
    served: HashMap<String, Vec<(Instant, Instant)>>,
    /// The number of closed connections since the last one that lasted 5 s, and the time of the latest.
    closes: u32,
    closed: Option<Instant>,
    opened: Option<Instant>,
    /// Each delay before a connection attempt, divided by the expected one.
    waits: Vec<f64>,
    /// Pushes without a reply, by topic.
    unanswered: HashMap<&'static str, usize>,
    answers: HashMap<&'static str, usize>,
}

type SharedRecords = Arc<Mutex<Records>>;

fn lock(records: &SharedRecords) -> MutexGuard<'_, Records> {
    records.lock().unwrap()
}

/// Accepts or refuses each connection, serves it for a while, and ends it in a random way.
async fn serve(mut server: Server, records: SharedRecords, mut dice: Dice) {
    let mut outage = Instant::now();
    loop {
        let stream = server.next_stream().await;
        {
            let mut records = lock(&records);
            if let Some(closed) = records.closed.take() {
                let [least, expected, most] =
                    [0.0, 0.5, 1.0].map(|random| Delays::reconnect().delay(records.closes, random).as_secs_f64());
                let wait = closed.elapsed().as_secs_f64();
                // Timers are rounded to whole milliseconds.
                assert!(wait >= least && wait <= most + 0.002, "{wait} s, {expected} s expected");
                records.waits.push(wait / expected);
            }
        }
        if Instant::now() < outage {
            continue;
        }
        serve_connection(stream, &records, &mut dice).await;
        if dice.roll(3) == 0 {
            outage = Instant::now() + dice.millis(60_000);
        }
    }
}

/// Replies to the client for a random time, then closes the connection, drops it, or stops answering.
async fn serve_connection(stream: DuplexStream, records: &SharedRecords, dice: &mut Dice) {
    let mut client = Client(support::Peer::accept(stream).await);
    let mut joined: HashMap<String, Instant> = HashMap::new();
    let most = if dice.roll(4) == 0 { 2_000 } else { 600_000 };
    let end = Instant::now() + dice.millis(most);
    while let Ok(received) = timeout_at(end, client.0.recv()).await {
        let Some(Received::Text(text)) = received else { break };
        let message: [serde_json::Value; 5] = serde_json::from_str(&text).unwrap();
        let topic = message[2].as_str().unwrap().to_owned();
        match message[3].as_str().unwrap() {
            "phx_join" => {
                assert!(!joined.contains_key(&topic), "{topic} is joined twice on one connection");
                if dice.roll(10) == 0 {
                    client.reply(&message, "error", json!({ "reason": "full" })).await;
                } else {
                    joined.insert(topic, Instant::now());
                    client.reply(&message, "ok", json!({})).await;
                }
            }
            "say" => {
                assert!(joined.contains_key(&topic), "{topic} is not joined");
                assert!(lock(records).heard.insert(message[4]["n"].as_u64().unwrap()), "said twice: {text}");
                client.reply(&message, "ok", json!({})).await;
            }
            "heartbeat" => client.reply(&message, "ok", json!({})).await,
            other => panic!("{other}"),
        }
    }
    // Skip a join at the very end of the connection: no push could be answered after it.
    for (topic, since) in joined.into_iter().filter(|(_, since)| *since < Instant::now()) {
        lock(records).served.entry(topic).or_default().push((since, Instant::now()));
    }
    match dice.roll(4) {
        0 => client.0.close(1001, "").await,
        1 => client.0.close(1012, "restart").await,
        // The network is cut: nothing arrives until the client gives up.
        2 => while client.0.recv().await.is_some_and(|received| !matches!(received, Received::Close(_))) {},
        _ => {}
    }
}

/// Pushes messages at random times, sometimes more than the client may buffer.
async fn push_at_random(room: Channel, topic: &'static str, number: u64, records: SharedRecords, mut dice: Dice) {
    let mut n = number << 32;
    loop {
        sleep(dice.millis(60_000)).await;
        // Only a burst on a channel that is not joined fills the buffer. Such bursts must be likely enough to occur
        // with every seed.
        let burst = if dice.roll(if room.state() == ChannelState::Joined { 100 } else { 10 }) == 0 { 150 } else { 1 };
        for _ in 0..burst {
            n += 1;
            let (push, since, records) = (room.push("say", json!({ "n": n })), Instant::now(), records.clone());
            *lock(&records).unanswered.entry(topic).or_default() += 1;
            tokio::spawn(async move {
                let answer = push.await;
                let mut records = lock(&records);
                *records.unanswered.get_mut(topic).unwrap() -= 1;
                let is_heard = records.heard.contains(&n);
                let kind = match answer {
                    Ok(_) => {
                        assert!(is_heard, "{n} was answered and never heard");
                        "ok"
                    }
                    Err(PushError::BufferFull) => {
                        assert!(!is_heard, "{n} found no space and was heard");
                        "full"
                    }
                    Err(PushError::Lost) => "lost",
                    Err(PushError::Timeout | PushError::NotSent(_)) => {
                        let served = records.served.get(topic).into_iter().flatten();
                        let mut while_waiting = served.filter(|(from, to)| *from < since + TIMEOUT && *to > since);
                        assert_eq!(while_waiting.next(), None, "{n} of {since:?} could have been answered");
                        "timeout"
                    }
                    Err(error) => panic!("{error}"),
                };
                *records.answers.entry(kind).or_default() += 1;
            });
        }
        sleep(Duration::from_millis(1)).await;
        let unanswered = lock(&records).unanswered[topic];
        assert!(room.state() == ChannelState::Joined || unanswered <= MAX_BUFFERED, "{unanswered} wait");
    }
}

#[test]
fn a_day_on_an_unreliable_network_under_load() {
    let seed =
        std::env::var("WINGBEAT_SEED").map_or_else(|_| wingbeat_base::random_u64(), |seed| seed.parse().unwrap());
    println!("WINGBEAT_SEED={seed}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    // A panic in a task ends the test.
    let (failed, mut failure) = tokio::sync::mpsc::unbounded_channel();
    let report = move |outcome: Result<(), tokio::task::JoinError>| drop(failed.send(outcome));
    runtime.block_on(async move {
        let (server, options) = Server::start();
        let options = options.with_reconnect(Delays::reconnect()).with_rejoin(Delays::rejoin()).with_seed(seed);
        let records = SharedRecords::default();
        let socket = connect(options);
        let (on_close, on_open) = (records.clone(), records.clone());
        socket.on_close(move |_| {
            let mut records = lock(&on_close);
            let has_lasted = records.opened.take().is_some_and(|opened| opened.elapsed() >= Duration::from_secs(5));
            records.closes = if has_lasted { 1 } else { records.closes + 1 };
            records.closed = Some(Instant::now());
        });
        socket.on_open(move || lock(&on_open).opened = Some(Instant::now()));
        let mut tasks = tokio::task::JoinSet::new();
        tasks.spawn(serve(server, records.clone(), Dice(seed | 1)));
        for (number, topic) in (1..).zip(TOPICS) {
            let room = socket.channel(topic, json!({}));
            room.join();
            tasks.spawn(push_at_random(room, topic, number, records.clone(), Dice((seed ^ number << 40) | 1)));
        }
        tokio::select! {
            outcome = tasks.join_next() => report(outcome.unwrap()),
            () = sleep(DAY) => {}
        }
        let records = lock(&records);
        let waits = &records.waits;
        let mean = waits.iter().sum::<f64>() / waits.len() as f64;
        println!("{} connections, mean wait {mean:.2} of the table, answers {:?}", waits.len(), records.answers);
        assert!(waits.len() > 100 && (0.9..1.1).contains(&mean), "{} waits, {mean}", waits.len());
        assert!(records.answers["ok"] > 3_000 && records.answers.len() == 4, "{:?}", records.answers);
    });
    if let Ok(outcome) = failure.try_recv() {
        outcome.unwrap();
    }
}
