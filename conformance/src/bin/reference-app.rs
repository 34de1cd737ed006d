//! The program of the reference app, which behaves like the Phoenix app from which the transcripts were recorded. Tests
//! and benchmarks start it, and wait until it prints `listening on ADDRESS`.

use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
#[cfg(feature = "nodes")]
use wingbeat_channels::Endpoint;
use wingbeat_conformance::reference_app;
use wingbeat_transport::listen::Listener;
use wingbeat_transport::{Drain, Signal, Signals};

/// Serves the reference app, from whose Phoenix version the transcripts were recorded.
#[derive(Parser)]
struct Arguments {
    /// The address to listen on; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Worker threads. Default: one per core.
    #[arg(long, env = "WINGBEAT_THREADS")]
    threads: Option<usize>,
    /// The folder in which the rooms of `board:*` are saved; all nodes must share it. Without it, a single node keeps
    /// them in memory, and a node with a broker has none.
    #[arg(long, value_name = "DIR")]
    rooms: Option<PathBuf>,
    /// Listen with TLS, with a new certificate that nobody trusts.
    #[cfg(feature = "tls")]
    #[arg(long)]
    tls: bool,
    /// Listen with the inspector's proxy, which forwards connections to the app.
    #[cfg(feature = "inspector")]
    #[arg(long, env = "WINGBEAT_THROUGH_PROXY")]
    through_proxy: bool,
    #[cfg(feature = "nodes")]
    #[command(flatten)]
    nodes: Nodes,
}

/// How long connections may take to close after SIGTERM.
const SHUTDOWN: Duration = Duration::from_secs(5);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Arguments::parse();
    #[cfg(feature = "nodes")]
    if let Ok(filter) = tracing_subscriber::EnvFilter::try_from_default_env() {
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    }
    let (listen, threads) = (arguments.listen, arguments.threads);
    #[cfg(feature = "inspector")]
    if arguments.through_proxy {
        return start_through_proxy(listen, threads, arguments.rooms).await;
    }
    // Listens for SIGTERM before printing the address, so that each signal causes an orderly shutdown.
    let mut terminated = Signals::new([Signal::Terminate])?;
    let listener = Listener::tcp(listen);
    #[cfg(feature = "tls")]
    let listener = if arguments.tls { listener.with_tls(self_signed()?) } else { listener };
    let (mut running, _) = reference_app::start_at(listener, threads, |endpoint| {
        #[cfg(feature = "nodes")]
        if arguments.nodes.has_broker() {
            let endpoint = arguments.nodes.connect(endpoint);
            // Without a folder, a board would lose its numbers when it moves to another node.
            return match arguments.rooms {
                Some(folder) => reference_app::with_boards(endpoint, Some(folder)),
                None => endpoint,
            };
        }
        reference_app::with_boards(endpoint, arguments.rooms)
    })?;
    println!("listening on {}", running.local_addr());
    terminated.recv().await;
    running.drain(Drain::default().with_within(SHUTDOWN)).await;
    Ok(())
}

#[cfg(feature = "tls")]
fn self_signed() -> Result<wingbeat_transport::listen::TlsConfig, Box<dyn Error>> {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    Ok(wingbeat_transport::listen::TlsConfig::from_pem(
        own.cert.pem().as_bytes(),
        own.signing_key.serialize_pem().as_bytes(),
    )?)
}

/// The connection to other nodes of the app.
#[cfg(feature = "nodes")]
#[derive(clap::Args)]
struct Nodes {
    /// A NATS server that connects the nodes.
    #[arg(long, value_name = "URL", conflicts_with = "redis")]
    nats: Option<String>,
    /// How many NATS servers keep the shared log.
    #[arg(long, value_name = "N", default_value_t = 1)]
    nats_replicas: usize,
    /// A Redis server that connects the nodes.
    #[arg(long, value_name = "URL")]
    redis: Option<String>,
    /// A PostgreSQL database that connects the nodes. It has no routing.
    #[arg(long, value_name = "URL", env = "WINGBEAT_POSTGRES", hide_env_values = true)]
    #[arg(conflicts_with_all = ["nats", "redis", "phoenix_redis"])]
    postgres: Option<String>,
    /// A Redis server that connects the nodes, and those of a Phoenix application.
    #[arg(long, value_name = "URL", requires = "phoenix_pubsub", conflicts_with_all = ["nats", "redis"])]
    phoenix_redis: Option<String>,
    /// The name of that application's PubSub, such as MyApp.PubSub.
    #[arg(long, value_name = "MODULE", requires = "phoenix_redis")]
    phoenix_pubsub: Option<String>,
    /// Shares presences with this module of that application, such as MyAppWeb.Presence.
    #[arg(long, value_name = "MODULE", requires = "phoenix_redis")]
    phoenix_presence: Option<String>,
    /// The keys of a presence's meta that this application gets as atoms, such as id,name.
    #[arg(long, value_name = "KEYS", requires = "phoenix_presence", value_delimiter = ',')]
    phoenix_meta_atom_keys: Vec<String>,
    /// The fields that clients get of a struct, such as MyApp.User=id,name. Can be repeated.
    #[arg(long, value_name = "MODULE=FIELDS", requires = "phoenix_redis", value_parser = listed_struct)]
    phoenix_struct: Vec<(String, String)>,
    /// The name of the cluster. Nodes with other names do not see each other, even on the same server. Default:
    /// reference, or the name of the PubSub; with PostgreSQL, default.
    #[arg(long)]
    cluster: Option<String>,
    /// Which nodes receive a broadcast: all-nodes, switching or by-topic.
    #[arg(long, env = "WINGBEAT_ROUTING", default_value = "all-nodes")]
    routing: wingbeat_nats::Routing,
}

#[cfg(feature = "nodes")]
fn listed_struct(text: &str) -> Result<(String, String), &'static str> {
    let (module, fields) =
        text.split_once('=').ok_or("expected a module and its fields, such as MyApp.User=id,name")?;
    Ok((module.into(), fields.into()))
}

#[cfg(feature = "nodes")]
impl Nodes {
    fn has_broker(&self) -> bool {
        self.nats.is_some() || self.redis.is_some() || self.postgres.is_some() || self.phoenix_redis.is_some()
    }

    fn phoenix(&self) -> Option<wingbeat_redis::Phoenix> {
        let mut phoenix = wingbeat_redis::Phoenix::new(self.phoenix_pubsub.as_ref()?)
            .with_meta_atom_keys(&self.phoenix_meta_atom_keys);
        for (module, fields) in &self.phoenix_struct {
            phoenix = phoenix.with_struct(module, fields.split_terminator(','));
        }
        Some(self.phoenix_presence.iter().fold(phoenix, |phoenix, module| phoenix.with_presence(module)))
    }

    fn connect(self, endpoint: Endpoint) -> Endpoint {
        use wingbeat_nats::Nats;
        use wingbeat_postgres::Postgres;
        use wingbeat_redis::Redis;

        if let Some(url) = self.postgres {
            return endpoint
                .with_adapter(self.cluster.into_iter().fold(Postgres::connect(url), Postgres::with_cluster));
        }
        let phoenix = self.phoenix();
        let of_pubsub = self.phoenix_pubsub.map(|name| name.replace(['.', ':'], "-"));
        let cluster = self.cluster.or(of_pubsub).unwrap_or_else(|| "reference".into());
        match (self.nats, self.redis.or(self.phoenix_redis)) {
            (Some(url), _) => {
                let nats = Nats::connect(url).with_cluster(cluster).with_routing(self.routing);
                endpoint.with_adapter(nats.with_log_replicas(self.nats_replicas))
            }
            (None, Some(url)) => {
                let redis = Redis::connect(url).with_cluster(cluster).with_routing(self.routing);
                endpoint.with_adapter(phoenix.into_iter().fold(redis, Redis::with_phoenix))
            }
            (None, None) => endpoint,
        }
    }
}

/// Starts the app behind the inspector's proxy. Clients must notice no difference.
#[cfg(feature = "inspector")]
async fn start_through_proxy(
    listen: SocketAddr,
    threads: Option<usize>,
    rooms: Option<PathBuf>,
) -> Result<(), Box<dyn Error>> {
    use wingbeat_inspector::RecorderOptions;
    use wingbeat_inspector::hooks::{Proxy, ProxyOptions, Recorder};

    let with_boards = |endpoint| reference_app::with_boards(endpoint, rooms);
    let (running, _) = reference_app::start_with(([127, 0, 0, 1], 0).into(), threads, with_boards)?;
    let target = format!("http://{}", running.local_addr()).parse()?;
    let recorder = Recorder::new(RecorderOptions::default());
    let proxy = Proxy::bind(listen, target, recorder, ProxyOptions::default()).await?;
    println!("listening on {}", proxy.local_addr());
    proxy.serve().await;
    Ok(())
}
