//! The cost of a delivery as the rate of broadcasts rises. A worker writes all waiting broadcasts of a client at once,
//! so the cost falls as soon as broadcasts arrive faster than the worker can write each by itself.

use std::io;

use super::measurements::{Measurement, median};
use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::{Table, number};
use super::{Format, Suite};
use crate::load::channels::{ChannelFanoutLoad, SHARED_TOPIC, SOCKET_PATH};

const BROADCASTS_PER_SECOND: [u32; 6] = [10, 100, 300, 1000, 3000, 10_000];
const MEMBERS: usize = 1000;
const BYTES: usize = 200;

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let server = Server::start(&Program::new(Kind::Ours, "wingbeat", programs::reference_app(suite)?), placement)?;
    let (path, duration) = (SOCKET_PATH.into(), suite.duration);
    let load = ChannelFanoutLoad { path, topic: SHARED_TOPIC, size: BYTES, members: MEMBERS, window: 1, duration };
    let mut rounds = Vec::new();
    for _ in 0..suite.rounds {
        let measure = |rate| server.measure(|target| load.run_at(rate, target)).map(|report| (&report).into());
        rounds.push(BROADCASTS_PER_SECOND.map(measure).into_iter().collect::<io::Result<Vec<Measurement>>>()?);
    }

    if suite.format != Format::Json {
        println!("| broadcasts a second | deliveries a second | CPU ns | cores | p99 us |\n|{}", " --- |".repeat(5));
    }
    for (index, rate) in BROADCASTS_PER_SECOND.into_iter().enumerate() {
        let of = |figure: fn(&Measurement) -> Option<f64>| {
            median(rounds.iter().filter_map(|round| figure(&round[index])).collect())
        };
        let (deliveries, cpu_ns) = (of(|it| it.rate), of(|it| it.cpu_ns));
        let (cores, p99_us) = (of(|it| it.utilisation), of(|it| it.p99_us));
        if suite.format == Format::Json {
            Table::without_header("rates", suite.format).print_json(&serde_json::json!({
                "cell": rate, "rate": deliveries, "cpu_ns": cpu_ns, "utilisation": cores, "p99_us": p99_us,
            }));
        } else {
            let figures = [number(deliveries, 0), number(cpu_ns, 0), number(cores, 2), number(p99_us, 0)];
            println!("| {rate} | {} |", figures.join(" | "));
        }
    }
    Ok(())
}
