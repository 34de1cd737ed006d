//! Channels that do what their client asks for: the payload of the join ([`Behaviour`]) sets timeouts, and where to
//! panic or to wait at the gate. The test opens the gate, and reads the log of what happened. Also a channel that
//! expires.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;
use tokio::sync::Semaphore;
use wingbeat_channels::{
    Caller, Channel, ChannelHandle, Config, ConnectInfo, Context, Control, Endpoint, EndpointHandle, Info, Joined,
    MountOptions, Outcome, Params, Payload, RawEvent, Reason, Refusal, Reply, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::SendError;

use super::{Client, Started};

/// The state that these channels share with the test.
pub struct StayState {
    gate: Arc<Semaphore>,
    log: Sender<String>,
    handles: Sender<ChannelHandle>,
}

pub struct StayServer {
    pub running: Started,
    pub endpoint: EndpointHandle,
    gate: Arc<Semaphore>,
    log: Receiver<String>,
    handles: Receiver<ChannelHandle>,
}

pub fn serve_stays(options: MountOptions) -> StayServer {
    serve_stays_with(options, Config::new())
}

/// As `serve_stays`, with a configuration for the endpoint.
pub fn serve_stays_with(options: MountOptions, config: Config) -> StayServer {
    let ((log, logged), (handles, handed)) = (channel(), channel());
    let gate = Arc::new(Semaphore::new(0));
    let config = config.with_listen(([127, 0, 0, 1], 0).into()).with_threads(2);
    let endpoint = Endpoint::new(config)
        .with_state(StayState { gate: gate.clone(), log, handles })
        .socket_with::<StaySocket>("/socket", options);
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    StayServer { running, endpoint: handle, gate, log: logged, handles: handed }
}

impl StayServer {
    pub fn connect(&self) -> Client {
        self.connect_as("0")
    }

    /// A client whose socket's id is `users:` and `uid`.
    pub fn connect_as(&self, uid: &str) -> Client {
        Client::connect(self.running.local_addr(), &format!("/socket/websocket?vsn=2.0.0&uid={uid}"))
    }

    /// Lets `count` callbacks through the gate.
    pub fn open_gate(&self, count: usize) {
        self.gate.add_permits(count);
    }

    #[track_caller]
    pub fn logged(&self) -> String {
        self.log.recv_timeout(PATIENCE).expect("something is logged in time")
    }

    /// The handle of the next channel that joined.
    #[track_caller]
    pub fn joined(&self) -> ChannelHandle {
        self.handles.recv_timeout(PATIENCE).expect("a channel joins in time")
    }
}

pub struct StaySocket {
    uid: String,
    log: Sender<String>,
}

impl Socket for StaySocket {
    type State = StayState;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Stay>("stay:*");
        routes.channel::<Stay>("users:*");
        routes.channel_with::<Stay>("blue:*", Colour("blue"));
        routes.channel_with::<Stay>("red:*", Colour("red"));
        routes.channel_with::<Stay>("odd:*", 7_u8);
        routes.channel::<Expiring>("fleeting");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<StayState>) -> Result<Self, Refusal> {
        Ok(Self { uid: params.get("uid").unwrap_or_default().into(), log: cx.state().log.clone() })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.uid))
    }

    fn handle_control(&self, control: Control<'_>) {
        let _ = self.log.send(format!("{control:?}"));
    }
}

/// The value that a route assigns to its channels.
pub struct Colour(&'static str);

/// A call to the channel from another task, which the channel answers with its count.
pub struct Count(pub Caller<u64>);

/// How the channel must behave. The client sends this with the join.
#[derive(Deserialize, Default)]
#[serde(default)]
struct Behaviour {
    /// After how many milliseconds the channel expires.
    expires: Option<u64>,
    timeout: Option<u64>,
    /// Where to panic, or what else to do in `join`, such as `refuse`.
    panic: String,
    /// Whether the callback waits at the gate before it panics.
    slow: bool,
}

pub struct Stay {
    count: u64,
    panic: String,
    slow: bool,
}

/// Waits at the gate.
async fn wait_at_gate(state: &StayState) {
    state.gate.acquire().await.expect("never closed").forget();
}

/// Fills the inbox of the worker up to its limit, which is below ten thousand.
fn fill_inbox(cx: &Context<Stay>) {
    let mut infos = (0..10_000).map(|_| cx.handle().info(()));
    assert!(infos.any(|sent| sent == Err(SendError::Busy)), "the inbox takes everything");
}

/// Panics when it is dropped, unless the thread already panics: a second panic would end the process.
struct PanicsWhenDropped;

impl Drop for PanicsWhenDropped {
    fn drop(&mut self) {
        assert!(std::thread::panicking(), "a fragile thing was dropped");
    }
}

/// Panics when it is serialized.
struct PanicsWhenSerialized;

impl Serialize for PanicsWhenSerialized {
    fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        panic!("asked for")
    }
}

impl Stay {
    async fn panic_at(&self, place: &str, state: &StayState) {
        if self.panic != place {
            return;
        }
        if self.slow {
            wait_at_gate(state).await;
        }
        panic!("asked for");
    }
}

impl Channel for Stay {
    type Socket = StaySocket;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let Behaviour { expires, timeout, panic, slow } = payload.parse()?;
        let _ = cx.state().handles.send(cx.handle());
        if let Some(after) = expires {
            cx.expire_in(Duration::from_millis(after));
        }
        if let Some(after) = timeout {
            cx.set_timeout(Duration::from_millis(after));
        }
        if panic == "refuse" {
            return Err(Refusal::with(json!({ "reason": "too many", "retry_after_ms": 1500 })));
        }
        if panic == "wait" {
            wait_at_gate(cx.state()).await;
        }
        if panic == "wait_refuse" {
            wait_at_gate(cx.state()).await;
            return Err(Refusal::with(json!([1, null])));
        }
        if panic == "join_future" {
            let fragile = PanicsWhenDropped;
            std::future::pending::<()>().await;
            drop(fragile);
        }
        let stay = Self { count: 0, panic, slow };
        if stay.panic == "join" {
            if stay.slow {
                wait_at_gate(cx.state()).await;
            }
            panic!("asked for");
        }
        if stay.panic == "join_reply" {
            return Ok(Joined::with(stay, PanicsWhenSerialized));
        }
        if stay.panic == "join_bytes" {
            return Ok(Joined::with(stay, Payload::Binary(vec![1].into())));
        }
        match cx.assigns::<Colour>() {
            Some(Colour(colour)) => Ok(Joined::with(stay, json!({ "colour": colour, "uid": cx.socket().uid }))),
            None => Ok(stay.into()),
        }
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        self.panic_at("handle_in", cx.state()).await;
        match event.as_str() {
            "count" => {
                self.count += 1;
                Outcome::ok(json!(self.count))
            }
            "slow" => {
                wait_at_gate(cx.state()).await;
                Outcome::ok(payload)
            }
            "flood" => {
                wait_at_gate(cx.state()).await;
                fill_inbox(cx);
                Outcome::ok(json!({}))
            }
            name @ ("flood_push" | "flood_push_and_reply") => {
                wait_at_gate(cx.state()).await;
                fill_inbox(cx);
                assert!(cx.try_push("refused", json!({})).is_err());
                cx.push("lost", json!({}));
                // A lost push does not stop the callback before its next `await`, so this entry is logged.
                let _ = cx.state().log.send("pushed".into());
                if name == "flood_push" {
                    std::future::pending::<()>().await;
                }
                Outcome::ok(json!({}))
            }
            "flood_reply" => {
                let socket_ref = cx.socket_ref();
                wait_at_gate(cx.state()).await;
                fill_inbox(cx);
                let refused = socket_ref.reply(Reply::status("ok")).expect_err("it is full");
                Outcome::ok(json!(refused.to_string()))
            }
            "timeout" => {
                cx.set_timeout(Duration::from_millis(payload.parse().expect("milliseconds")));
                Outcome::NoReply
            }
            "slow_timeout" => {
                cx.set_timeout(Duration::from_millis(payload.parse().expect("milliseconds")));
                wait_at_gate(cx.state()).await;
                Outcome::ok(json!({}))
            }
            "shout" => {
                cx.broadcast("shout", payload);
                Outcome::NoReply
            }
            "shutdown_for" => Outcome::stop(Reason::ShutdownFor("the night".into())),
            "stop_expired" => Outcome::stop(Reason::Expired),
            "inform" => {
                if let Ok(Behaviour { timeout: Some(after), .. }) = payload.parse() {
                    cx.set_timeout(Duration::from_millis(after));
                }
                cx.handle().info(payload).expect("the worker lives");
                Outcome::NoReply
            }
            "push" if self.panic == "push" => {
                cx.push("never", PanicsWhenSerialized);
                Outcome::NoReply
            }
            "reply" if self.panic == "reply" => Outcome::ok(PanicsWhenSerialized),
            "broadcast" if self.panic == "broadcast" => {
                cx.broadcast("never", PanicsWhenSerialized);
                Outcome::NoReply
            }
            "wait" if self.panic == "future" => {
                let fragile = PanicsWhenDropped;
                std::future::pending::<()>().await;
                drop(fragile);
                Outcome::NoReply
            }
            "inform_end" => {
                let handle = cx.handle();
                handle.info(PanicsWhenDropped).expect("the worker lives");
                Outcome::stop(Reason::Normal)
            }
            other => Outcome::ok(json!({ "event": other, "payload": payload.as_json(), "bytes": payload.is_binary() })),
        }
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        self.panic_at("handle_info", cx.state()).await;
        match info.take::<Count>() {
            Ok(Count(caller)) => caller.answer(self.count),
            Err(info) => {
                if let Ok(payload) = info.take::<Payload>() {
                    cx.push("informed", payload);
                }
            }
        }
        Outcome::NoReply
    }

    async fn handle_timeout(&mut self, cx: &mut Context<Self>) -> Outcome {
        self.panic_at("handle_timeout", cx.state()).await;
        cx.push("timeout", json!({}));
        Outcome::NoReply
    }

    async fn reauth(&mut self, payload: Payload, cx: &mut Context<Self>) -> Result<(), Refusal> {
        self.panic_at("reauth", cx.state()).await;
        let behaviour: Behaviour = payload.parse()?;
        let after = behaviour.expires.ok_or(Refusal::reason("no credentials"))?;
        cx.expire_in(Duration::from_millis(after));
        Ok(())
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        let _ = cx.state().log.send(format!("{} {reason}", cx.topic()));
        self.panic_at("terminate", cx.state()).await;
    }
}

impl Drop for Stay {
    fn drop(&mut self) {
        assert!(self.panic != "drop" || std::thread::panicking(), "asked for");
    }
}

/// A channel that expires and has no `reauth`.
pub struct Expiring;

impl Channel for Expiring {
    type Socket = StaySocket;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.expire_at(std::time::SystemTime::now() + Duration::from_hours(1));
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Reply::status("handled").into()
    }
}
