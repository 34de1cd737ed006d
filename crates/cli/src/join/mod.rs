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
use wingbeat::channels_client::{ClientSocketOptions, HistoryOptions, InvalidSocket, Payload, Socket, Transport};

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
Each line of the input pushes an event: EVENT [JSON]. The output has the lines
  EVENT JSON                an event from the server
  EVENT STATUS JSON TIME    the reply to a push; the first one is for phx_join
  + KEY, - KEY              presence: KEY has joined or left
If the connection is lost, the command reconnects and joins the channel again.
With --last or --since, it then prints the missed messages, if the server keeps
a history of the topic. The output also has the lines
  phx_history {\"at\":POSITION}      last line; --since POSITION continues here
  phx_history {\"state\":\"gap\",..}   some missed messages are no longer kept
In a pipe, a reply whose STATUS is not ok makes the exit status 4.

Examples:
  wingbeat join ws://localhost:4000/socket chat:lobby --param name=ada
  echo 'say {\"text\":\"hello\"}' | wingbeat join URL chat:lobby
  wingbeat join --json --linger infinity URL chat:lobby </dev/null | jq .data
  wingbeat join --last 20 URL chat:lobby </dev/null";

/// Joins a Phoenix channel, pushes events to it and prints what it receives.
#[derive(Args, Debug)]
#[command(after_help = format!("{HELP}\n\n{STATUSES}"))]
pub(crate) struct Join {
    /// URL of the socket, such as ws://localhost:4000/socket
    url: String,
    /// Topic of the channel, such as chat:lobby
    topic: String,
    /// Payload of the join
    #[arg(long, value_name = "JSON", default_value = "{}", value_parser = json)]
    params: Box<RawValue>,
    /// Parameter that the socket sends when it connects; may be given more than once
    #[arg(long, value_name = "NAME=VALUE", value_parser = param)]
    param: Vec<(String, String)>,
    /// Sends the auth_token of Phoenix 1.8, which is not part of the URL; older servers may expect --param token=..
    #[arg(long)]
    token: Option<String>,
    /// Version of the Phoenix protocol (vsn)
    #[arg(long, default_value = "2")]
    vsn: VersionArg,
    /// Uses long polling over HTTP, for networks that block WebSockets
    #[arg(long)]
    long_poll: bool,
    /// Prints the last N messages of the topic first, if the server keeps a history of it
    #[arg(long, value_name = "N")]
    last: Option<u32>,
    /// Prints the messages after this position first; an earlier call has printed the position
    #[arg(long, value_name = "POSITION")]
    since: Option<String>,
    /// How long to wait for the reply to a push
    #[arg(long, value_name = "TIME", default_value = "10", value_parser = timeout_seconds)]
    timeout: Duration,
    /// Gives up if a lost channel cannot be joined again within this time [default: in a pipe, --timeout while input
    /// waits or the server refuses; otherwise infinity]
    #[arg(long, value_name = "TIME|infinity", value_parser = seconds_or_infinity)]
    rejoin_timeout: Option<Duration>,
    /// Waits this long for events after the end of the input
    #[arg(long, value_name = "TIME|infinity", default_value = "0", value_parser = seconds_or_infinity)]
    linger: Duration,
    /// Prints each event, sent or received, as a line of JSON with direction, time, kind, event and data; replies also
    /// have status and rtt_ms, and events of a topic with history their position
    #[arg(long)]
    json: bool,
    /// Prints on standard error when the connection opens, is lost or is restored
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
        options.last = self.last;
        options.since = self.since.clone();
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
        if let Some(token) = &self.token {
            options = options.with_auth_token(token);
        }
        Ok(match self.vsn {
            VersionArg::One => options.with_version_1(),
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
