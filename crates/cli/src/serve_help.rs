//! The layout of `wingbeat serve --help`: an example, the options in groups, and the variables that have no option.
//!
//! `wingbeat demo` has some of the options, in the same groups. The groups are listed here, because one group takes its
//! options from several structs, and from two crates.

use clap::{Arg, ArgAction, Command};

const TEMPLATE: &str = "{about-with-newline}
{before-help}{usage-heading} {usage}

{all-args}{after-help}";

const EXAMPLE: &str = "Example: give each user a private topic that stores missed messages.
  export WINGBEAT_JWT_SECRET=$(openssl rand -hex 32)
  export WINGBEAT_API_KEY=$(openssl rand -hex 32)
  wingbeat serve --allow 'inbox:{sub}' --history 'inbox:*'

Your backend signs a token (JWT) with sub, iat and exp claims, and the client
uses it to connect to ws://127.0.0.1:4000/socket. To broadcast, your backend
sends a POST request to /api/broadcast with the API key.";

const ENVIRONMENT: &str = "Environment:
  PORT              Port to listen on, unless --listen or its environment
                    variable specifies one
  WINGBEAT_SECRET   Secret for signing long-polling sessions, at least 20 bytes
                    [default: random]; tokens are verified with --jwt-secret
  WINGBEAT_THREADS  Number of worker threads [default: one per core]
  WINGBEAT_MEMORY   Memory available to the process, such as 512MiB
  WINGBEAT_SHARED_LOG_SIZE
                    Space for history in the broker, such as 25MiB
  WINGBEAT_SEND_BUFFER_SIZE
                    Kernel send buffer size per connection, such as 128KiB
  WINGBEAT_LOG_FORMAT
                    Log format: text or json
  WINGBEAT_MAX_CONNECTIONS
                    Maximum number of open connections
  WINGBEAT_CONNECT_RATE, WINGBEAT_JOIN_RATE, WINGBEAT_MESSAGE_RATE,
  WINGBEAT_REFUSAL_RATE, WINGBEAT_API_RATE
                    Rate limits: off, or a rate such as 20/s:100 (20 per
                    second, with bursts of up to 100)
  WINGBEAT_RATE_LIMITS
                    Turn these rate limits on or off, or use dry_run to log
                    violations without rejecting anything

To read a secret or broker URL from a file, append _FILE to its variable name.
TIME values are in seconds unless they have a unit: 500ms, 10s, 5m, 2h, 1d.";

struct Group {
    heading: &'static str,
    /// The ids of the options, which are the names of their fields.
    options: &'static [&'static str],
}

const GROUPS: &[Group] = &[
    Group {
        heading: "Common options",
        options: &["jwt_secret", "api_key", "allow", "public", "history", "origin", "listen", "check"],
    },
    Group {
        heading: "Other token keys and claims",
        options: &[
            "jwt_secret_base64",
            "jwt_key",
            "jwks",
            "jwks_ca",
            "jwks_insecure",
            "jwks_allow_http",
            "issuer",
            "audience",
            "audience_claim",
            "user_claim",
        ],
    },
    Group {
        heading: "HTTP API and webhook",
        options: &[
            "api_listen",
            "revoke_for",
            "state",
            "webhook",
            "webhook_secret",
            "webhook_ca",
            "webhook_insecure",
            "offline_after",
            "env_proxy",
        ],
    },
    Group { heading: "Connections", options: &["max_channels", "max_push_size", "idle_timeout", "compress"] },
    Group {
        heading: "Network, TLS and proxies",
        options: &[
            "shared_port",
            "unix",
            "tls_cert",
            "tls_key",
            "dev_cert",
            "no_http2_websockets",
            "proxy_protocol",
            "trusted_proxy",
            "max_connections_per_address",
        ],
    },
    Group {
        heading: "Clustering",
        options: &[
            "nats",
            "redis",
            "postgres",
            "cluster",
            "routing",
            "drain_time",
            "broker_ca",
            "broker_insecure",
            "broker_cert",
            "broker_key",
            "nats_credentials",
            "nats_replicas",
        ],
    },
    Group { heading: "Monitoring", options: &["metrics", "inspect"] },
    Group {
        heading: "Supabase clients",
        options: &[
            "supabase",
            "supabase_jwt_secret",
            "supabase_jwks",
            "supabase_anon_key",
            "supabase_secret_key",
            "standalone",
        ],
    },
    Group { heading: "Other options", options: &["help"] },
];

/// Gives the command `serve` its help.
pub(crate) fn arrange(serve: Command) -> Command {
    group_options(serve).help_template(TEMPLATE).before_help(EXAMPLE).after_help(ENVIRONMENT)
}

/// Puts the options of `serve` or `demo` under their headings.
pub(crate) fn group_options(command: Command) -> Command {
    // clap's own `--help` has no heading, so it would stand above all groups.
    let help = Arg::new("help").short('h').long("help").action(ArgAction::Help).help("Print help");
    let mut command = command.disable_help_flag(true).arg(help);
    // clap prints the headings in the order of the command's options, and `mut_arg` moves an option to the end.
    for group in GROUPS {
        for (position, id) in group.options.iter().enumerate() {
            if command.get_arguments().any(|option| option.get_id() == id) {
                command = command.mut_arg(id, |option| option.help_heading(group.heading).display_order(position));
            }
        }
    }
    command.next_line_help(true)
}
