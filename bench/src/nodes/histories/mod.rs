//! Compares histories with those of another version: how many messages fit into their memory, what a delivery costs,
//! and how many round trips a new node needs to read the shared log. The module `inboxes` checks that the histories of
//! many users survive when all nodes are replaced.

mod catching_up;
pub mod inboxes;

use std::io::{self, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use wingbeat_engine::testing::Server;

use super::app::App;
use super::rates::Failure;
use super::{Rounds, median, verdict};
use crate::load::channels::{ChannelFanoutLoad, SHARED_HISTORY_TOPIC, SOCKET_PATH};
use crate::load::phoenix::{Answer, history_topic, join_frame_with, payload, push_frame};

const MESSAGE_BYTES: usize = 200;

/// The number of messages that are sent between two checks of whether the history still has its oldest message.
const STEP: usize = 500;

/// The number of joins after which the benchmark opens a new connection, because the server limits how fast one
/// connection joins topics.
const JOINS_PER_CONNECTION: usize = 100;

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct HistoriesOptions {
    #[command(flatten)]
    rounds: Rounds,
    /// The reference app of another checkout, built with the feature `nodes`.
    #[arg(long, value_name = "APP")]
    baseline: PathBuf,
    /// The path of the reference app, built with the feature `nodes`.
    #[arg(long)]
    app: PathBuf,
}

/// A broker that keeps a shared log.
#[derive(Clone, Copy, Debug)]
enum LogBroker {
    Nats,
    Redis,
    Postgres,
}

impl LogBroker {
    const ALL: [Self; 3] = [Self::Nats, Self::Redis, Self::Postgres];

    fn start(self) -> Result<Server, Failure> {
        let server = match self {
            Self::Nats => Server::nats(""),
            Self::Redis => Server::redis("appendonly no"),
            Self::Postgres => Server::postgres("shared_buffers = 128MB"),
        };
        server.ok_or_else(|| format!("{self:?} is not installed").into())
    }
}

/// Prints the figures and their goals.
pub async fn run(HistoriesOptions { rounds, baseline, app }: &HistoriesOptions) -> Result<(), Failure> {
    println!("| measured | baseline | this version | ratio |\n| --- | --- | --- | --- |");
    let row = |what: String, [old, new]: [f64; 2], ratio: f64| {
        println!("| {what} | {old:.0} | {new:.0} | {ratio:.2} |");
        ratio
    };
    let (mut fit, mut deliveries, mut trips) = (Vec::new(), Vec::new(), Vec::new());
    for per_topic in [1, 100] {
        let ([old, old_bytes], [new, new_bytes]) = (fill(baseline, per_topic)?, fill(app, per_topic)?);
        fit.push(row(format!("messages in 64 MiB, {per_topic} in each topic"), [old, new], new / old) >= 4.0);
        row("their resident memory, MiB".into(), [old_bytes, new_bytes], new_bytes / old_bytes);
    }
    for (members, window) in [(1, 16), (100, 1), (1_000, 16)] {
        let apps = [App::with_options(baseline, &[])?, App::with_options(app, &[])?];
        let (path, topic, duration) = (SOCKET_PATH.into(), SHARED_HISTORY_TOPIC, rounds.duration());
        let load = ChannelFanoutLoad { path, topic, size: MESSAGE_BYTES, members, window, duration };
        let cpu = |app: &App| io::Result::Ok(load.run(&app.target())?.cpu_ns.unwrap_or(f64::NAN));
        let pairs = (0..rounds.rounds).map(|_| Ok([cpu(&apps[0])?, cpu(&apps[1])?])).collect::<io::Result<Vec<_>>>()?;
        let medians = [0, 1].map(|index| median(pairs.iter().map(|pair| pair[index]).collect()));
        let what = format!("ns of CPU for a delivery, {members} members, {window} in flight");
        deliveries.push(row(what, medians, median(pairs.iter().map(|[old, new]| new / old).collect())) <= 1.0);
    }
    for broker in LogBroker::ALL {
        let [(old, old_time), (new, new_time)] = catching_up::measure(broker, [baseline, app]).await?;
        trips.push(row(format!("round trips for a million entries, {broker:?}"), [old, new], new / old) <= 0.1);
        row("ms until the node is ready".into(), [old_time, new_time], new_time / old_time);
    }
    verdict("64 MiB hold four times as many messages", &fit);
    verdict("a delivery costs no more", &deliveries);
    verdict("a tenth of the round trips", &trips);
    Ok(())
}

/// Sends messages until the history drops the first. Returns their number, and the growth of resident memory in MiB.
fn fill(app: &Path, per_topic: usize) -> io::Result<[f64; 2]> {
    let app = App::with_options(app, &[])?;
    let (mut client, before) = (app.connect()?, app.resident_bytes()?);
    let mut topics = (0..).map(history_topic);
    for sent in (0..).step_by(STEP) {
        let first = visit(&mut client, &history_topic(0), &json!({ "last": per_topic }))?;
        if sent > 0 && first.is_none_or(|(answer, _)| answer["missed"] != per_topic) {
            return Ok([
                (sent - STEP) as f64,
                app.resident_bytes()?.saturating_sub(before) as f64 / f64::from(1 << 20),
            ]);
        }
        for (joins, topic) in topics.by_ref().take(STEP / per_topic).enumerate() {
            if joins % JOINS_PER_CONNECTION == 0 {
                client = app.connect()?;
            }
            let shouts = push_frame(&topic, "shout", &payload(MESSAGE_BYTES)).repeat(per_topic);
            client.write_all(&[join_frame_with(&topic, &json!({})), shouts].concat())?;
            (0..=per_topic).try_for_each(|_| Answer::receive(&mut client).map(drop))?;
            leave(&mut client, &topic)?;
        }
    }
    unreachable!("the numbers have no end")
}

/// Joins `topic` with this request, and leaves again. Returns the server's answer and the payloads of the missed
/// messages; `None` if the server refuses the join.
fn visit(client: &mut TcpStream, topic: &str, request: &Value) -> io::Result<Option<(Value, Vec<Value>)>> {
    client.write_all(&join_frame_with(topic, &json!({ "phx_history": request })))?;
    if Answer::receive(client)?.check_reply(topic, None).is_err() {
        return Ok(None);
    }
    let mut next_payload = || Ok(Answer::receive(client)?.message().unwrap_or_default()[4].take());
    let answer: Value = next_payload()?;
    let missed = (0..answer["missed"].as_u64().unwrap_or(0)).map(|_| next_payload()).collect::<io::Result<_>>()?;
    leave(client, topic)?;
    Ok(Some((answer, missed)))
}

fn leave(client: &mut TcpStream, topic: &str) -> io::Result<()> {
    client.write_all(&push_frame(topic, "phx_leave", &json!({})))?;
    Answer::receive(client)?.check_reply(topic, None)?;
    Answer::receive(client)?.check_event("phx_close")
}
