//! Runs the cases of the browser client's `tokens.tsv`, with a paused clock. A token is the second of its signing, with
//! an `r` if it has the right.

use std::collections::HashSet;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::sync::Notify;
use tokio::time::{Instant, advance, sleep};
use wingbeat_channels_client::{Delays, SocketError};
use wingbeat_websocket::Received;
use wingbeat_websocket::handshake::{UpgradeRequest, write_response_head};

use crate::support::{Client, Peer, Server, connect, read_request};

const CASES: &str = include_str!("../../../js/tests/tokens.tsv");
const REFUSALS: &str = include_str!("../../../js/tests/refusals.json");
const START_SECOND: u64 = 10;
const EVENT_SECOND: u64 = 60;
/// How much later a client may be back if its connection ends after the event.
const EXTRA_SECONDS: u64 = 30;

/// The end of the connection at some time after the event. The machine may sleep first.
#[derive(Clone, Copy, Debug)]
struct Interruption {
    after: Duration,
    sleep_seconds: u64,
}

struct Run {
    event: &'static str,
    holder: &'static str,
    behaviour: &'static str,
    outage_seconds: u64,
    lag_seconds: u64,
    interruption: Option<Interruption>,
    start: Instant,
    logout: Notify,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    calls: usize,
    slept_seconds: u64,
    is_final: bool,
    joined: HashSet<String>,
}

type Fetch = BoxFuture<'static, Result<Value, &'static str>>;

impl Run {
    fn second(&self) -> u64 {
        START_SECOND + self.start.elapsed().as_secs()
    }

    fn has_happened(&self) -> bool {
        self.second() >= EVENT_SECOND
    }

    fn function(self: &Arc<Self>, holder: &'static str) -> impl Fn(bool) -> Fetch + use<> {
        let run = self.clone();
        let cache = Arc::new(Mutex::new(None::<String>));
        move |skip_cache| {
            let run = run.clone();
            let cache = cache.clone();
            Box::pin(async move {
                let uses_cache = !skip_cache && !matches!(run.behaviour, "signs" | "throws") && run.event != "guest";
                let cached = cache.lock().unwrap().clone();
                if uses_cache && cached.is_some() {
                    return Ok(json!({ "token": cached }));
                }
                if run.interruption.is_some() && run.has_happened() {
                    sleep(Duration::from_secs(1)).await;
                }
                let token = run.fetch(holder, &mut cache.lock().unwrap());
                match token {
                    Err("hangs") => pending().await,
                    token => Ok(json!({ "token": token? })),
                }
            })
        }
    }

    fn fetch(&self, holder: &str, cache: &mut Option<String>) -> Result<Option<String>, &'static str> {
        let mut seen = self.seen.lock().unwrap();
        if self.has_happened() && self.second() - seen.slept_seconds - EVENT_SECOND < self.outage_seconds {
            seen.calls += 1;
            match if seen.calls == 1 { self.behaviour.trim_end_matches("-once") } else { self.behaviour } {
                act @ ("fails" | "throws" | "hangs") => return Err(act),
                "repeats" => return Ok(cache.clone()),
                act if act == "null" || self.event == "sign-out" => return Ok(None),
                _ => {}
            }
        }
        let without_right = if self.has_happened() { "demotion" } else { "promotion" };
        let right = if holder == self.holder && self.event != without_right { "r" } else { "" };
        *cache = Some(format!("{}{right}", self.second() - self.lag_seconds));
        Ok(cache.clone())
    }

    /// Whether one of `events` has covered the token.
    fn is_hit(&self, token: &str, events: &[&str]) -> bool {
        let last = if self.event == "expiry" { EVENT_SECOND / 2 } else { EVENT_SECOND };
        let is_old = token.trim_end_matches('r').parse().is_ok_and(|second: u64| second <= last);
        self.has_happened() && events.contains(&self.event) && is_old
    }

    fn log_in(&self, query: &str) -> Option<String> {
        match query.split('&').find_map(|pair| pair.strip_prefix("token=")).unwrap_or_default() {
            "" if self.event != "guest" => None,
            token => (!self.is_hit(token, &["expiry", "revocation", "sign-out"])).then(|| token.to_owned()),
        }
    }

    fn refuse_join(&self, of_socket: &str, token: &str) -> Option<Value> {
        let deciding = if token.is_empty() { of_socket } else { token };
        let name = match token {
            _ if self.is_hit(token, &["expiry"]) => "expired",
            _ if self.is_hit(token, &["revocation", "sign-out"]) => "revoked",
            _ if !deciding.ends_with('r') => "no right",
            _ if !self.is_hit(deciding, &["role", "demotion"]) => return None,
            "" => "socket revoked for the topic",
            _ => "token revoked for the topic",
        };
        Some(serde_json::from_str::<Value>(REFUSALS).unwrap()[name].take())
    }

    async fn serve(&self, mut server: Server) {
        loop {
            let mut stream = server.next_stream().await;
            let (request, input) = read_request(&mut stream).await;
            let Some(token) = self.log_in(request.uri().query().unwrap()) else {
                stream.write_all(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n").await.unwrap();
                continue;
            };
            let (parts, ()) = request.clone().into_parts();
            let mut head = Vec::new();
            write_response_head(&UpgradeRequest::parse(&parts).unwrap().accept(None).unwrap(), &mut head);
            stream.write_all(&head).await.unwrap();
            tokio::select! {
                () = self.answer(Client(Peer::after_handshake(stream, request, input)), token) => {}
                () = self.logout.notified() => {}
            }
        }
    }

    async fn answer(&self, mut client: Client, mut token: String) {
        while let Some(Received::Text(text)) = client.0.recv().await {
            let message: [Value; 5] = serde_json::from_str(&text).unwrap();
            let [.., topic, event, payload] = &message;
            let mut refusal = None;
            if event == "phx_join" {
                refusal = self.refuse_join(&token, payload["token"].as_str().unwrap_or_default());
                if refusal.is_none() && self.has_happened() {
                    self.seen.lock().unwrap().joined.insert(topic.to_string());
                }
            } else if let Some(query) = payload["auth_query"].as_str() {
                match self.log_in(query) {
                    Some(new) if !token.is_empty() => token = new,
                    _ => refusal = Some(json!({})),
                }
            }
            client.reply(&message, if refusal.is_some() { "error" } else { "ok" }, refusal.unwrap_or_default()).await;
        }
    }

    /// Lets the time after the event pass. Returns whether the client was back in time.
    async fn wait_until_back(&self, topics: usize, limit_seconds: u64) -> bool {
        let is_back = || self.seen.lock().unwrap().joined.len() == topics;
        let Some(Interruption { after, sleep_seconds }) = self.interruption else {
            sleep(Duration::from_secs(limit_seconds)).await;
            let was_back = is_back();
            sleep(Duration::from_secs(600_u64.saturating_sub(limit_seconds))).await;
            return was_back;
        };
        sleep(after).await;
        self.seen.lock().unwrap().joined.clear();
        self.logout.notify_waiters();
        self.seen.lock().unwrap().slept_seconds = sleep_seconds;
        advance(Duration::from_secs(sleep_seconds)).await;
        sleep(Duration::from_secs(limit_seconds + EXTRA_SECONDS).saturating_sub(after)).await;
        is_back()
    }

    /// Returns the outcome, and the number of calls that have reached the backend.
    async fn play(self: Arc<Self>, topics: usize, limit_seconds: u64, seed: u64) -> (&'static str, usize) {
        let (server, options) = Server::start();
        let run = self.clone();
        let serving = tokio::spawn(async move { run.serve(server).await });
        let options = options.with_reconnect(Delays::reconnect()).with_rejoin(Delays::rejoin()).with_seed(seed);
        let socket = connect(options.with_cached_params_from(self.function("socket")));
        let run = self.clone();
        socket.on_error(move |error| run.seen.lock().unwrap().is_final |= matches!(error, SocketError::TokenRefused));
        let functions = Vec::from_iter((0..topics).map(|_| Arc::new(self.function("topic"))));
        let open = |index: usize| {
            let topic = format!("team:{index}");
            let function = functions[index].clone();
            let channel = match self.holder {
                "topic" => socket.channel_with_cached(&topic, move |skip_cache| function(skip_cache)),
                _ => socket.channel(&topic, json!({})),
            };
            let joining = channel.clone();
            tokio::spawn(async move { joining.join().await });
            channel
        };
        let mut channels = Vec::from_iter((0..topics).map(open));
        sleep(Duration::from_secs(EVENT_SECOND - START_SECOND)).await;
        match self.event {
            "promotion" => {
                let socket = socket.clone();
                tokio::spawn(async move { socket.reauth().await });
            }
            "role" | "demotion" => {
                channels.iter().for_each(|channel| drop(channel.leave()));
                channels.extend((0..topics).map(open));
            }
            _ => self.logout.notify_one(),
        }
        let is_back = self.wait_until_back(topics, limit_seconds).await;
        serving.abort();
        assert!(serving.await.unwrap_err().is_cancelled());
        drop(channels);
        let seen = self.seen.lock().unwrap();
        let outcome = match (is_back, seen.is_final) {
            (true, false) => "back",
            // A function that repeats a refused token for a while causes a final refusal, too.
            (true, true) if self.behaviour == "repeats" => "back",
            (_, true) => "final",
            _ if seen.joined.is_empty() => "out",
            _ => "late",
        };
        (outcome, seen.calls)
    }
}

fn split_seconds(cell: &str, default: u64) -> (&str, u64) {
    cell.split_once(':').map_or((cell, default), |(name, seconds)| (name, seconds.parse().unwrap()))
}

#[tokio::test(start_paused = true)]
async fn each_case_has_its_outcome_and_spares_the_backend() {
    check_cases(&[(1, 0), (2, 2), (3, 2)], None).await;
}

#[tokio::test(start_paused = true)]
async fn each_case_has_its_outcome_if_the_connection_ends_or_the_machine_sleeps() {
    for sleep_seconds in [0, 3600] {
        for after in [500, 2500, 6000].map(Duration::from_millis) {
            check_cases(&[(2, 2)], Some(Interruption { after, sleep_seconds })).await;
        }
    }
}

async fn check_cases(seeds_and_lags: &[(u64, u64)], interruption: Option<Interruption>) {
    let mut faults = Vec::new();
    for line in CASES.lines().filter(|line| !line.starts_with('#') && !line.contains("follow")) {
        let row: [&str; 7] = Vec::from_iter(line.split('\t')).try_into().unwrap();
        let [event, holder, behaviour, topics, expected, _, baseline] = row;
        let (behaviour, outage_seconds) = split_seconds(behaviour, u64::MAX);
        let (expected, limit_seconds) = split_seconds(expected, 10);
        let topics: usize = topics.parse().unwrap();
        let baseline: usize = baseline.parse().unwrap();
        let max_calls = match interruption {
            None => baseline + 5,
            // Without a cache, each attempt to reconnect reaches the backend too. The baseline has no such attempts.
            Some(_) if behaviour == "throws" => usize::MAX,
            Some(_) => baseline + 5 + topics,
        };
        for &(seed, lag_seconds) in seeds_and_lags {
            let start = Instant::now();
            let logout = Notify::new();
            let seen = Mutex::default();
            let run = Run { event, holder, behaviour, outage_seconds, lag_seconds, interruption, start, logout, seen };
            let (outcome, calls) = Arc::new(run).play(topics, limit_seconds, seed).await;
            if outcome != expected || calls > max_calls {
                faults.push(format!("{line}: {outcome} after {calls} calls, with the seed {seed}"));
            }
        }
    }
    assert!(faults.is_empty(), "{interruption:?}\n{}", faults.join("\n"));
}
