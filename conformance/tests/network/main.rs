//! Our clients talk to our server over a link that splits, joins and delays bytes. Each message must be answered
//! without further input. A seed determines the client, the way, the messages and the link's choices; the timing of
//! the threads still differs between runs.
//!
//! `NETWORK_SEED=n` runs only the schedule with this seed, 200 times. `NETWORK_SCHEDULES=n` runs the first `n`
//! schedules instead of 200.

mod clients;
mod server;
#[cfg(target_os = "linux")]
mod simulation;

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use fastrand::Rng;
use tokio::task::JoinSet;
use tokio::time::timeout;
use wingbeat_inspector::RecorderOptions;
use wingbeat_inspector::hooks::{Proxy, ProxyOptions, Recorder};
use wingbeat_transport::listen::TlsConfig;

use clients::{Burst, Client, Outcome};
use server::EchoServer;
use wingbeat_testkit::{Fault, FaultyProxy, Identity, PATIENCE, random_size};

const SCHEDULES: u64 = 200;

/// The number of schedules that run at once. They keep the workers busy, so input arrives while other input is handled.
const AT_ONCE: usize = 24;

const MAX_MESSAGE_BYTES: usize = 128 << 10;

/// The servers and settings that all schedules share.
struct Site {
    /// The first has the default read buffer. That of the second is smaller than what TLS decrypts at once.
    servers: [EchoServer; 2],
    tls: TlsConfig,
    recorder: Recorder,
    /// Messages are parts of this.
    noise: Bytes,
}

/// The way from a client to a server.
#[derive(Clone, Copy, Debug)]
struct Way {
    client: Client,
    has_tls: bool,
    /// The inspector's proxy is in between, with a link on either side.
    is_inspected: bool,
    server: usize,
}

impl Site {
    fn new() -> Self {
        let own = Identity::localhost();
        let tls = TlsConfig::from_pem(own.certificate.as_bytes(), own.key.as_bytes());
        let tls = tls.expect("a certificate with its key");
        let servers = [512 << 10, 0].map(|bytes| EchoServer::start(&tls, bytes));
        let mut noise = vec![0; 2 * MAX_MESSAGE_BYTES];
        Rng::with_seed(0).fill(&mut noise);
        Self { servers, tls, recorder: Recorder::new(RecorderOptions::default()), noise: noise.into() }
    }

    fn burst(&self, random: &mut Rng) -> Burst {
        let count = random.usize(1..=4);
        let message = |_| {
            // Every third message is large, because only these fill the buffers.
            let bytes =
                if random.u8(..3) == 0 { random.usize(..MAX_MESSAGE_BYTES) } else { random_size(random, 16 << 10) };
            self.noise.slice(random.usize(..MAX_MESSAGE_BYTES)..).slice(..bytes)
        };
        (0..count).map(message).collect()
    }

    async fn converse(&self, way: Way, mut random: Rng) -> Outcome {
        let mut tasks = JoinSet::new();
        let mut links = vec![link(self.servers[way.server].address(way.has_tls), random.fork()).await];
        let mut address = links[0].address();
        if way.is_inspected {
            let mut options = ProxyOptions::default().with_dial(clients::dial());
            options.tls = way.has_tls.then(|| self.tls.clone());
            let target = format!("{}://{address}", if way.has_tls { "https" } else { "http" }).parse()?;
            let proxy = Proxy::bind("127.0.0.1:0", target, self.recorder.clone(), options).await?;
            links.push(link(proxy.local_addr(), random.fork()).await);
            address = links[1].address();
            tasks.spawn(proxy.serve());
        }
        let bursts: Vec<_> = (0..random.usize(1..=3)).map(|_| self.burst(&mut random)).collect();
        way.client.converse(address, way.has_tls, &bursts).await
    }

    async fn run(self: Arc<Self>, seed: u64) {
        let mut random = Rng::with_seed(seed);
        let client = Client::ALL[seed as usize % Client::ALL.len()];
        let is_inspected = random.u8(..4) == 0 && !client.needs_http2();
        let way = Way { client, has_tls: random.u8(..4) > 0, is_inspected, server: random.usize(..2) };
        let outcome = timeout(PATIENCE, self.converse(way, random)).await.unwrap_or_else(|_| Err("it stalls".into()));
        if let Err(error) = outcome {
            panic!("NETWORK_SEED={seed} fails, {way:?}: {error}");
        }
    }
}

async fn link(server: SocketAddr, mut random: Rng) -> FaultyProxy {
    FaultyProxy::start(server, move |_| Fault::Jitter(random.u64(..))).await
}

fn chosen_seed() -> Option<u64> {
    std::env::var("NETWORK_SEED").ok().map(|seed| seed.parse().expect("NETWORK_SEED is a number"))
}

fn schedules() -> u64 {
    std::env::var("NETWORK_SCHEDULES").map_or(SCHEDULES, |count| count.parse().expect("NETWORK_SCHEDULES is a number"))
}

#[tokio::test]
async fn each_message_is_answered_however_the_network_cuts_it() {
    let seeds: Vec<u64> = match chosen_seed() {
        Some(seed) => vec![seed; 200],
        None => (0..schedules()).collect(),
    };
    let (site, mut running) = (Arc::new(Site::new()), JoinSet::new());
    for seed in seeds {
        if running.len() == AT_ONCE {
            running.join_next().await.expect("some run").expect("see the seed above");
        }
        running.spawn(site.clone().run(seed));
    }
    running.join_all().await;
}
