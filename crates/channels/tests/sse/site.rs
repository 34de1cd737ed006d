//! A server whose topics `log:*` have a history. The name of a user or a topic chooses how the server answers the
//! connect or the join.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, SystemTime};

use serde_json::json;
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use wingbeat_channels::*;
use wingbeat_testkit::{Identity, PATIENCE, dial};
use wingbeat_transport::listen::{Listener, TlsConfig};

use crate::reader::{Reader, get};
use crate::support::Started;

pub(crate) const HOUR: Duration = Duration::from_hours(1);
const LINGER: Duration = Duration::from_secs(5);

/// How a client reaches the server.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Way {
    Http10,
    Http11,
    Tls,
    Http2,
    Axum,
}

pub(crate) const WAYS: [Way; 5] = [Way::Http10, Way::Http11, Way::Tls, Way::Http2, Way::Axum];

pub(crate) struct Site {
    pub(crate) running: Started,
    pub(crate) handle: EndpointHandle,
    pub(crate) address: SocketAddr,
    pub(crate) gate: Arc<Semaphore>,
    way: Way,
    identity: Option<Identity>,
    notes: Receiver<String>,
    _axum: Option<Runtime>,
}

/// The settings of the server that a test may change.
pub(crate) struct Setup {
    pub(crate) config: Config,
    pub(crate) options: MountOptions,
    pub(crate) broker: Option<crate::support::broker::Broker>,
}

impl Site {
    pub(crate) fn start() -> Self {
        Self::with(Way::Http11, |_| {})
    }

    pub(crate) fn with(way: Way, change: impl FnOnce(&mut Setup)) -> Self {
        let identity = (way == Way::Tls).then(Identity::localhost);
        let mut listener = Listener::tcp(([127, 0, 0, 1], 0).into());
        if let Some(Identity { certificate, key }) = &identity {
            listener = listener.with_tls(TlsConfig::from_pem(certificate.as_bytes(), key.as_bytes()).unwrap());
        }
        let config = Config::new().with_listener(listener).with_threads(1).without_secret_warning();
        let mut setup = Setup { config, options: MountOptions::new().with_sse(), broker: None };
        change(&mut setup);
        let (gate, (note, notes)) = (Arc::new(Semaphore::new(0)), channel());
        let mut endpoint = Endpoint::new(setup.config)
            .with_state(App { gate: gate.clone(), note })
            .socket_with::<User>("/socket", setup.options)
            .with_history("log:*", History::new().with_max_messages(1000))
            .with_presence("hall", PresenceOptions::new().with_window(Duration::ZERO))
            .with_presence("lounge:*", PresenceOptions::new().with_window(Duration::ZERO).with_linger(LINGER))
            .with_api(ApiOptions::new().with_key("k".repeat(32)));
        let start = if setup.broker.is_some() { Started::in_real_time } else { Started::of };
        if let Some(broker) = setup.broker {
            endpoint = endpoint.with_adapter(broker);
        }
        let handle = endpoint.handle();
        let (running, address, axum) = if way == Way::Axum {
            let (router, running) = endpoint.attach(axum::Router::<()>::new()).unwrap();
            let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
            let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0")).unwrap();
            let address = listener.local_addr().unwrap();
            runtime.spawn(axum::serve(listener, router).into_future());
            (running, address, Some(runtime))
        } else {
            let running = endpoint.start(not_found()).unwrap();
            let address = running.local_addr();
            (running, address, None)
        };
        Self { running: start(running), handle, address, gate, way, identity, notes, _axum: axum }
    }

    pub(crate) fn open(&self, query: &str) -> Reader {
        self.open_with(query, "")
    }

    /// Opens a stream with the additional header lines `more`. They are not sent over HTTP/2.
    pub(crate) fn open_with(&self, query: &str, more: &str) -> Reader {
        let target = format!("/socket/sse?{query}");
        match (self.way, &self.identity) {
            (_, Some(identity)) => Reader::over(identity.encrypt(dial(self.address)), &get(&target, more)),
            (Way::Http2, _) => Reader::http2(self.address, &target),
            (Way::Http10, _) => Reader::http1(self.address, &get(&target, more).replace("HTTP/1.1", "HTTP/1.0")),
            _ => Reader::http1(self.address, &get(&target, more)),
        }
    }

    /// Opens a stream, and reads the events of its joins.
    #[track_caller]
    pub(crate) fn follow(&self, query: &str) -> Reader {
        let mut reader = self.open(query);
        assert_eq!(reader.status, 200);
        query.matches("topic=").for_each(|_| drop(reader.until("phx_history")));
        reader
    }

    pub(crate) fn say(&self, topic: &str, n: u64) {
        self.handle.broadcast(topic, "said", json!({ "n": n })).expect("the worker takes it");
    }

    /// The next report of a channel to the test: that it waits, or why it ends.
    #[track_caller]
    pub(crate) fn noted(&self) -> String {
        self.notes.recv_timeout(PATIENCE).expect("a channel notes something in time")
    }
}

struct App {
    gate: Arc<Semaphore>,
    note: Sender<String>,
}

struct User {
    name: String,
    expires_at: Option<SystemTime>,
}

fn refuse(name: &str) -> Result<(), Refusal> {
    match name {
        "banned" => Err(Refusal::reason("banned")),
        "unknown" => Err(Refusal::unauthorized("who?")),
        "hasty" => Err(Refusal::rate_limited(HOUR)),
        "later" => Err(Refusal::unavailable("maintenance").with_retry_after(HOUR)),
        "away" => Err(Refusal::unavailable("no database")),
        "unlucky" => Err(Refusal::internal("no disk")),
        "fatal" => panic!("asked for"),
        _ => Ok(()),
    }
}

impl Socket for User {
    type State = App;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Member>("ticks").with_when_slow(wingbeat_channels::WhenSlow::DropOldest);
        routes.channel::<Member>("*");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<App>) -> Result<Self, Refusal> {
        assert!(cx.is_sse());
        let name = cx.auth_token().or(cx.session::<String>().map(String::as_str)).or(params.get("name"));
        refuse(name.unwrap_or_default())?;
        let expires_at = params.get("expires").map(|_| SystemTime::now() + Duration::from_secs(40));
        Ok(Self { name: name.unwrap_or("guest").into(), expires_at })
    }

    fn id(&self) -> Option<String> {
        Some(self.name.clone())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        self.expires_at
    }
}

struct Member;

impl Channel for Member {
    type Socket = User;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        if topic.contains("slow") {
            let _ = cx.state().note.send("waits".into());
            cx.state().gate.acquire().await.expect("never closed").forget();
        }
        refuse(topic.subtopic())?;
        match topic.as_str() {
            "hall" | "lounge:1" | "lounge:tidy" => drop(cx.join_presence(cx.socket().name.clone(), json!({})).await?),
            "me" => cx.push("you", json!({ "name": cx.socket().name })),
            "brief" => cx.expire_in(Duration::from_secs(1)),
            "crashing" | "stopping" => cx.set_timeout(Duration::from_secs(1)),
            _ => {}
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }

    async fn handle_timeout(&mut self, cx: &mut Context<Self>) -> Outcome {
        Outcome::stop(if cx.topic().as_str() == "crashing" { Reason::Crashed } else { Reason::Normal })
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        if cx.topic().as_str() == "lounge:tidy" && reason == Reason::Expired {
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
        let _ = cx.state().note.send(format!("{} {reason}", cx.topic().as_str()));
    }
}
