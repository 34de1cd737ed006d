//! What `wingbeat serve` and `wingbeat demo` share: the options for listeners, metrics, the inspector, other nodes and
//! the HTTP API, and a server that runs until a signal stops it.
//!
//! `ServerArgs::checked` validates the options, and `serve` starts the result. Each step of the check appends lines to
//! `rules`, the summary of the settings that the command prints.

use std::net::SocketAddr;
use std::time::Duration;

use clap::Args;
use wingbeat::ApiOptions;
use wingbeat::channels::hooks::{check_secret, count_api_keys};
use wingbeat::prelude::*;
use wingbeat::transport::{Signal, Signals};
use wingbeat_base::setting::{self, Leak, secret};
use wingbeat_standalone::Options as Standalone;
use wingbeat_standalone::hooks::CheckedOptions;

use crate::exit::BoxError;
use crate::inspect::{self, Access};
use crate::listen::{self, Listen};
use crate::metrics::{self, Exporter};
use crate::nodes::BrokerArgs;
use crate::seconds::timeout_seconds;
use crate::secret::{Secret, all_keys};
use crate::shutdown::{self, StopSignals};
use crate::supabase::{JwksFile, Realtime, SupabaseArgs};
use crate::{output, rules, variables};

const SHARED_PORT_WITHOUT_BROKER: &str = "--shared-port or WINGBEAT_SHARED_PORT: expected --nats, --redis or \
    --postgres beside it, found none. Without a broker, a broadcast reaches only the clients of one of the two \
    servers. Remove the option, and stop the old server before you start the new one";

/// The options of every server.
// Give each new option a group in `serve_help.rs`.
#[derive(Args, Debug)]
pub(crate) struct ServerArgs {
    /// Validate and print the settings, then exit without opening a port or contacting another server
    #[arg(long, env = "WINGBEAT_CHECK")]
    check: bool,
    #[command(flatten)]
    listen: Listen,
    /// During shutdown, close connections evenly over this period so that clients move to the other nodes gradually;
    /// the process exits at most 3 seconds later; not intended for a single server
    #[arg(long, value_name = "TIME", env = "WINGBEAT_DRAIN_TIME", value_parser = timeout_seconds)]
    drain_time: Option<Duration>,
    /// Serve Prometheus metrics at /metrics, plus /ready and /live, on this address or local port; uses 127.0.0.1:9464
    /// if ADDR is omitted
    #[arg(long, value_name = "ADDR", env = "WINGBEAT_METRICS")]
    #[arg(num_args = 0..=1, default_missing_value = metrics::DEFAULT)]
    metrics: Option<String>,
    /// Show every frame on a web page at /inspector; without TOKEN, prints a URL with a random token that works only
    /// from this machine
    #[arg(long, value_name = "TOKEN", num_args = 0..=1, default_missing_value = "", require_equals = true)]
    #[arg(env = "WINGBEAT_INSPECT", hide_env_values = true)]
    inspect: Option<Secret>,
    /// Enable the HTTP API at /api, so that programs with this key can broadcast; at least 16 characters; separate
    /// multiple keys with commas
    #[arg(long, value_name = "KEY", env = "WINGBEAT_API_KEY", hide_env_values = true)]
    api_key: Vec<Secret>,
    #[command(flatten)]
    nodes: BrokerArgs,
}

/// The sockets that a command asks for.
#[derive(Clone, Copy)]
pub(crate) enum Sockets<'a> {
    Chat,
    /// The standalone server's socket, and Supabase's if its options enable it.
    Standalone(&'a Standalone, &'a SupabaseArgs),
    OnlySupabase(&'a SupabaseArgs),
}

/// The application at `/socket`.
enum ServedApplication {
    Chat,
    Standalone(Box<CheckedOptions>),
    None,
}

/// A server whose settings are valid, and that has neither opened a port for clients nor contacted anybody.
struct CheckedServer<'a> {
    endpoint: Endpoint,
    transport: wingbeat::transport::Config,
    application: ServedApplication,
    api_keys: Vec<&'a str>,
    has_api_listener: bool,
    realtime: Option<Realtime>,
    inspect: Option<Access>,
    rules: Vec<String>,
}

impl ServerArgs {
    /// Runs the server until a signal stops it.
    pub(crate) fn run(&self, sockets: Sockets<'_>) -> Result<(), BoxError> {
        variables::check_lines()?;
        let mut rules = Vec::new();
        let (config, certificate_watch) = self.listen.apply(Config::from_env()?, &mut rules)?;
        if config.transport.shared_port && !self.nodes.has_broker() {
            return Err(SHARED_PORT_WITHOUT_BROKER.into());
        }
        let metrics = self.metrics_address()?;
        let has_port = config.transport.listeners().iter().any(|listener| listener.unix_path().is_none());
        if let Some(address) = metrics
            && has_port
        {
            metrics::check_port(address, &[config.transport.listen])?;
        }
        if let Some(address) = metrics {
            rules.push(format!("metrics: {address}"));
        }
        let drain_time = self.drain_time.unwrap_or_default();
        if !drain_time.is_zero() {
            rules.push(format!("drain time: {} s", drain_time.as_secs_f64()));
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            if self.check {
                let checked = self.checked(sockets, config, rules)?;
                for line in rules::lines(&checked.rules) {
                    output::print(line)?;
                }
                return Ok(());
            }
            // The exporter comes first, because the parts of the server register their metrics when they are created.
            let exporter = metrics.map(|address| Exporter::bind(address, config.transport.shared_port)).transpose()?;
            if let Some(watch) = certificate_watch {
                watch.start()?;
            }
            serve(self.checked(sockets, config, rules)?, exporter, drain_time).await
        })
    }

    fn checked(
        &self,
        sockets: Sockets<'_>,
        config: Config,
        mut rules: Vec<String>,
    ) -> Result<CheckedServer<'_>, BoxError> {
        let (config, realtime, has_api_listener) = match sockets {
            Sockets::Chat => (config, None, false),
            Sockets::Standalone(standalone, supabase) => {
                (standalone.configure(config)?, supabase.realtime()?, standalone.has_api_listener())
            }
            Sockets::OnlySupabase(supabase) => (config, supabase.realtime()?, false),
        };
        if realtime.is_some() {
            rules.push("clients of Supabase: served".into());
        }
        let inspect = self.inspector_access(&mut rules)?;
        check_secret(&config).map_err(|why| format!("WINGBEAT_SECRET: {why}"))?;
        let api_keys = self.api_keys(has_api_listener, &mut rules);
        let api_keys = api_keys.map_err(|why| format!("--api-key or WINGBEAT_API_KEY: {why}"))?;
        rules.extend(rules::limits(&config));
        let transport = config.transport.clone();
        let endpoint = match sockets {
            Sockets::Chat => wingbeat_chat::endpoint(config),
            Sockets::Standalone(..) | Sockets::OnlySupabase(_) => Endpoint::new(config),
        };
        let endpoint = self.nodes.attach(endpoint, &mut rules)?;
        let application = match sockets {
            Sockets::Chat => {
                rules.push("open to everybody: the chat".into());
                ServedApplication::Chat
            }
            Sockets::Standalone(standalone, _) => {
                let mut options = wingbeat_standalone::hooks::check(standalone, &api_keys)?;
                rules.append(&mut options.rules);
                ServedApplication::Standalone(Box::new(options))
            }
            Sockets::OnlySupabase(_) => ServedApplication::None,
        };
        Ok(CheckedServer { endpoint, transport, application, api_keys, has_api_listener, realtime, inspect, rules })
    }

    /// Reads `--metrics`. Its variable may also be a switch such as `true`, which stands for the flag without a value.
    /// An address takes precedence, so `0` and `1` are ports.
    fn metrics_address(&self) -> Result<Option<SocketAddr>, String> {
        let Some(text) = &self.metrics else { return Ok(None) };
        match (metrics::parse(text.trim()), setting::switch(text)) {
            (Err(_), Some(true)) => metrics::parse(metrics::DEFAULT).map(Some),
            (Err(_), Some(false)) => Ok(None),
            (address, _) => address.map(Some),
        }
    }

    fn inspector_access(&self, rules: &mut Vec<String>) -> Result<Option<Access>, BoxError> {
        let text = self.inspect.as_deref().unwrap_or("false");
        // Whether the parts before and after a `#` are a switch and a comment. A random token may also begin with `0#`
        // or `1#`, so after a switch of one character, only plain words count as a comment.
        let is_switch_and_comment = |(word, comment): (&str, &str)| {
            let has_only_words = comment.chars().all(|letter| letter.is_alphabetic() || "-_ ".contains(letter));
            setting::switch(word).is_some() && (word.len() > 1 || has_only_words)
        };
        let token = match setting::switch(text) {
            Some(false) => return Ok(None),
            Some(true) => "",
            // systemd turns `"false" #comment` into `false#comment`, which must not turn the inspector on.
            None if text.split_once('#').is_some_and(is_switch_and_comment) => {
                return Err(format!("--inspect or WINGBEAT_INSPECT: {}", Leak::Comment).into());
            }
            None => text,
        };
        secret::check(token).map_err(|why| format!("--inspect or WINGBEAT_INSPECT: {why}"))?;
        rules.push(format!("inspector: {}", if token.is_empty() { "for this machine" } else { "with a token" }));
        Ok(Some(inspect::access(token)?))
    }

    fn api_keys(&self, has_api_listener: bool, rules: &mut Vec<String>) -> Result<Vec<&str>, String> {
        let keys = all_keys(&self.api_key)?;
        let port = if has_api_listener { "a port of its own" } else { "the port for clients" };
        rules.push(match count_api_keys(&keys.iter().fold(ApiOptions::new(), ApiOptions::with_key))? {
            0 => "HTTP API: off".into(),
            1 => format!("HTTP API: 1 key, on {port}"),
            count => format!("HTTP API: {count} keys, on {port}"),
        });
        Ok(keys)
    }
}

/// The address of the inspector's page. It hides a token that a variable has set, because the output of a service goes
/// into logs.
fn inspector_address(place: &str, access: &Access) -> String {
    let has_variable =
        variables::value("WINGBEAT_INSPECT").or_else(|| variables::value("WINGBEAT_INSPECT_FILE")).is_some();
    inspect::address(place, access, has_variable)
}

async fn serve(checked: CheckedServer<'_>, exporter: Option<Exporter>, drain_time: Duration) -> Result<(), BoxError> {
    let CheckedServer { endpoint, transport, application, api_keys, has_api_listener, realtime, inspect, rules } =
        checked;
    let mut reload = Signals::new([Signal::Hangup])?;
    let has_chat = matches!(application, ServedApplication::Chat);
    let (endpoint, client_example, jwks) = match realtime {
        Some(realtime) => realtime.mount(endpoint),
        None => (endpoint, None, None),
    };
    let endpoint = match &inspect {
        Some(access) => inspect::mount(endpoint, access, if has_chat { "the chat" } else { "the server" }),
        None => endpoint,
    };
    let readiness = endpoint.handle().probes();
    let mut stop_signals = StopSignals::catch()?;
    let running = match application {
        ServedApplication::Chat => wingbeat_chat::hooks::start(endpoint, &api_keys)?,
        ServedApplication::Standalone(options) => {
            let endpoint = options.mount(endpoint)?;
            let routes = wingbeat_standalone::router().merge(endpoint.handle().probes());
            endpoint.start(routes)?
        }
        ServedApplication::None => wingbeat_chat::hooks::start_without_page(endpoint, &api_keys)?,
    };

    let mut places = listen::places(&running, &transport);
    let api_place = if has_api_listener { places.pop() } else { None };
    let mut lines = Vec::from_iter(places.iter().map(|place| format!("listening on {place}")));
    if let Some(place) = api_place {
        lines.push(format!("API at {place}/api"));
    }
    if let Some(example) = client_example {
        lines.extend(places.iter().filter(|place| place.starts_with("http")).flat_map(|place| example.lines(place)));
    }
    if let Some(access) = &inspect {
        lines.extend(places.iter().map(|place| format!("inspecting at {}", inspector_address(place, access))));
    }
    if let Some(exporter) = &exporter {
        lines.push(format!("metrics at http://{}/metrics", exporter.address()));
    }
    let exporting = exporter.map(|exporter| exporter.serve(readiness, running.local_addrs())).transpose()?;
    lines.extend(rules::lines(&rules));
    announce(lines);

    loop {
        tokio::select! {
            () = stop_signals.recv() => break,
            _ = reload.recv() => reload_files(&running, &transport, jwks.as_ref()),
        }
    }
    if transport.shared_port
        && let Some(exporting) = exporting
    {
        // With a shared port, the replacement server also listens on the metrics address. Stop answering there before
        // the drain, or a probe that reaches this process would report the node as not ready.
        exporting.abort();
        let _ = exporting.await;
    }
    shutdown::drain(running, drain_time, stop_signals).await;
    Ok(())
}

/// Prints the lines on another thread, so that probes and signals still work if standard output blocks. That can happen
/// when the log goes to the same pipe and has filled it.
fn announce(lines: Vec<String>) {
    std::thread::spawn(move || {
        if let Err(error) = lines.iter().try_for_each(output::print) {
            tracing::warn!("{error}");
        }
    });
}

/// Reloads the TLS certificates and Supabase's JWKS file. An error in one of them does not stop the other from being
/// reloaded.
fn reload_files(running: &wingbeat::Running, config: &wingbeat::transport::Config, jwks: Option<&JwksFile>) {
    let has_tls = config.listeners().iter().any(wingbeat::transport::listen::Listener::has_tls);
    if has_tls {
        match running.reload_tls() {
            Ok(()) => tracing::info!("reloaded the TLS certificates"),
            Err(error) => tracing::error!(%error, "cannot reload the TLS certificates; the old ones stay"),
        }
    } else if jwks.is_none() {
        tracing::info!("ignoring SIGHUP: this server has no files to read again");
    }
    if let Some(jwks) = jwks {
        jwks.reload();
    }
}
