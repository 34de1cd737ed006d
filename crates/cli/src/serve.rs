//! `wingbeat serve`: runs the chat or the standalone server until a signal stops it. Options add metrics, the
//! inspector, other nodes, the HTTP API and a server for Supabase's clients.

use std::net::SocketAddr;

use axum::Router;
use clap::Args;
use wingbeat::prelude::*;
use wingbeat::transport::{Signal, Signals};
use wingbeat_chat::Server;
use wingbeat_standalone::Options as Standalone;

use crate::inspect::{self, Access};
use crate::listen::{self, Listen};
use crate::metrics::{self, Exporter};
use crate::nodes::BrokerArgs;
use crate::output;
use crate::secret::Secret;
use crate::supabase::{JwksFile, Realtime, SupabaseArgs};

/// Serves the chat or the standalone server.
#[derive(Args, Debug)]
#[command(after_help = "Environment:
  PORT              port to listen on at 127.0.0.1, unless --listen is given
  WINGBEAT_SECRET   secret that signs tokens, at least 20 bytes; if it is not
                    set, the server creates a random one at each start
  WINGBEAT_THREADS  number of worker threads [default: one per core]
  WINGBEAT_MAX_CONNECTIONS, WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS
                    maximum numbers of open connections
  WINGBEAT_CONNECT_RATE, WINGBEAT_JOIN_RATE, WINGBEAT_MESSAGE_RATE,
  WINGBEAT_REFUSAL_RATE, WINGBEAT_API_RATE
                    rate limits: off, or a rate such as 20/s:100, which is 20
                    a second and bursts of up to 100
  WINGBEAT_RATE_LIMITS
                    turns these rate limits on or off, but not those of the
                    chat's topics; with dry_run the server logs what exceeds a
                    limit, but does not refuse it
  SUPABASE_JWT_SECRET, SUPABASE_ANON_KEY, SUPABASE_SECRET_KEY
                    like --supabase-jwt-secret, --supabase-anon-key and
                    --supabase-secret-key")]
pub(crate) struct Serve {
    #[command(flatten)]
    listen: Listen,
    /// Leaves out the chat, which is open to everybody: its page, its login and its socket
    #[arg(long)]
    no_chat: bool,
    /// Serves Prometheus metrics at /metrics, and /ready and /live, on this address or local port; without ADDR on
    /// 127.0.0.1:9464
    #[arg(long, value_name = "ADDR", num_args = 0..=1, default_missing_value = metrics::DEFAULT)]
    metrics: Option<String>,
    /// Shows every frame on a page at /inspector; without TOKEN only browsers on this machine can open it
    #[arg(long, value_name = "TOKEN", num_args = 0..=1, default_missing_value = "", require_equals = true)]
    inspect: Option<Secret>,
    /// Serves an HTTP API at /api, with which programs that have this key broadcast; at least 16 characters; several
    /// keys with commas between them
    #[arg(long, value_name = "KEY", env = "WINGBEAT_API_KEY", hide_env_values = true, value_delimiter = ',')]
    api_key: Vec<Secret>,
    #[command(flatten)]
    nodes: BrokerArgs,
    #[command(flatten)]
    supabase: SupabaseArgs,
    // This field must be the last, because its heading in `--help` would also apply to the options after it.
    #[command(flatten)]
    standalone: Box<Standalone>,
}

/// The application at `/socket`.
enum ServedApplication {
    Chat,
    Standalone(Box<Standalone>),
    None,
}

impl Serve {
    /// Runs the server until a signal stops it. An error message has one line.
    pub(crate) fn run(self) -> Result<(), Box<dyn std::error::Error>> {
        wingbeat::log::init();
        let metrics = self.metrics.as_deref().map(metrics::parse).transpose()?;
        let realtime = self.supabase.realtime()?;
        let inspect = self.inspect.as_ref().map(|Secret(token)| inspect::access(token)).transpose()?;
        let api_keys: Vec<&str> = self.api_key.iter().map(|Secret(key)| key.as_str()).collect();
        let config = self.listen.apply(Config::from_env()?)?;
        let (config, application) = match self.standalone {
            options if options.are_given() => (options.configure(config)?, ServedApplication::Standalone(options)),
            _ if self.no_chat => (config, ServedApplication::None),
            _ => (config, ServedApplication::Chat),
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(serve(config, application, self.nodes, &api_keys, metrics, realtime, inspect))
    }
}

async fn serve(
    config: Config,
    application: ServedApplication,
    nodes: BrokerArgs,
    api_keys: &[&str],
    metrics: Option<SocketAddr>,
    realtime: Option<Realtime>,
    inspect: Option<Access>,
) -> Result<(), Box<dyn std::error::Error>> {
    let mut reload = Signals::new([Signal::Hangup])?;
    let exporter = metrics.map(|address| Exporter::bind(address, config.transport.shared_port)).transpose()?;
    let (transport, has_chat) = (config.transport.clone(), matches!(application, ServedApplication::Chat));
    let endpoint = nodes.connect(if has_chat { wingbeat_chat::endpoint(config) } else { Endpoint::new(config) })?;
    let (endpoint, client_example, jwks) = match realtime {
        Some(realtime) => realtime.mount(endpoint),
        None => (endpoint, None, None),
    };
    let endpoint = match &inspect {
        Some(access) => inspect::mount(endpoint, access, if has_chat { "the chat" } else { "the server" }),
        None => endpoint,
    };
    let readiness = endpoint.handle().probes();
    let has_api_listener = matches!(&application, ServedApplication::Standalone(options) if options.has_api_listener());
    let started = match application {
        ServedApplication::Chat => Server::start(endpoint, api_keys),
        ServedApplication::Standalone(options) => {
            Server::start_with(wingbeat_standalone::router(), options.mount(endpoint, api_keys)?, &[])
        }
        ServedApplication::None => Server::start_with(Router::new(), endpoint, api_keys),
    };
    let mut server = started.map_err(|error| match error {
        Error::Secret(error) => format!("WINGBEAT_SECRET: {error}"),
        Error::ApiKey(why) => format!("--api-key or WINGBEAT_API_KEY: {why}"),
        error => error.to_string(),
    })?;
    let mut places = listen::places(server.running(), &transport);
    let api_place = places.pop_if(|_| has_api_listener);
    let mut lines = Vec::from_iter(places.iter().map(|place| format!("listening on {place}")));
    lines.extend(api_place.map(|place| format!("API at {place}/api")));
    if let Some(example) = client_example {
        lines.extend(places.iter().filter(|place| place.starts_with("http")).flat_map(|place| example.lines(place)));
    }
    if let Some(access) = &inspect {
        lines.extend(places.iter().map(|place| format!("inspecting at {}", inspect::address(place, access))));
    }
    lines.extend(exporter.as_ref().map(|exporter| format!("metrics at http://{}/metrics", exporter.address())));
    let exporting = exporter.map(|exporter| exporter.serve(readiness, server.running().local_addrs())).transpose()?;
    announce(lines);
    loop {
        tokio::select! {
            () = server.signal() => break,
            _ = reload.recv() => reload_files(server.running(), &transport, jwks.as_ref()),
        }
    }
    if let Some(exporting) = exporting.filter(|_| transport.shared_port) {
        // With a shared port, the replacement server also listens on the metrics address. Stop answering there before
        // the drain, or a probe that reaches this process would report the node as not ready.
        exporting.abort();
        let _ = exporting.await;
    }
    server.stop().await;
    Ok(())
}

/// Prints the lines on another thread, so that probes and signals still work if standard output blocks. That can happen
/// when the log goes to the same pipe and has filled it.
fn announce(lines: Vec<String>) {
    std::thread::spawn(move || lines.iter().try_for_each(output::print).map_err(|error| tracing::warn!("{error}")));
}

/// Reloads the TLS certificates and Supabase's JWKS file. An error in one of them does not stop the other from being
/// reloaded.
fn reload_files(running: &wingbeat::Running, config: &wingbeat::transport::Config, jwks: Option<&JwksFile>) {
    let has_tls = config.listeners.iter().any(wingbeat::transport::Listener::has_tls);
    match has_tls.then(|| running.reload_tls()) {
        Some(Ok(())) => tracing::info!("reloaded the TLS certificates"),
        Some(Err(error)) => tracing::error!(%error, "cannot reload the TLS certificates; the old ones stay"),
        None if jwks.is_none() => tracing::info!("ignoring SIGHUP: this server has no files to read again"),
        None => {}
    }
    if let Some(jwks) = jwks {
        jwks.reload();
    }
}
