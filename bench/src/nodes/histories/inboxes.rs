//! Gives each of many users an inbox that keeps messages for a day. A feed then writes ten times the limit of the
//! shared log, all nodes shut down, and every user asks a new node for the message that they have missed.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use wingbeat_channels::pubsub::Adapter;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, History, Joined, Outcome, Params, Payload,
    RawEvent, Refusal, Routes, Running, Socket, Topic, not_found,
};
use wingbeat_engine::testing::Server;
use wingbeat_nats::Nats;
use wingbeat_postgres::Postgres;
use wingbeat_redis::Redis;
use wingbeat_transport::Drain;

use super::{Failure, JOINS_PER_CONNECTION, LogBroker, MESSAGE_BYTES, SOCKET_PATH, payload, verdict, visit};
use crate::load::target::Target;

const INBOXES: usize = 100_000;
const INBOX: History = History::new().with_max_age(Duration::from_secs(86_400));

const FEED_MESSAGE_BYTES: usize = 4 << 10;
const FEED: History = History::new().with_max_bytes(1 << 20);

/// The bytes that the feed writes: ten times the limit of the shared log. That limit is four times the 65 MiB of the
/// two histories together.
const FEED_BYTES: usize = 10 * 4 * (65 << 20);

/// The number of messages after which the sender waits for the broker.
const BURST: usize = 500;

/// Prints a row for each broker.
pub async fn run() -> Result<(), Failure> {
    println!("| broker | the feed, MiB a second | a new node is ready after s | inboxes that recover |");
    println!("| --- | --- | --- | --- |");
    let mut goals = Vec::new();
    for broker in LogBroker::ALL {
        let server = broker.start()?;
        let mut nodes = [start(broker, &server).await?, start(broker, &server).await?];
        let first = visit(&mut connect(&nodes[0].1)?, "inbox:0", &json!({}))?;
        let request = json!({ "at": first.ok_or("the join is refused")?.0["at"] });
        send(&nodes[0].0, (0..INBOXES).map(|user| format!("inbox:{user}")), &payload(MESSAGE_BYTES)).await?;

        let (feed, begun) = (std::iter::repeat_n("feed".into(), FEED_BYTES / FEED_MESSAGE_BYTES), Instant::now());
        send(&nodes[1].0, feed, &payload(FEED_MESSAGE_BYTES)).await?;
        let rate = (FEED_BYTES >> 20) as f64 / begun.elapsed().as_secs_f64();
        for (_, running) in &mut nodes {
            running.drain(Drain::default()).await;
        }
        drop(nodes);

        let begun = Instant::now();
        let new = start(broker, &server).await?;
        let (seconds, mut client, mut recovered) = (begun.elapsed().as_secs_f64(), connect(&new.1)?, 0);
        for user in 0..INBOXES {
            if user % JOINS_PER_CONNECTION == 0 {
                client = connect(&new.1)?;
            }
            let (answer, missed) = visit(&mut client, &format!("inbox:{user}"), &request)?.unwrap_or_default();
            recovered += usize::from(answer["state"] == "recovered" && missed == [payload(MESSAGE_BYTES)]);
        }
        println!("| {broker:?} | {rate:.0} | {seconds:.1} | {recovered} of {INBOXES} |");
        goals.push(recovered == INBOXES);
    }
    verdict("every inbox recovers", &goals);
    Ok(())
}

async fn start(broker: LogBroker, server: &Server) -> Result<(EndpointHandle, Running), Failure> {
    let adapter: Arc<dyn Adapter> = match broker {
        LogBroker::Nats => Arc::new(Nats::connect(server.url())),
        LogBroker::Redis => Arc::new(Redis::connect(server.url())),
        LogBroker::Postgres => Arc::new(Postgres::connect(server.url())),
    };
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let endpoint =
        Endpoint::new(config).with_adapter(adapter).with_history("inbox:*", INBOX).with_history("feed", FEED);
    let handle = endpoint.handle();
    let running = endpoint.socket::<User>("/socket").start(not_found())?;
    handle.ready().await;
    Ok((handle, running))
}

fn connect(node: &Running) -> std::io::Result<std::net::TcpStream> {
    Ok(Target { address: node.local_addr(), pid: None }.open(SOCKET_PATH, 1)?.remove(0))
}

async fn send(node: &EndpointHandle, topics: impl Iterator<Item = String>, payload: &Value) -> Result<(), Failure> {
    let payload = Payload::json(payload)?;
    for (count, topic) in (1..).zip(topics) {
        match count % BURST {
            0 => node.broadcast_confirmed(topic, "said", payload.clone()).await?,
            _ => node.broadcast(topic, "said", payload.clone())?,
        }
    }
    node.flush().await;
    Ok(())
}

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<UserInbox>("inbox:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct UserInbox;

impl Channel for UserInbox {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}
