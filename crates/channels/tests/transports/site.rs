//! A server with channels that have presence, and a gate at which their callbacks can wait.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, ThreadId};
use std::time::{Duration, SystemTime};

use serde_json::json;
use tokio::sync::Semaphore;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, LongPollOptions, MountOptions, Outcome,
    Params, Payload, PresenceOptions, Rate, RawEvent, Reason, Refusal, Reply, Routes, Socket, Topic, not_found,
};
use wingbeat_testkit::PATIENCE;
use wingbeat_transport::listen::Listener;

use crate::support::Started;
use crate::support::clock::block_for;
use crate::support::peer::{Peer, Transport};

/// Longer than any test.
pub(crate) const LONG: Duration = Duration::from_hours(1);

/// How long the event `block` blocks the worker, on its paused clock.
pub(crate) const BLOCK: Duration = Duration::from_secs(6);

pub(crate) struct Site {
    pub(crate) running: Started,
    pub(crate) handle: EndpointHandle,
    gate: Arc<Semaphore>,
    notes: Receiver<String>,
}

/// The settings of the server that a test case may change.
pub(crate) struct Setup {
    pub(crate) config: Config,
    pub(crate) options: MountOptions,
}

impl Site {
    /// Starts a server with one worker, so that the actions of a test reach the clients in their order.
    pub(crate) fn start(change: impl FnOnce(&mut Setup)) -> Self {
        let proxies = ["127.0.0.1".parse().expect("an address")];
        let listener = Listener::tcp(([127, 0, 0, 1], 0).into()).with_trusted_proxies(proxies);
        let options = MountOptions::new().with_longpoll(LongPollOptions::new()).with_shutdown_grace(LONG);
        let mut setup = Setup { config: Config::new().with_listener(listener).with_threads(1), options };
        change(&mut setup);
        let (gate, (note, notes)) = (Arc::new(Semaphore::new(0)), channel());
        let endpoint = Endpoint::new(setup.config)
            .with_state(App { gate: gate.clone(), note })
            .socket_with::<User>("/socket", setup.options)
            .with_presence("room:*", PresenceOptions::new().with_window(Duration::ZERO).with_linger(LONG));
        let handle = endpoint.handle();
        Self { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, gate, notes }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.running.local_addr()
    }

    pub(crate) fn worker(&self) -> ThreadId {
        let (workers, (tell, told)) = (self.running.workers(), channel());
        let job = move |_: &mut _| tell.send(thread::current().id()).expect("the test waits");
        workers.run(workers.ids().next().expect("one worker"), job).expect("the worker takes it");
        told.recv().expect("the job runs")
    }

    /// A client whose socket has the id `name`, and who is in `room:1`.
    #[track_caller]
    pub(crate) fn enter(&self, transport: Transport, name: &str) -> Peer {
        let mut peer = transport.connect(self.address(), &format!("name={name}"));
        peer.join("room:1");
        peer
    }

    pub(crate) fn open_gate(&self) {
        self.gate.add_permits(1);
    }

    /// The next report of a channel to the test: that it waits, or why it ends.
    #[track_caller]
    pub(crate) fn noted(&self) -> String {
        self.notes.recv_timeout(PATIENCE).expect("a channel notes something in time")
    }

    /// Broadcasts `count` messages of 10 KB to `room:1`.
    pub(crate) fn flood(&self, count: usize) {
        for _ in 0..count {
            self.handle
                .broadcast("room:1", "queued", json!({ "pad": "x".repeat(10_000) }))
                .expect("the worker takes it");
        }
    }
}

#[derive(Clone)]
struct App {
    gate: Arc<Semaphore>,
    note: Sender<String>,
}

impl App {
    fn note(&self, text: impl ToString) {
        let _ = self.note.send(text.to_string());
    }

    async fn wait(&self) {
        self.note("waits");
        self.gate.acquire().await.expect("never closed").forget();
    }
}

/// A socket, with its user's name and the time at which it expires.
/// A name and a role.
#[derive(PartialEq)]
struct User(String, Option<String>);

impl Socket for User {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
        routes.channel::<Room>("limited").with_rate_limit(Rate::per_minute(1));
        routes.channel::<Room>("picky").with_event_rate_limit("ping", Rate::per_minute(1));
    }

    async fn connect(params: &Params, cx: &ConnectInfo<App>) -> Result<Self, Refusal> {
        match params.get("name").unwrap_or_default() {
            "banned" => Err(Refusal::reason("banned")),
            "banned_for_now" => Err(Refusal::reason("banned").with_retry_after(LONG)),
            "unknown" => Err(Refusal::unauthorized("who?")),
            "hasty" => Err(Refusal::rate_limited(LONG)),
            "unlucky" => Err(Refusal::internal("no database")),
            "fatal" => panic!("asked for"),
            "undecided" => {
                cx.state().note("waits");
                std::future::pending().await
            }
            "slow" => {
                cx.state().wait().await;
                Ok(Self("slow".into(), None))
            }
            name => {
                if let Some(note) = params.get("note") {
                    cx.state().note(note);
                }
                let lifetime = params.get("lifetime_ms").map(|ms| Duration::from_millis(ms.parse().expect("a number")));
                let expires_at = lifetime.map(|lifetime| SystemTime::now() + lifetime);
                cx.login(
                    &wingbeat_channels::token::Validity::new(None, expires_at, None),
                    Self(name.into(), params.get("role").map(str::to_owned)),
                )
            }
        }
    }

    fn id(&self) -> Option<String> {
        Some(self.0.clone())
    }
}

#[derive(Default)]
struct Room {
    ends_slowly: bool,
}

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.track(cx.socket().0.clone(), json!({})).map_err(Refusal::reason)?;
        if payload.as_json() == Some("\"expire\"") {
            cx.expire_in(Duration::from_millis(1));
            cx.state().wait().await;
        }
        if topic.subtopic() == "slow" {
            cx.state().wait().await;
        }
        Ok(Self::default().into())
    }

    async fn handle_in(&mut self, RawEvent { event, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        if event.contains("expire") {
            cx.expire_in(Duration::ZERO);
        }
        match &*event {
            "ping" => return Reply::status("ok").into(),
            "shout" => cx.broadcast("shout", json!({})),
            "reply_later" => {
                let (socket_ref, app) = (cx.socket_ref(), cx.state().clone());
                tokio::spawn(async move {
                    app.wait().await;
                    socket_ref.reply(Refusal::reason("late").into()).expect("the worker takes it");
                    app.note("has replied");
                });
            }
            "store" => cx.state().wait().await,
            "end_slowly" => self.ends_slowly = true,
            "wait" | "expire_and_wait" => {
                cx.state().wait().await;
                cx.push("late", json!({}));
                cx.track("late", json!({})).expect("a new key");
            }
            // The broadcast is made in the same turn of the worker.
            "kick_and_tell" | "disconnect_and_tell" => {
                let (endpoint, is_kick) = (cx.endpoint(), event.starts_with("kick"));
                if is_kick { endpoint.kick("ada", "room:1") } else { endpoint.disconnect("ada") }.expect("it is sent");
                cx.broadcast("secret", json!({}));
            }
            "expire" => {}
            "block" => block_for(BLOCK),
            "stop" => return Outcome::stop(Reason::Normal),
            _ => return Outcome::stop(Reason::Crashed),
        }
        Outcome::NoReply
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        if self.ends_slowly {
            cx.state().wait().await;
        }
        cx.state().note(reason);
    }
}
