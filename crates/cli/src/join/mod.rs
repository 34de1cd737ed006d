//! `wingbeat join`: joins one Phoenix channel, from a terminal or in a pipe.

mod flow;
mod line;
mod outcome;
mod presences;
mod session;
mod status;
mod transcript;

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use wingbeat::channels_client::{
    ClientSocketOptions, HistoryOptions, InvalidSocket, Payload, Socket, Transport, V1Json,
};

use self::flow::LONG_TIMEOUT;
use self::session::JoinSession;
use self::transcript::EventFormatter;
use crate::connection_args::ConnectionArgs;
use crate::console::{Console, MessageDelimiter};
use crate::exit::{Failure, STATUSES};
use crate::form::OutputFormat;
use crate::seconds::{seconds_or_infinity, timeout_seconds};

/// Interval of heartbeats. A server may close a socket after 60 s without one.
const HEARTBEAT: Duration = Duration::from_secs(30);
/// Maximum number of pushes that are buffered while the client rejoins the channel. No input is read during a rejoin,
/// so the buffer only holds pushes from before the client noticed that the channel was lost.
const MAX_BUFFERED_PUSHES: usize = 1_000;
/// Maximum size of the buffered pushes, in bytes. It has space for the longest line of input (64 MiB) and for more
/// pushes.
const MAX_BUFFERED_BYTES: usize = 80 << 20;

/// The part of `--help` below the options.
const HELP: &str = "\
Each input line pushes an event, written as EVENT [JSON]. Output lines are:
  EVENT JSON                an event from the server
  EVENT STATUS JSON TIME    the reply to a push; the first one is for phx_join
  + KEY, - KEY              presence: KEY joined or left
If the connection is lost, the command reconnects and rejoins the channel. If
the topic has history enabled, it then prints the missed messages, or reports
a gap on standard error. --last and --since add the following output lines:
  phx_history {\"at\":POSITION}      last line; resume with --since POSITION
  phx_history {\"state\":\"gap\",..}   some missed messages are no longer stored
In a pipe, the command exits with status 4 if any reply's STATUS is not ok.

Examples:
  wingbeat join ws://localhost:4000/socket chat:lobby --param name=ada
  echo 'say {\"text\":\"hello\"}' | wingbeat join URL chat:lobby
  wingbeat join --json --linger infinity URL chat:lobby </dev/null | jq .data
  wingbeat join --last 20 URL chat:lobby </dev/null";

/// Join a Phoenix channel, push events, and print incoming events
#[derive(Args, Debug)]
#[command(after_help = format!("{HELP}\n\n{STATUSES}"))]
pub(crate) struct Join {
    /// Socket URL, such as ws://localhost:4000/socket
    url: String,
    /// Topic to join, such as chat:lobby
    topic: String,
    /// Join payload
    #[arg(long, value_name = "JSON", default_value = "{}", value_parser = json)]
    params: Box<RawValue>,
    /// Socket parameter to send when connecting; can be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = param)]
    param: Vec<(String, String)>,
    /// Token to send as the Phoenix 1.8 auth_token, which stays out of the URL; older servers may expect --param
    /// token=..
    #[arg(long)]
    token: Option<String>,
    /// Phoenix protocol version (vsn)
    #[arg(long, default_value = "2")]
    vsn: VersionArg,
    /// Use HTTP long polling, for networks that block WebSockets
    #[arg(long)]
    long_poll: bool,
    /// Print the topic's last N messages first, if it has history enabled
    #[arg(long, value_name = "N")]
    last: Option<u32>,
    /// Print the messages after this position first; use a position printed by an earlier run
    #[arg(long, value_name = "POSITION")]
    since: Option<String>,
    /// Do not print the messages that were missed during a reconnect
    #[arg(long, conflicts_with_all = ["last", "since"])]
    no_history: bool,
    /// How long to wait for the reply to a push
    #[arg(long, value_name = "TIME", default_value = "10", value_parser = timeout_seconds)]
    timeout: Duration,
    /// Give up if rejoining the channel takes longer than this [default: --timeout in a pipe, while input is pending or
    /// the server rejects the attempts; otherwise infinity]
    #[arg(long, value_name = "TIME|infinity", value_parser = seconds_or_infinity)]
    rejoin_timeout: Option<Duration>,
    /// How long to wait for events after the input ends
    #[arg(long, value_name = "TIME|infinity", default_value = "0", value_parser = seconds_or_infinity)]
    linger: Duration,
    /// Print sent and received events as JSON lines with direction, time, kind, event and data fields; replies also
    /// include status and rtt_ms, and with --last or --since, events include their position
    #[arg(long)]
    json: bool,
    /// Report on standard error when the connection is opened, lost, or restored
    #[arg(short, long)]
    verbose: bool,
    #[command(flatten)]
    connection_args: ConnectionArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum VersionArg {
    #[value(name = "1", alias = "1.0.0")]
    One,
    #[value(name = "2", alias = "2.0.0")]
    Two,
}

impl Join {
    pub(crate) fn run(self) -> Result<ExitCode, Box<dyn std::error::Error>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(self.run_session())?;
        Ok(ExitCode::SUCCESS)
    }

    async fn run_session(self) -> Result<(), Failure> {
        let socket = Socket::connect(&self.url, self.options()?).map_err(|error| match error {
            InvalidSocket::Address(..) => Failure::usage(error.to_string()),
            error => Failure::input(error.to_string()),
        })?;
        let mut channel = socket.channel(&self.topic, Payload::Json(self.params.clone()));
        if let Some(history) = self.history()? {
            channel = channel.with_history(history);
        }
        let console = Console::open(MessageDelimiter::Lines)?;
        let form = OutputFormat::choose(self.json, &console);
        let mut session = JoinSession::new(console, EventFormatter { form }, &self);
        let ended = session.run(&socket, &channel).await;
        session.disconnect(&socket, ended).await
    }

    /// The request for the topic's history. `None` without `--last` and `--since`.
    fn history(&self) -> Result<Option<HistoryOptions>, Failure> {
        if self.last.is_none() && self.since.is_none() {
            return Ok(None);
        }
        if !self.params.get().starts_with('{') {
            return Err(Failure::usage("with --last or --since, --params must be a JSON object".to_owned()));
        }
        let mut options = HistoryOptions::default();
        if let Some(last) = self.last {
            options = options.with_last(last);
        }
        if let Some(since) = &self.since {
            options = options.with_since(since.clone());
        }
        Ok(Some(options))
    }

    fn options(&self) -> Result<ClientSocketOptions, Failure> {
        let params: Map<String, Value> =
            self.param.iter().map(|(name, value)| (name.clone(), Value::from(value.as_str()))).collect();
        let mut options = ClientSocketOptions::default()
            .with_connect(self.connection_args.options(&self.url)?)
            .with_params(params)
            // These timeouts are long because a busy server may answer late. `JoinSession` detects a server that does
            // not answer at all, and `--ping` detects a lost connection.
            .with_timeout(LONG_TIMEOUT)
            .with_heartbeat(HEARTBEAT, LONG_TIMEOUT)
            .with_max_buffered(MAX_BUFFERED_PUSHES, MAX_BUFFERED_BYTES)
            .with_transport(if self.long_poll { Transport::LongPoll } else { Transport::WebSocket });
        if self.no_history {
            options = options.without_history();
        }
        if let Some(token) = &self.token {
            options = options.with_auth_token(token);
        }
        Ok(match self.vsn {
            VersionArg::One => options.with_serializer("1.0.0", V1Json),
            VersionArg::Two => options,
        })
    }
}

fn json(text: &str) -> Result<Box<RawValue>, String> {
    serde_json::from_str(text).map_err(|error| format!("expected JSON: {error}"))
}

fn param(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected a name and a value, as in name=ada")?;
    Ok((name.to_owned(), value.to_owned()))
}
