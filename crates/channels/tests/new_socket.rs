//! Tests the renewal of a socket without `reauth`: the new socket replaces the old one, and its channels pass `join`
//! again. The clock is paused. `expiry.rs` has the renewal itself.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::sleep;
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{TestEndpoint, TestSocket};
use wingbeat_channels::*;
use wingbeat_phoenix::PayloadRef;

const SECOND: Duration = Duration::from_secs(1);

/// The lifetime of the first token.
const LIFETIME: Duration = Duration::from_secs(600);

/// What the callbacks of `Document` leave behind for a test.
#[derive(Default)]
struct Handles {
    of_joins: Vec<ChannelHandle>,
    of_pushes: Vec<ChannelHandle>,
    requests: Vec<SocketRef>,
    /// The role of the socket in each call of `terminate`.
    terminated_as: Vec<String>,
}

struct User {
    name: String,
    role: String,
    expires_at: SystemTime,
}

impl Socket for User {
    type State = Arc<Mutex<Handles>>;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Document>("doc:*");
        routes.channel::<Counter>("count:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<Self::State>) -> Result<Self, Refusal> {
        let text = |name| params.get(name).expect("a param").to_owned();
        let lifetime = Duration::from_secs(text("for").parse().expect("seconds"));
        Ok(Self { name: text("name"), role: text("role"), expires_at: SystemTime::now() + lifetime })
    }

    fn id(&self) -> Option<String> {
        Some(self.name.clone())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        Some(self.expires_at)
    }

    fn scope(&self, name: &str, _: PayloadRef<'_>) -> Topic {
        if self.role == "of another tenant" { format!("other/{name}").into() } else { name.into() }
    }
}

/// Keeps the role in its own state. The role also says how `join` behaves.
struct Document {
    role: String,
    ticket: Value,
}

struct AfterJoin {
    is_admin: bool,
}

/// The result of a task that loads what the client follows.
struct Loaded;

/// Starts its own timer again, as a periodic job does.
struct Tick;

fn tick_later(cx: &Context<Document>) {
    let channel = cx.handle();
    tokio::spawn(async move {
        sleep(LIFETIME / 10).await;
        let _ = channel.info(Tick);
    });
}

impl Channel for Document {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let role = cx.socket().role.clone();
        let payload: Value = payload.parse()?;
        match role.as_str() {
            "banned" => return Err(Refusal::reason("banned")),
            "panics" => panic!("asked for"),
            "slow" | "slow admin" => sleep(2 * SECOND).await,
            "hangs" => sleep(10 * LIFETIME).await,
            "admin" => cx.subscribe("admins").expect("subscribed"),
            _ => {}
        }
        if payload["ticket"].is_string() {
            cx.expire_in(100 * LIFETIME);
        }
        cx.subscribe("news").expect("subscribed");
        cx.push("welcome", json!({}));
        cx.broadcast_from("entered", json!({}));
        cx.join_presence(cx.socket().name.clone(), json!({ "is_admin": role == "admin" })).await?;
        cx.state().lock().of_joins.push(cx.handle());
        cx.handle().info(AfterJoin { is_admin: role == "slow admin" }).expect("sent");
        let deaf_to: &[&str] = if role == "guest" { &["secret"] } else { &[] };
        Ok(Joined::from(Self { role, ticket: payload["ticket"].clone() }).deaf_to(deaf_to))
    }

    async fn handle_in(&mut self, push: RawEvent, cx: &mut Context<Self>) -> Outcome {
        match &*push.event {
            "wait" => sleep(5 * SECOND).await,
            "hang" => sleep(10 * LIFETIME).await,
            "follow" => cx.subscribe("followed").expect("subscribed"),
            "job" => cx.state().lock().of_pushes.push(cx.handle()),
            "stream" => cx.state().lock().requests.push(cx.socket_ref()),
            "tick" => tick_later(cx),
            "ticket" => return Outcome::ok(json!({ "role": self.ticket })),
            _ => {}
        }
        assert_eq!(self.role, cx.socket().role);
        Outcome::ok(json!({ "role": self.role }))
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        if info.is::<Tick>() {
            tick_later(cx);
        } else if info.is::<Loaded>() {
            cx.subscribe("followed").expect("subscribed");
            cx.track("reader", json!({ "role": self.role })).expect("tracked");
        } else if info.is::<AfterJoin>() {
            if info.take::<AfterJoin>().is_ok_and(|after_join| after_join.is_admin) {
                cx.subscribe("admins").expect("subscribed");
            }
            cx.push("state", json!({}));
            cx.subscribe("after join").expect("subscribed");
        } else {
            match info.take::<Broadcast>() {
                Ok(broadcast) => cx.push(broadcast.event(), json!({})),
                Err(info) => cx.push(info.take::<&str>().expect("an event"), json!({})),
            }
        }
        Outcome::NoReply
    }

    async fn reauth(&mut self, _: Payload, _: &mut Context<Self>) -> Result<(), Refusal> {
        Ok(())
    }

    async fn terminate(&mut self, _: Reason, cx: &mut Context<Self>) {
        cx.state().lock().terminated_as.push(cx.socket().role.clone());
        cx.broadcast_from("left", json!({}));
    }
}

/// Never looks at the socket.
struct Counter(u32);

impl Channel for Counter {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self(0).into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        self.0 += 1;
        Outcome::ok(json!({ "role": self.0.to_string() }))
    }
}

/// Ada and Bob are in `doc:1`, and have read all their messages.
struct Scene {
    endpoint: TestEndpoint,
    handles: Arc<Mutex<Handles>>,
    ada: TestSocket,
    bob: TestSocket,
}

impl Scene {
    async fn start(role: &str) -> Self {
        let handles = Arc::<Mutex<Handles>>::default();
        let endpoint = Endpoint::new(Config::new()).with_state(handles.clone());
        let endpoint =
            TestEndpoint::start(endpoint.socket_with::<User>("/socket", MountOptions::new().with_timeout(None)));
        let ada = endpoint.connect::<User>(json!({ "name": "ada", "role": role, "for": LIFETIME.as_secs() })).await;
        let bob = endpoint.connect::<User>(json!({ "name": "bob", "role": "user", "for": 100_000 })).await;
        let scene = Self { endpoint, handles, ada: ada.expect("let in"), bob: bob.expect("let in") };
        scene.send("doc:1", "phx_join", json!({}));
        scene.wait(SECOND).await;
        scene.bob.send_text(r#"["1","1","doc:1","phx_join",{}]"#);
        scene.wait(SECOND).await;
        scene
    }

    fn send(&self, topic: &str, event: &str, payload: Value) {
        self.ada.send_text(&json!(["1", "2", topic, event, payload]).to_string());
    }

    fn push(&self, event: &str) {
        self.send("doc:1", event, json!({}));
    }

    /// `TestSocket::reauth` would take the messages that [`received`] must see.
    async fn renew(&self, role: &str) {
        let query = format!("name=ada&for=100000&role={}", role.replace(' ', "+"));
        self.ada.send_text(&json!([null, "9", "phoenix", "reauth", { "auth_query": query }]).to_string());
        self.endpoint.run(sleep(SECOND / 10)).await;
    }

    fn broadcast(&self, topic: &str, event: &str) {
        self.endpoint.handle().broadcast(topic, event, json!({})).expect("sent");
    }

    /// Lets `time` pass, and returns what Ada and Bob have received.
    async fn wait(&self, time: Duration) -> [String; 2] {
        self.endpoint.run(sleep(time)).await;
        [&self.ada, &self.bob].map(received)
    }
}

/// The events that wait for `socket`. A reply shows its role, and `phx_error` its reason.
fn received(socket: &TestSocket) -> String {
    let mut events = Vec::new();
    while let Some(message) = memory_client(socket).try_recv() {
        let message: Value = serde_json::from_slice(message.as_message().as_bytes()).expect("JSON");
        let is_accepted_renewal = message[2] == "phoenix" && message[4]["status"] == "ok";
        if is_accepted_renewal {
            continue;
        }
        let event = match message[3].as_str().expect("an event") {
            "phx_reply" => message[4]["response"]["role"].as_str().or(message[4]["status"].as_str()),
            "phx_error" => message[4]["reason"].as_str(),
            event => Some(event),
        };
        events.push(event.expect("text").to_owned());
    }
    events.join(" ")
}

#[tokio::test(start_paused = true)]
async fn nobody_notices_renewals_that_change_nothing() {
    let scene = Scene::start("admin").await;
    for _ in 0..3 {
        scene.renew("admin").await;
        assert_eq!(scene.wait(SECOND).await, ["", ""]);
    }
    assert_eq!(scene.wait(2 * LIFETIME).await, ["", ""]);
    for topic in ["doc:1", "news", "after join", "admins"] {
        scene.broadcast(topic, "once");
        assert_eq!(scene.wait(SECOND).await[0], "once", "{topic}");
    }
    assert_eq!(scene.endpoint.handle().presence_count("doc:1").metas, 2);
    assert_eq!(scene.endpoint.handle().stats().channels, 2);
}

#[tokio::test(start_paused = true)]
async fn a_channel_loses_the_role_in_its_state_its_presence_and_its_subscriptions() {
    let scene = Scene::start("admin").await;
    scene.renew("user").await;
    assert_eq!(scene.wait(SECOND).await, ["presence_diff", "presence_diff"]);
    scene.broadcast("admins", "secret");
    scene.push("role");
    assert_eq!(scene.wait(SECOND).await, ["user", ""]);
    assert_eq!(scene.endpoint.handle().presence_count("doc:1").metas, 2);
}

#[tokio::test(start_paused = true)]
async fn a_channel_that_does_not_pass_ends_and_the_connection_stays() {
    for role in ["banned", "panics", "hangs", "guest", "of another tenant"] {
        let scene = Scene::start("user").await;
        scene.renew(role).await;
        assert_eq!(scene.wait(LIFETIME / 2).await, ["token_expired", "left presence_diff"], "{role}");
        scene.broadcast("doc:1", "secret");
        scene.broadcast("news", "secret");
        scene.push("role");
        assert_eq!(scene.wait(SECOND).await[0], "error", "{role}");
        assert_eq!(scene.endpoint.handle().stats().channels, 1);
        scene.ada.heartbeat().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_join_gets_the_new_socket() {
    let scene = Scene::start("admin").await;
    scene.renew("banned").await;
    scene.send("doc:2", "phx_join", json!({}));
    assert_eq!(scene.wait(SECOND).await[0], "token_expired error");
}

#[tokio::test(start_paused = true)]
async fn messages_keep_their_order_behind_a_waiting_callback_and_a_slow_join() {
    let scene = Scene::start("user").await;
    scene.push("wait");
    scene.push("role");
    scene.renew("editor").await;
    scene.renew("slow").await;
    scene.push("role");
    assert_eq!(scene.wait(6 * SECOND).await, ["user user", ""]);
    // `join` is running.
    scene.broadcast("doc:1", "direct");
    scene.broadcast("news", "subscribed");
    scene.handles.lock().of_joins[0].info("info").expect("sent");
    assert_eq!(scene.wait(6 * SECOND).await[0], "direct slow subscribed info");
}

#[tokio::test(start_paused = true)]
async fn a_join_that_waits_during_the_renewal_is_checked_afterward() {
    let scene = Scene::start("user").await;
    scene.renew("slow").await;
    scene.push("phx_leave");
    scene.wait(5 * SECOND).await;
    scene.send("doc:2", "phx_join", json!({}));
    scene.renew("banned").await;
    let [ada, _] = scene.wait(5 * SECOND).await;
    assert!(ada.starts_with("ok welcome"), "{ada}");
    assert!(ada.ends_with("token_expired"), "{ada}");
}

#[tokio::test(start_paused = true)]
async fn only_the_handles_of_the_newest_join_work() {
    let scene = Scene::start("user").await;
    scene.renew("user").await;
    let [old, _bob, new] = scene.handles.lock().of_joins.clone().try_into().expect("three joins");
    assert!(old.info("old").is_err());
    let asked = scene.endpoint.run(async { old.ask::<Value>("old", json!({})).await }).await;
    assert!(matches!(asked, Err(AskError::Ended)), "{asked:?}");
    new.info("new").expect("sent");
    assert_eq!(scene.wait(SECOND).await, ["new", ""]);
}

#[tokio::test(start_paused = true)]
async fn what_join_cannot_check_ends_with_the_old_token() {
    for event in ["hang", "follow", "job", "stream", "tick"] {
        let scene = Scene::start("user").await;
        scene.push(event);
        scene.wait(SECOND).await;
        scene.renew("editor").await;
        assert_eq!(scene.wait(LIFETIME / 2).await[0], "", "{event}");
        assert_eq!(scene.wait(LIFETIME).await[0], "token_expired", "{event}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_subscription_that_is_made_again_continues_without_duplicates() {
    let scene = Scene::start("user").await;
    scene.push("follow");
    scene.renew("user").await;
    scene.push("follow");
    scene.wait(SECOND).await;
    scene.broadcast("followed", "once");
    assert_eq!(scene.wait(2 * LIFETIME).await, ["once", ""]);
}

#[tokio::test(start_paused = true)]
async fn a_task_of_a_repeated_join_subscribes_and_tracks_again() {
    let scene = Scene::start("user").await;
    scene.handles.lock().of_joins[0].info(Loaded).expect("sent");
    scene.wait(SECOND).await;
    for _ in 0..3 {
        scene.renew("editor").await;
        scene.handles.lock().of_joins.last().expect("a join").info(Loaded).expect("sent");
        assert_eq!(scene.wait(SECOND).await, ["presence_diff", "presence_diff"]);
    }
    scene.broadcast("followed", "once");
    assert_eq!(scene.wait(2 * LIFETIME).await, ["once", ""]);
    assert_eq!(scene.endpoint.handle().presence_count("doc:1").metas, 3);
}

#[tokio::test(start_paused = true)]
async fn terminate_sees_the_socket_that_its_join_saw() {
    let scene = Scene::start("admin").await;
    scene.renew("user").await;
    scene.push("phx_leave");
    scene.wait(SECOND).await;
    assert_eq!(scene.handles.lock().terminated_as, ["admin", "user"]);
}

#[tokio::test(start_paused = true)]
async fn the_info_of_a_join_that_a_renewal_has_overtaken_grants_nothing() {
    let scene = Scene::start("user").await;
    scene.push("phx_leave");
    scene.renew("slow admin").await;
    scene.push("phx_join");
    scene.renew("user").await;
    scene.wait(5 * SECOND).await;
    scene.broadcast("admins", "secret");
    assert_eq!(scene.wait(SECOND).await[0], "");
}

#[tokio::test(start_paused = true)]
async fn a_job_of_a_push_finishes_across_a_renewal() {
    let scene = Scene::start("user").await;
    scene.push("job");
    scene.wait(SECOND).await;
    scene.renew("user").await;
    scene.handles.lock().of_pushes.remove(0).info("done").expect("sent");
    assert_eq!(scene.wait(2 * LIFETIME).await, ["done", ""]);
}

#[tokio::test(start_paused = true)]
async fn join_gets_the_newest_token_of_the_channel() {
    let scene = Scene::start("user").await;
    scene.send("doc:2", "phx_join", json!({ "ticket": "first" }));
    scene.send("doc:2", "reauth", json!({ "ticket": "second" }));
    scene.wait(SECOND).await;
    scene.renew("user").await;
    scene.send("doc:2", "ticket", json!({}));
    assert_eq!(scene.wait(SECOND).await[0], "second");
}

#[tokio::test(start_paused = true)]
async fn a_client_whose_join_payload_is_too_large_to_keep_rejoins() {
    let scene = Scene::start("user").await;
    scene.send("doc:2", "phx_join", json!({ "text": "x".repeat(20_000) }));
    scene.wait(SECOND).await;
    scene.renew("user").await;
    assert_eq!(scene.wait(SECOND).await[0], "token_expired");
}

#[tokio::test(start_paused = true)]
async fn a_channel_that_never_reads_the_socket_keeps_its_state() {
    let scene = Scene::start("user").await;
    scene.send("count:1", "phx_join", json!({}));
    scene.send("count:1", "add", json!({}));
    scene.wait(SECOND).await;
    scene.renew("user").await;
    scene.send("count:1", "add", json!({}));
    assert_eq!(scene.wait(SECOND).await[0], "2");
}

#[tokio::test(start_paused = true)]
async fn a_kick_and_a_logout_reach_a_renewed_socket() {
    let scene = Scene::start("user").await;
    scene.renew("slow").await;
    scene.endpoint.handle().kick("ada", "doc:1").expect("sent");
    assert_eq!(scene.wait(10 * SECOND).await[0], "phx_close");
    assert_eq!(scene.endpoint.handle().presence_count("doc:1").metas, 1);
    scene.endpoint.handle().disconnect("ada").expect("sent");
    assert_eq!(scene.ada.closed().await.value(), 1001);
}
