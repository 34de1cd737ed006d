//! An application as `wingbeat new --typescript` writes it, without the login and the log: a serde enum in, a struct
//! out, and presence. It is mounted in axum, and records metrics.

mod messages;
mod serving;

use clap::Parser;
use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;

use messages::{Online, Order, Visit};
use serving::Arguments;

struct ShopSocket;

impl Socket for ShopSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<OrderChannel>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct OrderChannel;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum OrderEvent {
    Echo(Order),
    Shout(Order),
}

#[derive(Serialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Heard {
    Shout(Order),
}

/// An info that the channel sends to itself, so that it can continue after the reply to the join.
struct AfterJoin {
    user: String,
}

impl Channel for OrderChannel {
    type Socket = ShopSocket;
    type In = OrderEvent;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        if let Visit { user: Some(user) } = payload.parse()? {
            cx.handle().info(AfterJoin { user }).map_err(Refusal::reason)?;
        }
        Ok(Self.into())
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        if let Ok(AfterJoin { user }) = info.take() {
            if let Err(error) = cx.track(user, Online::now()) {
                return Outcome::stop(Reason::Other(error.to_string().into()));
            }
            cx.push_presences().await;
        }
        Outcome::NoReply
    }

    async fn handle_in(&mut self, said: OrderEvent, cx: &mut Context<Self>) -> Outcome {
        match said {
            OrderEvent::Echo(order) => Outcome::ok(order),
            OrderEvent::Shout(order) => {
                cx.broadcast_event(Heard::Shout(order));
                Outcome::NoReply
            }
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let Arguments { listen, threads } = Arguments::parse();
    let metrics = serving::metrics()?;
    let options = MountOptions::new().with_told_refusals(true).with_payload_errors(true);
    let endpoint = Endpoint::new(Config::new().with_threads(threads)).socket_with::<ShopSocket>("/socket", options);
    let (app, _running) = endpoint.attach(metrics)?;
    serving::serve(listen, app).await
}
