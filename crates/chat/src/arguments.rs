//! The command line. It has one option, so it needs no parser from another crate, and the first build is shorter.

use std::env;
use std::net::SocketAddr;

/// The shell command that runs the program `wingbeat`, which has all the options and commands that this program lacks.
const WINGBEAT: &str = "cargo run --release -p wingbeat-cli";

/// The settings that only a node with a broker has.
const BROKER_VARIABLES: [&str; 13] = [
    "WINGBEAT_NATS",
    "WINGBEAT_REDIS",
    "WINGBEAT_POSTGRES",
    "WINGBEAT_NATS_FILE",
    "WINGBEAT_REDIS_FILE",
    "WINGBEAT_POSTGRES_FILE",
    "WINGBEAT_ROUTING",
    "WINGBEAT_BROKER_INSECURE",
    "WINGBEAT_BROKER_CA",
    "WINGBEAT_BROKER_CERT",
    "WINGBEAT_BROKER_KEY",
    "WINGBEAT_NATS_CREDENTIALS",
    "WINGBEAT_NATS_REPLICAS",
];

pub(crate) const HELP: &str = "\
Run the demo chat until Ctrl-C or SIGTERM

Usage: wingbeat-chat [OPTIONS]

Options:
      --listen <ADDR>  Address and port to listen on [default: 127.0.0.1:4000]
  -h, --help           Print help

Environment:
  PORT              Port to listen on at 127.0.0.1
  WINGBEAT_LISTEN   Same as --listen
  WINGBEAT_SECRET   Token signing secret, at least 20 bytes [default: random]
  WINGBEAT_THREADS  Number of worker threads [default: one per core]
  WINGBEAT_API_KEY  Enable the HTTP API at /api for programs with this key
  Connection and rate limits are the same as for `wingbeat serve`.

For TLS, metrics, the inspector, and brokers, use `wingbeat demo`:
  cargo run --release -p wingbeat-cli -- demo --help";

/// What the command line asks for.
pub(crate) enum Arguments {
    Serve { listen: Option<SocketAddr> },
    Help,
}

impl Arguments {
    /// Parses the command line. If an argument or an environment variable needs the full program `wingbeat`, the error
    /// says how to run that program.
    pub(crate) fn read() -> Result<Self, String> {
        let mut words = env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
        let mut listen = None;
        while let Some(word) = words.next() {
            let address = match word.split_once('=') {
                Some(("--listen", address)) => address.to_owned(),
                None if word == "--listen" => words.next().unwrap_or_default(),
                None if word == "-h" || word == "--help" => return Ok(Self::Help),
                _ => return Err(refusal(&word)),
            };
            if listen.is_some() {
                return Err("expected --listen once, found it twice".to_owned());
            }
            let expected = "expected an address and a port such as 127.0.0.1:4000";
            listen = Some(address.parse().map_err(|_| format!("--listen is {address:?}, {expected}"))?);
        }
        // Refuse to start if a broker is configured. Without the broker, this node's clients would be cut off from the
        // clients of the other nodes.
        match BROKER_VARIABLES.into_iter().find(|name| env::var_os(name).is_some_and(|value| !value.is_empty())) {
            Some(name) => {
                Err(format!("{name} is set, but this program has no brokers. Run `{WINGBEAT} -- demo` instead."))
            }
            None => Ok(Self::Serve { listen }),
        }
    }
}

/// A word of at least this length may be a secret.
const MIN_SECRET_BYTES: usize = 16;

/// The error for an unknown argument. It repeats only the name of an option or command, because a value may be a secret.
fn refusal(word: &str) -> String {
    let name = word.split('=').next().unwrap_or_default();
    let is_name = name.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-');
    let found =
        if is_name && (name.starts_with('-') || name.len() < MIN_SECRET_BYTES) { name } else { "another argument" };
    format!(
        "expected only --listen ADDR, found {found}. Run `{WINGBEAT} -- demo OPTIONS` for the chat with more options, \
         or `{WINGBEAT} -- ARGUMENTS` for other commands."
    )
}
