//! Tests the example `gossip`: the rules of the network (rows GV1 to GV16) with a simulated clock, and two games that
//! chat through a real server.

#[allow(dead_code, reason = "the tests use a part of it")]
#[path = "../examples/gossip/client.rs"]
mod client;
#[allow(dead_code, reason = "the tests use a part of it")]
#[path = "../examples/gossip/server/mod.rs"]
mod server;

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use client::{ChannelMessage, Command, Credentials, Game, GossipSocket, Player, Tell};
use serde_json::{Value, json};
use server::games::Registered;
use server::network::{Network, Output, SocketId};
use tokio::sync::mpsc;
use wingbeat::client::callback::{End, Options, Reason, spawn, start};
use wingbeat::client::{Backoff, Message};

/// The network with a simulated clock.
struct Simulation {
    network: Network,
    now: Instant,
    /// Output that the test has not read yet.
    said: Vec<Output>,
}

impl Simulation {
    fn new() -> Self {
        let mut hidden = Registered::new("Hidden", "h", "secret");
        hidden.shows_players = false;
        let games = ["Ann", "Bob"].map(|name| Registered::new(name, &name[..1].to_lowercase(), "secret"));
        let games = games.into_iter().chain([hidden]).collect();
        Self { network: Network::new(games), now: Instant::now(), said: Vec::new() }
    }

    fn open(&mut self, socket: SocketId) {
        let said = self.network.open(socket, self.now);
        self.said.extend(said);
    }

    fn say(&mut self, socket: SocketId, request: &Value) {
        self.say_text(socket, &request.to_string());
    }

    fn say_text(&mut self, socket: SocketId, text: &str) {
        let said = self.network.receive(socket, text, self.now);
        self.said.extend(said);
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            let said = self.network.tick(self.now);
            self.said.extend(said);
        }
    }

    /// Returns what was sent to a socket since the last call, without the refs that the server generates.
    fn heard(&mut self, socket: SocketId) -> Vec<Value> {
        let (heard, said) = std::mem::take(&mut self.said).into_iter().partition(|output| output.to == socket);
        self.said = said;
        heard
            .into_iter()
            .flat_map(|Output { text, code, .. }| {
                let mut text: Option<Value> = text.map(|text| serde_json::from_str(&text).unwrap());
                if let Some(text) = text.as_mut().and_then(Value::as_object_mut)
                    && text.get("ref").and_then(Value::as_str).is_some_and(|reference| reference.starts_with("0000"))
                {
                    text.remove("ref");
                }
                text.into_iter().chain(code.map(Value::from))
            })
            .collect()
    }

    /// Logs in a game that supports all features.
    fn log_in(&mut self, socket: SocketId, game: &str, players: &[&str]) {
        self.open(socket);
        let supports = ["channels", "players", "tells", "games"];
        let payload = json!({
            "client_id": game, "client_secret": "secret", "supports": supports, "channels": ["gossip"], "players": players,
        });
        self.say(socket, &json!({ "event": "authenticate", "payload": payload }));
        let heard = self.heard(socket);
        assert_eq!((&heard[0]["status"], &heard[1]), (&json!("success"), &json!({ "event": "heartbeat" })));
    }
}

fn failure(event: &str, error: &str) -> Value {
    json!({ "event": event, "status": "failure", "error": error })
}

#[test]
fn cl_gv1_logging_in() {
    for (payload, error) in [
        (json!({ "client_id": "a", "client_secret": "wrong", "supports": ["channels"] }), "invalid credentials"),
        (json!({ "client_id": "a", "client_secret": "secret" }), "missing supports"),
        (json!({ "client_id": "a", "client_secret": "secret", "supports": [] }), "missing supports"),
        (json!({ "client_id": "a", "client_secret": "secret", "supports": ["tells"] }), "must support channels"),
        (
            json!({ "client_id": "a", "client_secret": "secret", "supports": ["channels", "magic"] }),
            "includes unknown supports",
        ),
    ] {
        let mut sim = Simulation::new();
        sim.open(1);
        sim.say(1, &json!({ "event": "authenticate", "payload": payload }));
        assert_eq!(sim.heard(1), [failure("authenticate", error), json!(4000)]);
    }
    let mut sim = Simulation::new();
    sim.open(1);
    sim.say(1, &json!({ "event": "authenticate" }));
    assert_eq!(sim.heard(1), [] as [Value; 0], "no payload, no ref, no answer");
    for (request, error) in
        [("{}", "unauthenticated"), (r#"{"event":"heartbeat"}"#, "unauthenticated"), ("{", "unknown")]
    {
        sim.say_text(1, request);
        assert_eq!(sim.heard(1), [json!({ "status": "failure", "error": error })], "{request}");
    }
    let payload = json!({ "client_id": "a", "client_secret": "secret", "supports": ["channels"], "channels": ["good", "no good"] });
    sim.say(1, &json!({ "event": "authenticate", "payload": payload }));
    let heard = sim.heard(1);
    assert_eq!(heard[0], failure("channels/subscribe", "Could not subscribe to 'no good'"));
    assert_eq!((&heard[1]["status"], &heard[1]["payload"]["unicode"]), (&json!("success"), &json!("✔️")));
}

#[test]
fn cl_gv2_heartbeats() {
    let mut sim = Simulation::new();
    sim.log_in(1, "a", &[]);
    sim.wait(14);
    assert_eq!(sim.heard(1), [] as [Value; 0]);
    sim.wait(1);
    assert_eq!(sim.heard(1), [json!({ "event": "heartbeat" })]);
    sim.say(1, &json!({ "event": "heartbeat", "ref": "1", "payload": { "players": ["Eve", ""] } }));
    assert_eq!(sim.heard(1), [] as [Value; 0], "never answered");
    sim.wait(60);
    assert_eq!(
        sim.heard(1),
        [
            json!({ "event": "heartbeat" }),
            json!({ "event": "heartbeat" }),
            json!({ "event": "heartbeat" }),
            json!(4001)
        ]
    );
    // A client that does not log in gets no heartbeats, and is closed after one minute.
    sim.open(2);
    sim.wait(59);
    assert_eq!(sim.heard(2), [] as [Value; 0]);
    sim.wait(1);
    assert_eq!(sim.heard(2), [json!(4001)]);
    // A late login does not restart that minute.
    sim.open(3);
    sim.wait(46);
    sim.say(3, &json!({ "event": "authenticate", "payload": { "client_id": "b", "client_secret": "secret", "supports": ["channels"] } }));
    let heard = sim.heard(3);
    assert_eq!((&heard[0]["status"], &heard[1]), (&json!("success"), &json!(4001)));
}

#[test]
fn cl_gv4_cl_gv5_cl_gv6_cl_gv7_channels() {
    let mut sim = Simulation::new();
    sim.log_in(1, "a", &[]);
    sim.log_in(2, "b", &[]);
    sim.heard(1);
    let send = |channel, message| json!({ "event": "channels/send", "payload": { "channel": channel, "name": "<i>Ann</i>", "message": message } });
    sim.say(1, &send("gossip", "<b>x</b> < y żółć 👋"));
    let payload = json!({ "channel": "gossip", "message": "x < y żółć 👋", "game": "Ann", "name": "Ann" });
    assert_eq!(sim.heard(2), [json!({ "event": "channels/broadcast", "payload": payload })]);
    assert_eq!(sim.heard(1), [] as [Value; 0], "no ref, no answer, and no copy");
    for (event, channel, expected) in [
        ("channels/subscribe", "quiet", json!({ "event": "channels/subscribe", "ref": 7, "status": "success" })),
        ("channels/subscribe", "quiet", json!({ "event": "channels/subscribe", "ref": 7, "status": "success" })),
        (
            "channels/subscribe",
            "no",
            json!({
                "event": "channels/subscribe", "ref": 7, "status": "failure", "error": "Could not subscribe to \"no\"",
            }),
        ),
        ("channels/unsubscribe", "gossip", json!({ "event": "channels/unsubscribe", "ref": 7, "status": "success" })),
        ("channels/unsubscribe", "gossip", json!({ "event": "channels/unsubscribe", "ref": 7, "status": "success" })),
    ] {
        sim.say(2, &json!({ "event": event, "ref": 7, "payload": { "channel": channel } }));
        assert_eq!(sim.heard(2), [expected]);
    }
    sim.say(1, &send("gossip", "anyone?"));
    assert_eq!(sim.heard(2), [] as [Value; 0]);
    // The server drops a message if its sender has not subscribed to the channel, but still answers with success.
    let mut dropped = send("quiet", "hush");
    dropped["ref"] = json!("r");
    sim.say(1, &dropped);
    assert_eq!(sim.heard(1), [json!({ "event": "channels/send", "ref": "r", "status": "success" })]);
    assert_eq!(sim.heard(2), [] as [Value; 0]);
}

#[test]
fn cl_gv8_cl_gv9_cl_gv10_players_come_and_go() {
    let mut sim = Simulation::new();
    sim.log_in(1, "a", &[]);
    sim.log_in(2, "b", &[]);
    sim.log_in(3, "h", &[]);
    sim.said.clear();
    let say = |event: &str, name: &str| json!({ "event": event, "ref": "r", "payload": { "name": name } });
    let success = |event: &str| json!({ "event": event, "ref": "r", "status": "success" });
    sim.say(1, &say("players/sign-in", "Eve"));
    sim.say(1, &say("players/sign-in", "Eve"));
    assert_eq!(sim.heard(1), [success("players/sign-in"), success("players/sign-in")]);
    let told = |event: &str| json!({ "event": event, "payload": { "game": "Ann", "name": "Eve" } });
    assert_eq!(sim.heard(2), [told("players/sign-in")]);
    sim.say(1, &say("players/sign-in", ""));
    assert_eq!(sim.heard(1)[0]["error"], "Name cannot be empty");
    sim.say(1, &say("players/sign-out", "Eve"));
    sim.say(1, &say("players/sign-out", "Eve"));
    assert_eq!(sim.heard(1), [success("players/sign-out")], "whom nobody knows is not answered");
    assert_eq!(sim.heard(2), [told("players/sign-out")]);
    sim.say(3, &say("players/sign-in", "Shade"));
    assert_eq!(sim.heard(2), [] as [Value; 0], "that game hides its players");
}

#[test]
fn cl_gv11_cl_gv16_what_is_known_of_others() {
    let mut sim = Simulation::new();
    sim.log_in(1, "a", &["Eve"]);
    sim.log_in(2, "b", &["Bea", "Ben"]);
    sim.log_in(3, "h", &["Shade"]);
    sim.heard(1);
    sim.say(1, &json!({ "event": "players/status", "ref": "r" }));
    let players = json!({ "game": "Bob", "players": ["Bea", "Ben"] });
    assert_eq!(sim.heard(1), [json!({ "event": "players/status", "ref": "r", "payload": players })]);
    sim.say(1, &json!({ "event": "games/status", "ref": "r" }));
    let heard = sim.heard(1);
    let counts: Vec<_> = heard.iter().map(|game| (&game["ref"], &game["payload"]["player_online_count"])).collect();
    assert_eq!(counts, [(&json!("r"), &json!(2)), (&json!("r"), &json!(1))]);
    for event in ["players/status", "games/status"] {
        sim.say(1, &json!({ "event": event, "ref": "r", "payload": { "game": "Nowhere" } }));
        let mut expected = failure(event, "unknown game");
        expected["ref"] = json!("r");
        assert_eq!(sim.heard(1), [expected]);
        sim.say(1, &json!({ "event": event }));
        assert_eq!(sim.heard(1), [] as [Value; 0], "without a ref there is no way to answer");
    }
}

#[test]
fn cl_gv12_cl_gv13_tells() {
    let mut sim = Simulation::new();
    sim.log_in(1, "a", &["Eve"]);
    sim.log_in(2, "b", &["Bea"]);
    sim.log_in(3, "h", &["Shade"]);
    sim.said.clear();
    let tell = |from: &str, game: &str, to: &str, sent_at: &str| {
        let payload =
            json!({ "from_name": from, "to_game": game, "to_name": to, "sent_at": sent_at, "message": "psst" });
        json!({ "event": "tells/send", "ref": "r", "payload": payload })
    };
    let now = "2026-01-31T12:00:00Z";
    for (request, error) in [
        (json!({ "event": "tells/send", "ref": "r" }), "invalid payload"),
        (tell("Eve", "Bob", "Bea", "noon"), "invalid payload"),
        (tell("Eve", "Nowhere", "Bea", now), "game offline"),
        (tell("Eve", "Hidden", "Shade", now), "not supported"),
        (tell("Mallory", "Bob", "Nobody", now), "sending player offline"),
        (tell("Eve", "Bob", "Nobody", now), "receiving player offline"),
    ] {
        sim.say(1, &request);
        assert_eq!(sim.heard(1)[0]["error"], error, "{request}");
    }
    sim.say(1, &tell("EVE", "bob", "bea", now));
    assert_eq!(sim.heard(1)[0]["status"], "success");
    let payload =
        json!({ "from_game": "Ann", "from_name": "EVE", "to_name": "bea", "sent_at": now, "message": "psst" });
    assert_eq!(sim.heard(2), [json!({ "event": "tells/receive", "payload": payload })]);
}

#[test]
fn cl_gv14_cl_gv15_games_come_and_go() {
    let mut sim = Simulation::new();
    sim.log_in(1, "a", &[]);
    sim.log_in(2, "b", &[]);
    sim.log_in(3, "b", &[]);
    let told = |event: &str| json!({ "event": event, "payload": { "game": "Bob" } });
    assert_eq!(sim.heard(1), [told("games/connect")], "once for two sockets");
    let gone = |sim: &mut Simulation, socket| {
        let said = sim.network.close(socket, sim.now);
        sim.said.extend(said);
    };
    gone(&mut sim, 2);
    gone(&mut sim, 3);
    let notices = |sim: &mut Simulation| -> Vec<Value> {
        sim.say(1, &json!({ "event": "heartbeat" }));
        sim.heard(1).into_iter().filter(|told| told["event"] != "heartbeat").collect()
    };
    for _ in 0..59 {
        sim.wait(1);
        assert_eq!(notices(&mut sim), [] as [Value; 0]);
    }
    sim.wait(1);
    assert_eq!(notices(&mut sim), [told("games/disconnect")]);
    sim.log_in(4, "b", &[]);
    gone(&mut sim, 4);
    sim.wait(30);
    sim.log_in(5, "b", &[]);
    for _ in 0..4 {
        sim.wait(10);
        sim.say(5, &json!({ "event": "heartbeat" }));
        assert!(!notices(&mut sim).contains(&told("games/disconnect")), "it came back in time");
    }
}

#[test]
fn what_is_too_much_is_refused_and_then_ended() {
    let mut sim = Simulation::new();
    sim.log_in(1, "a", &[]);
    let send =
        json!({ "event": "channels/send", "ref": 1, "payload": { "channel": "x", "name": "x", "message": "x" } });
    let mut answers = Vec::new();
    for _ in 0..20 {
        sim.say(1, &send);
        answers.extend(sim.heard(1));
    }
    let limited = answers.iter().filter(|answer| answer["error"] == "rate limit exceeded").count();
    assert_eq!((limited, answers.len()), (9, 10 + 9 + 2));
    assert_eq!(answers[19..], [failure("authenticate", "disconnected due to rate limit abuse"), json!(4000)]);
    // One second after the rate limit was reached, the server accepts two more messages.
    sim.log_in(2, "b", &[]);
    for _ in 0..11 {
        sim.say(2, &send);
    }
    sim.heard(2);
    sim.wait(1);
    (0..3).for_each(|_| sim.say(2, &send));
    let statuses: Vec<_> = sim.heard(2).into_iter().map(|answer| answer["status"].clone()).collect();
    assert_eq!(statuses, ["success", "success", "failure"]);
}

#[test]
fn who_asks_for_it_is_answered_everything_for_five_minutes() {
    let mut sim = Simulation::new();
    sim.open(1);
    let payload = json!({ "client_id": "a", "client_secret": "secret", "supports": ["channels"], "debug": true });
    sim.say(1, &json!({ "event": "authenticate", "payload": payload }));
    sim.heard(1);
    let subscribe = json!({ "event": "channels/subscribe", "payload": { "channel": "quiet" } });
    sim.say(1, &subscribe);
    assert_eq!(sim.heard(1), [json!({ "event": "channels/subscribe", "status": "success" })]);
    sim.say(1, &json!({ "event": "players/sign-in", "payload": { "name": "Eve" } }));
    assert_eq!(sim.heard(1), [failure("players/sign-in", "missing support for \"players\"")]);
    sim.now += Duration::from_mins(5);
    sim.say(1, &subscribe);
    assert_eq!(sim.heard(1), [] as [Value; 0]);
}

/// A game that reports its events to the test.
struct Listener(mpsc::UnboundedSender<GameEvent>);

#[derive(Debug, PartialEq)]
enum GameEvent {
    Said(ChannelMessage),
    Player(Player, bool),
    Tell(Tell),
    Game(String, bool),
    Failure(String),
}

impl Game for Listener {
    fn channels(&self) -> Vec<String> {
        vec!["gossip".to_owned()]
    }

    fn players(&self) -> Vec<String> {
        vec!["Eve".to_owned()]
    }

    fn handle_broadcast(&mut self, said: ChannelMessage) {
        let _ = self.0.send(GameEvent::Said(said));
    }

    fn handle_player(&mut self, player: Player, is_online: bool) {
        let _ = self.0.send(GameEvent::Player(player, is_online));
    }

    fn handle_tell(&mut self, tell: Tell) {
        let _ = self.0.send(GameEvent::Tell(tell));
    }

    fn handle_game(&mut self, game: &str, is_online: bool) {
        let _ = self.0.send(GameEvent::Game(game.to_owned(), is_online));
    }

    fn handle_failure(&mut self, event: &str, error: &str) {
        let _ = self.0.send(GameEvent::Failure(format!("{event}: {error}")));
    }
}

#[tokio::test]
async fn cl_gv3_a_game_comes_back_when_the_server_said_it_would() {
    let server =
        server::start(SocketAddr::from(([127, 0, 0, 1], 0)), vec![Registered::new("Ann", "Ann", "x")]).unwrap();
    let url = format!("ws://{}/socket", server.running.local_addr());
    let (told, mut events) = mpsc::unbounded_channel();
    let socket = GossipSocket::new(Listener(told), Credentials::new("Ann", "x"));
    let backoff = Backoff::new(Duration::ZERO, Duration::ZERO);
    let ann = start(socket, url, Options::default().with_backoff(backoff)).await.unwrap();
    let begin = Instant::now();
    server.restart(Duration::from_secs(1));
    while ann.send(Message::Text("{}")).await.is_ok() {}
    // The client keeps the request until it is logged in again. The test uses an invalid request, because the client
    // reports only failures.
    ann.info(Command::SignIn { name: String::new() }).unwrap();
    while events.recv().await != Some(GameEvent::Failure("players/sign-in: Name cannot be empty".to_owned())) {}
    let away = begin.elapsed();
    assert!(away >= Duration::from_secs(1) && away < GossipSocket::<Listener>::RECONNECT_DELAY, "{away:?}");
}

#[tokio::test]
async fn two_games_chat() {
    let games = ["Ann", "Bob"].map(|name| Registered::new(name, name, "secret"));
    let server = server::start(SocketAddr::from(([127, 0, 0, 1], 0)), games.to_vec()).unwrap();
    let url = format!("ws://{}/socket", server.running.local_addr());
    let connect = |name: &str, secret: &str| {
        let (told, events) = mpsc::unbounded_channel();
        let socket = GossipSocket::new(Listener(told), Credentials::new(name, secret));
        let starting = start(socket, url.clone(), Options::default());
        async { (starting.await.unwrap(), events) }
    };
    let (ann, mut ann_hears) = connect("Ann", "secret").await;
    let (bob, mut bob_hears) = connect("Bob", "secret").await;
    assert_eq!(ann_hears.recv().await, Some(GameEvent::Game("Bob".to_owned(), true)));
    let [gossip, eve, fay, hello] = ["gossip", "Eve", "Fay", "hello, żółć"].map(str::to_owned);
    ann.info(Command::Broadcast { channel: gossip.clone(), name: eve.clone(), message: hello.clone() }).unwrap();
    let said = ChannelMessage { channel: gossip, game: "Ann".to_owned(), name: eve.clone(), message: hello.clone() };
    assert_eq!(bob_hears.recv().await, Some(GameEvent::Said(said)));
    bob.info(Command::SignIn { name: fay.clone() }).unwrap();
    let player = Player { game: "Bob".to_owned(), name: fay.clone() };
    assert_eq!(ann_hears.recv().await, Some(GameEvent::Player(player, true)));
    let tell = Command::Tell {
        from_name: fay.clone(),
        to_game: "Ann".to_owned(),
        to_name: eve.clone(),
        sent_at: "2026-01-31T12:00:00Z".to_owned(),
        message: hello.clone(),
    };
    bob.info(tell).unwrap();
    let tell = Tell { from_game: "Bob".to_owned(), from_name: fay, to_name: eve, message: hello };
    assert_eq!(ann_hears.recv().await, Some(GameEvent::Tell(tell)));
    // After a login with a wrong secret, the client does not reconnect.
    let (told, mut mallory_hears) = mpsc::unbounded_channel();
    let mallory = spawn(GossipSocket::new(Listener(told), Credentials::new("Ann", "wrong")), url, Options::default());
    assert_eq!(mallory_hears.recv().await, Some(GameEvent::Failure("authenticate: invalid credentials".to_owned())));
    assert_eq!(mallory.ended().await, End::Stopped(Reason::LoginFailed("invalid credentials".to_owned())));
}
