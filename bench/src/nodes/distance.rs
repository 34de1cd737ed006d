//! What the distance to a broker costs: the delays that clients of two idle nodes see, when both nodes have the same
//! round trip to the broker.

use std::io::{self, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use wingbeat_engine::testing::Server;
use wingbeat_testkit::{Fault, FaultyProxy, Folder};

use super::app::App;
use super::median;
use super::rates::Failure;
use crate::load::phoenix::{Answer, push_frame};

/// How often each delay is measured.
const SAMPLES: u32 = 15;

/// The longest time between two polls of a node on PostgreSQL, beside the round trip.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The options of the benchmark.
#[derive(Clone, Debug, clap::Args)]
pub struct DistanceOptions {
    /// The round trips between each node and the broker, in milliseconds.
    #[arg(long, value_name = "MILLISECONDS", value_delimiter = ',', default_value = "2,20,100")]
    round_trips: Vec<u64>,
    /// The path of the reference app, built with the feature `nodes`.
    #[arg(long)]
    app: PathBuf,
}

/// Prints a row for each broker and round trip.
pub fn run(DistanceOptions { round_trips, app }: &DistanceOptions) -> Result<(), Failure> {
    println!("| broker | round trip | broadcast | confirmed broadcast | call to a room |");
    println!("|---|--:|--:|--:|--:|");
    for (name, option, server) in [
        ("NATS", "--nats", Server::nats("")),
        ("Redis", "--redis", Server::redis("appendfsync everysec")),
        ("PostgreSQL", "--postgres", Server::postgres("")),
    ] {
        let server = server.ok_or_else(|| format!("{name} is not installed"))?;
        for (index, &millis) in round_trips.iter().enumerate() {
            let cluster = format!("distance{index}");
            let [broadcast, confirmed, call] = measure(app, option, &server, &cluster, Duration::from_millis(millis))?;
            println!("| {name} | {millis} ms | {broadcast:.0} ms | {confirmed:.0} ms | {call:.0} ms |");
        }
    }
    Ok(())
}

/// Starts two nodes, and returns the delays of one row.
fn measure(
    app: &Path,
    option: &str,
    server: &Server,
    cluster: &str,
    round_trip: Duration,
) -> Result<[f64; 3], Failure> {
    let link = FaultyProxy::spawn(server.address(), Fault::Distance(round_trip));
    let url = link.reroute(&server.url());
    let folder = Folder::new("distance");
    let start = || App::start(app, &[option, &url, "--cluster", cluster, "--rooms", &folder.to_string_lossy()]);
    let first = start()?;
    let second = start()?;
    first.wait_until_ready();
    second.wait_until_ready();

    let mut sender = first.join("room:1")?;
    let mut receiver = second.join("room:1")?;
    let broadcast = median_delay(round_trip, || {
        sender.write_all(&push_frame("room:1", "from", &json!({})))?;
        Answer::receive(&mut receiver)?.check_event("from")
    })?;

    let mut speaker = first.join("log:1")?;
    let confirmed = median_delay(round_trip, || call(&mut speaker, "log:1", "say"))?;

    // The node of the first member owns the room.
    let _first_member = first.join("board:1")?;
    let mut member = second.join("board:1")?;
    Ok([broadcast, confirmed, median_delay(round_trip, || call(&mut member, "board:1", "add"))?])
}

/// Pushes `event`, and waits for the reply.
fn call(client: &mut TcpStream, topic: &str, event: &str) -> io::Result<()> {
    client.write_all(&push_frame(topic, event, &json!({ "n": 1 })))?;
    loop {
        let answer = Answer::receive(client)?;
        if answer.check_event("phx_reply").is_ok() {
            return answer.check_reply(topic, None);
        }
    }
}

/// The median time of `deliver` in milliseconds. Each pause lets the previous message end, and the pauses differ, so
/// that the messages are sent at all points between two polls of a node.
fn median_delay(round_trip: Duration, mut deliver: impl FnMut() -> io::Result<()>) -> io::Result<f64> {
    let mut delays = Vec::new();
    for sample in 0..SAMPLES {
        thread::sleep(round_trip + (round_trip + POLL_INTERVAL) * sample / SAMPLES);
        let since = Instant::now();
        deliver()?;
        delays.push(since.elapsed().as_secs_f64() * 1e3);
    }
    Ok(median(delays))
}
