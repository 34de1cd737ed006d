//! An application whose channels ask their clients questions, and record the results.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use wingbeat_channels::hooks::{self, Recipient};
use wingbeat_channels::{
    Ask, Channel, ChannelHandle, Config, ConnectInfo, Context, Endpoint, Joined, MountOptions, Outcome, Params,
    Payload, Rate, RawEvent, Reason, Refusal, Routes, Socket, Topic, WhenSlow,
};

/// Longer than any test.
pub(crate) const HOUR: Duration = Duration::from_hours(1);
/// The time after which a socket or a channel expires. A socket's expiry is a time of the real clock, so this must be
/// longer than any delay of a thread.
pub(crate) const LIFETIME: Duration = Duration::from_secs(30);

/// The state that the channels share with the test.
pub(crate) struct App {
    /// The answers as JSON, and the errors as text.
    notes: Mutex<Vec<String>>,
    /// The handle and the recipient of the channel that has joined last.
    handle: Mutex<Option<ChannelHandle>>,
    pub(crate) recipient: Mutex<Option<Recipient>>,
    /// A join with `"waits": true` takes a permit, and so does `terminate` after `"waits_at_end": true`.
    pub(crate) gate: Semaphore,
}

impl App {
    pub(crate) fn endpoint(config: Config, options: MountOptions) -> (Endpoint<Arc<Self>>, Arc<Self>) {
        let (notes, handle, recipient) = Default::default();
        let app = Arc::new(Self { notes, handle, recipient, gate: Semaphore::new(0) });
        (Endpoint::new(config).with_state(app.clone()).socket_with::<User>("/socket", options), app)
    }

    pub(crate) fn handle(&self) -> ChannelHandle {
        self.handle.lock().clone().expect("a channel has begun to join")
    }

    pub(crate) fn take_notes(&self) -> Vec<String> {
        std::mem::take(&mut self.notes.lock())
    }

    pub(crate) async fn note(self: Arc<Self>, ask: Ask<Value>) -> String {
        let note = ask.await.map_or_else(|error| error.to_string(), |answer| answer.to_string());
        self.notes.lock().push(note.clone());
        note
    }
}

pub(crate) struct User {
    expires: bool,
}

impl Socket for User {
    type State = Arc<App>;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Asking>("doc:*");
        routes.channel::<Asking>("other:*");
        routes.channel::<Asking>("limited:*").with_rate_limit(Rate::per_minute(1).with_burst(2));
        routes
            .channel::<Asking>("lossy:*")
            .with_when_slow(WhenSlow::DropOldest)
            .with_max_unsent_broadcasts(4, 48 << 10);
        routes.channel::<Typed>("typed:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<Arc<App>>) -> Result<Self, Refusal> {
        Ok(Self { expires: params.get("expires").is_some() })
    }

    fn id(&self) -> Option<String> {
        Some("user".into())
    }

    fn expires_at(&self) -> Option<SystemTime> {
        self.expires.then(|| wingbeat_channels::testing::wall_time() + LIFETIME)
    }
}

/// A channel that asks its client. Flags in the join's payload choose what else it does in `join` and `terminate`.
struct Asking {
    asks_at_end: bool,
    waits_at_end: bool,
}

impl Channel for Asking {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let (app, payload) = (cx.state().clone(), payload.parse::<Value>()?);
        let does = |what: &str| payload[what] == true;
        *app.handle.lock() = Some(cx.handle());
        if does("asks") {
            app.clone().note(cx.ask("q", ())).await;
        }
        if does("greets") {
            cx.push("hello", json!({}));
        }
        if does("enters") {
            *app.recipient.lock() = hooks::recipient(cx).filter(Recipient::begin);
        }
        if does("expires") {
            cx.expire_in(LIFETIME);
        }
        if does("waits") {
            app.gate.acquire().await.expect("the gate stays").forget();
        }
        let channel = Self { asks_at_end: does("asks_at_end"), waits_at_end: does("waits_at_end") };
        if does("refuses") { Err(Refusal::plain()) } else { Ok(channel.into()) }
    }

    async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let app = cx.state().clone();
        match event.as_str() {
            "ask" => Outcome::ok(app.note(cx.ask("q", payload).within(HOUR)).await),
            "push_and_ask" => {
                for _ in 0..2 {
                    cx.push("pushed", json!({}));
                    cx.broadcast("broadcast", json!({}));
                    app.clone().note(cx.ask("q", ())).await;
                }
                Outcome::NoReply
            }
            // Kick from another thread, so that the kick waits in the inbox while the worker reads further messages.
            "kick" => {
                let endpoint = cx.endpoint().clone();
                std::thread::spawn(move || endpoint.kick("user", "doc:1").unwrap()).join().unwrap();
                Outcome::NoReply
            }
            "stop" => Outcome::stop(Reason::Normal),
            "crash" => Outcome::stop(Reason::Crashed),
            _ => Outcome::ok(json!({ "handled": event })),
        }
    }

    async fn terminate(&mut self, _: Reason, cx: &mut Context<Self>) {
        if self.waits_at_end {
            cx.state().gate.acquire().await.expect("the gate stays").forget();
        }
        if self.asks_at_end {
            cx.state().clone().note(cx.ask("q", ())).await;
        }
    }
}

#[derive(serde::Deserialize)]
#[serde(tag = "event", content = "payload")]
enum Only {
    Ping,
}

/// Any event but `Ping` ends this channel.
struct Typed;

impl Channel for Typed {
    type Socket = User;
    type In = Only;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, Only::Ping: Only, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(json!({}))
    }
}
