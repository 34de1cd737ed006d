//! `wingbeat serve`: runs the chat server until a signal stops it. Options add metrics, the inspector, other nodes, the
//! HTTP API and a server for Supabase's clients.

use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use wingbeat::channels::{History, LongPollOptions, PresenceOptions};
use wingbeat::inspector::{Access, Inspector, RecorderOptions};
use wingbeat::prelude::*;
use wingbeat::transport::{Drain, Signal, Signals};
use wingbeat::websocket::CloseCode;

use crate::api::Api;
use crate::chat::{self, CharacterSocket};
use crate::inspect;
use crate::listen::{self, Listen};
use crate::metrics;
use crate::nodes::{self, Nodes};
use crate::output;
use crate::page;
use crate::secret::Secret;
use crate::supabase::{JwksFile, Realtime, Supabase};

/// How long connections have to close after a signal to stop. A second signal closes them at once. The process ends
/// within 5 s, which is the time that Windows gives it when its console is closed.
const SHUTDOWN: Duration = Duration::from_secs(3);

/// How long the server waits at the end until other nodes have received the last messages.
const FLUSH: Duration = Duration::from_secs(1);

/// How long a presence stays after its connection has ended. If the client returns within this time, for example after
/// a reload of the page, the others do not notice.
const LINGER: Duration = Duration::from_secs(5);

/// The history of each room, for clients that return: messages of one day, and at most as many as the page shows.
const HISTORY: History = History::new().with_max_messages(500).with_max_age(Duration::from_secs(24 * 60 * 60));

/// Serves the chat.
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
                    chat's rooms; with dry_run the server logs what exceeds a
                    limit, but does not refuse it
  SUPABASE_JWT_SECRET, SUPABASE_ANON_KEY, SUPABASE_SECRET_KEY
                    like --supabase-jwt-secret, --supabase-anon-key and
                    --supabase-secret-key")]
pub(crate) struct Serve {
    #[command(flatten)]
    listen: Listen,
    /// Serves Prometheus metrics at /metrics on this address or local port; without ADDR on 127.0.0.1:9464
    #[arg(long, value_name = "ADDR", num_args = 0..=1, default_missing_value = metrics::DEFAULT)]
    metrics: Option<String>,
    /// Shows every frame on a page at /inspector; without TOKEN only browsers on this machine can open it
    #[arg(long, value_name = "TOKEN", num_args = 0..=1, default_missing_value = "", require_equals = true)]
    inspect: Option<Secret>,
    #[command(flatten)]
    api: Api,
    #[command(flatten)]
    nodes: Nodes,
    #[command(flatten)]
    supabase: Supabase,
}

impl Serve {
    /// Runs the server until a signal stops it. An error message has one line.
    pub(crate) fn run(mut self) -> Result<(), Box<dyn std::error::Error>> {
        wingbeat::log::init();
        let metrics = self.metrics.as_deref().map(metrics::parse).transpose()?;
        let realtime = self.supabase.realtime()?;
        let inspect = self.inspect.as_ref().map(|Secret(token)| inspect::access(token)).transpose()?;
        let nodes = std::mem::take(&mut self.nodes);
        let api = std::mem::take(&mut self.api);
        let config = self.config()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(serve(config, nodes, api, metrics, realtime, inspect))
    }

    fn config(self) -> Result<Config, Box<dyn std::error::Error>> {
        let mut config = self.listen.apply(Config::from_env()?)?;
        if config.secret_key_base.is_none() {
            output::remark(
                "WINGBEAT_SECRET is not set: the server uses a random secret, and tokens end with this process",
            );
            config = config.with_secret_key_base(random_secret()?);
        }
        Ok(config)
    }
}

async fn serve(
    config: Config,
    nodes: Nodes,
    api: Api,
    metrics: Option<SocketAddr>,
    realtime: Option<Realtime>,
    inspect: Option<Access>,
) -> Result<(), Box<dyn std::error::Error>> {
    // Handle signals before the address is printed. From then on, each signal stops the server in an orderly way.
    let mut signals = Signals::new([Signal::Interrupt, Signal::Terminate])?;
    let mut reload = Signals::new([Signal::Hangup])?;
    let figures = metrics.map(|address| metrics::record().map(|figures| (address, figures))).transpose()?;
    let transport = config.transport.clone();
    let options = MountOptions::new().with_longpoll(LongPollOptions::new());
    let presence = PresenceOptions::new().with_linger(LINGER);
    let endpoint =
        Endpoint::new(config).socket_with::<CharacterSocket>("/socket", options).presence("chat:*", presence);
    let endpoint = nodes.connect(endpoint.with_history("chat:*", HISTORY));
    let (endpoint, client_example, jwks) = match realtime {
        Some(realtime) => realtime.mount(endpoint),
        None => (endpoint, None, None),
    };
    let endpoint = match &inspect {
        Some(access) => Inspector::of_server(RecorderOptions::default())
            .with_access(access.clone())
            .with_title("the chat")
            .mount(endpoint),
        None => endpoint,
    };
    let handle = endpoint.handle();
    let app = page::router().merge(chat::router(handle.clone())).merge(nodes::router(handle.clone()));
    let (endpoint, app) = api.mount(endpoint, app);
    let mut running = endpoint.start(app).map_err(|error| match error {
        Error::Secret(error) => format!("WINGBEAT_SECRET: {error}"),
        Error::ApiKey(why) => format!("--api-key or WINGBEAT_API_KEY: {why}"),
        error => error.to_string(),
    })?;
    tokio::spawn(chat::relay(handle.clone()));
    listen::announce(&running, &transport)?;
    if let Some(client_example) = client_example {
        client_example.announce(&running, &transport)?;
    }
    if let Some(access) = &inspect {
        for place in listen::places(&running, &transport) {
            output::print(format_args!("inspecting at {}", inspect::address(&place, access)))?;
        }
    }
    if let Some((address, figures)) = figures {
        metrics::serve(address, figures).await?;
    }
    loop {
        tokio::select! {
            _ = signals.recv() => break,
            _ = reload.recv() => reload_files(&running, &transport, jwks.as_ref()),
        }
    }
    tracing::info!(connections = running.connections(), "shutting down: closing all connections");
    let is_hurried = tokio::select! {
        () = running.drain(Drain::default().with_within(SHUTDOWN)) => false,
        _ = signals.recv() => true,
    };
    if is_hurried {
        running.shutdown(CloseCode::SERVICE_RESTART, "", Duration::ZERO).await;
    }
    if tokio::time::timeout(FLUSH, handle.flush()).await.is_err() {
        tracing::warn!("the broker has not answered within {FLUSH:?}: any unconfirmed broadcasts may be lost");
    }
    Ok(())
}

/// Reads the certificates and the keys of Supabase again. A bad file of one does not keep the other from changing.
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

pub(crate) fn random_secret() -> Result<String, getrandom::Error> {
    let mut bytes = [0_u8; 32];
    getrandom::fill(&mut bytes)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}
