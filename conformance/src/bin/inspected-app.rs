//! Servers for tests of the inspector's page: an app with chat rooms that the inspector records directly, and a proxy
//! in front of it with its own inspector. They print their addresses as a line of JSON, which
//! `conformance/pages/inspector/app.js` reads.

use std::error::Error;
use std::time::Duration;

use clap::Parser;
use serde::Deserialize;
use serde_json::json;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, LongPollOptions, MountOptions, Outcome, Params, Payload,
    Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_inspector::hooks::{Faults, Proxy, ProxyOptions, Recorder, proxy_inspector};
use wingbeat_inspector::{Access, Inspector, RecorderOptions};

/// A key for tests only. It has the required length.
const SECRET_KEY_BASE: &str = "anchor-secret-key-base-0123456789abcdefghijklmnopqrstuvwxyzABCDEF";

/// Serves chat rooms, a proxy in front of them, and an inspector for each.
#[derive(Parser)]
struct Arguments {
    /// The token for access to the inspector. Default: access from this machine only.
    #[arg(long)]
    token: Option<String>,
}

/// A user with a name.
struct NamedUser {
    user: String,
}

impl Socket for NamedUser {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<InspectedChannel>("room:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        let user = params.get("user").ok_or(Refusal::reason("who are you?"))?;
        Ok(Self { user: user.to_owned() })
    }

    fn id(&self) -> Option<String> {
        Some(format!("users:{}", self.user))
    }
}

/// The channel of a chat room.
struct InspectedChannel;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum InspectedEvent {
    /// Broadcasts a message.
    Say { text: String },
    /// Replies after this many milliseconds.
    Wait { ms: u64 },
    /// Replies with an error.
    Fail {},
}

impl Channel for InspectedChannel {
    type Socket = NamedUser;
    type In = InspectedEvent;

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.join_presence(cx.socket().user.clone(), json!({ "status": "here" })).await?;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, said: InspectedEvent, cx: &mut Context<Self>) -> Outcome {
        match said {
            InspectedEvent::Say { text } => {
                let user = cx.socket().user.clone();
                cx.broadcast("said", json!({ "user": user, "text": text }));
            }
            InspectedEvent::Wait { ms } => tokio::time::sleep(Duration::from_millis(ms)).await,
            InspectedEvent::Fail {} => return Outcome::error(json!({ "reason": "as asked" })),
        }
        Outcome::ok(json!({}))
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let Arguments { token } = Arguments::parse();
    let access = token.map_or(Access::Loopback, Access::Token);
    let config = || Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_secret_key_base(SECRET_KEY_BASE);
    let mount = MountOptions::new().with_longpoll(LongPollOptions::new());
    let endpoint = Endpoint::new(config()).socket_with::<NamedUser>("/socket", mount);
    let inspector = Inspector::of_server(RecorderOptions::default()).with_access(access.clone());
    let mut app = inspector.mount(endpoint).start(not_found())?;

    let (recorder, faults) = (Recorder::new(RecorderOptions::default()), Faults::default());
    let target = format!("ws://{}", app.local_addr());
    let options = ProxyOptions::default().with_faults(faults.clone());
    let proxy = Proxy::bind("127.0.0.1:0", target.parse()?, recorder.clone(), options).await?;
    let proxied = proxy.local_addr();
    tokio::spawn(proxy.serve());
    let inspector = proxy_inspector(recorder, faults).with_title(&target).with_access(access);
    let page = inspector.mount(Endpoint::new(config())).start(not_found())?;

    println!("{}", json!({ "app": app.local_addr(), "proxy": proxied, "page": page.local_addr() }));
    app.wait().await;
    Ok(())
}
