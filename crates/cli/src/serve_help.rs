//! The layout of `wingbeat serve --help`: an example, the options in groups, and the variables that have no option.
//!
//! The groups are listed here, because one group takes its options from several structs, and from two crates.

use clap::{Arg, ArgAction, Command};

const TEMPLATE: &str = "{about-with-newline}
{before-help}{usage-heading} {usage}

{all-args}{after-help}";

const EXAMPLE: &str = "Example: give each user a private topic that keeps missed messages.
  export WINGBEAT_JWT_SECRET=$(openssl rand -hex 32)
  export WINGBEAT_API_KEY=$(openssl rand -hex 32)
  wingbeat serve --allow 'inbox:{sub}' --history 'inbox:*'

Your backend signs a token (JWT) with the claims sub and exp, and its client
connects to ws://127.0.0.1:4000/socket with it. To broadcast, your backend
posts to /api/broadcast with the API key.

This is the standalone server. It replaces the demo chat if you give
--jwt-secret, --allow, --public, --history, --origin, --standalone, or an
option of a group 'Standalone server'.";

const ENVIRONMENT: &str = "Environment:
  PORT              port to listen on, unless --listen or its variable has one
  WINGBEAT_SECRET   signs the chat's logins and long-poll sessions, at least 20
                    bytes [default: random]; the standalone server does not
                    need it, and checks your tokens with --jwt-secret
  WINGBEAT_THREADS  number of worker threads [default: one per core]
  WINGBEAT_MEMORY   memory that the process may use, such as 512MiB
  WINGBEAT_SHARED_LOG_SIZE
                    space for histories in the broker, such as 25MiB
  WINGBEAT_SEND_BUFFER_SIZE
                    the kernel's send buffer for a connection, such as 128KiB
  WINGBEAT_LOG_FORMAT
                    text or json
  WINGBEAT_MAX_CONNECTIONS
                    maximum number of open connections
  WINGBEAT_CONNECT_RATE, WINGBEAT_JOIN_RATE, WINGBEAT_MESSAGE_RATE,
  WINGBEAT_REFUSAL_RATE, WINGBEAT_API_RATE
                    rate limits: off, or a rate such as 20/s:100, which is 20
                    a second and bursts of up to 100
  WINGBEAT_RATE_LIMITS
                    turns these rate limits on or off, but not those of the
                    chat's topics; with dry_run the server logs what exceeds a
                    limit, but does not refuse it

A secret or the URL of a broker can come from a file: add _FILE to the name of
its variable. A TIME is in seconds, or has a unit: 500ms, 10s, 5m, 2h, 1d.";

struct Group {
    heading: &'static str,
    /// The ids of the options, which are the names of their fields.
    options: &'static [&'static str],
}

const GROUPS: &[Group] = &[
    Group {
        heading: "Options for a first server",
        options: &["jwt_secret", "api_key", "allow", "public", "history", "origin", "listen", "check"],
    },
    Group {
        heading: "Standalone server: other keys and claims of tokens",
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
        heading: "Standalone server: HTTP API and webhook",
        options: &[
            "api_listen",
            "revoke_for",
            "webhook",
            "webhook_secret",
            "webhook_ca",
            "webhook_insecure",
            "offline_after",
            "env_proxy",
        ],
    },
    Group {
        heading: "Standalone server: connections",
        options: &["max_channels", "max_push_size", "idle_timeout", "compress"],
    },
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
        heading: "Several nodes",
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
        options: &["supabase", "supabase_jwt_secret", "supabase_jwks", "supabase_anon_key", "supabase_secret_key"],
    },
    Group { heading: "Other options", options: &["standalone", "no_chat", "help"] },
];

/// Gives the command `serve` its help.
pub(crate) fn arrange(serve: Command) -> Command {
    // clap's own `--help` has no heading, so it would stand above all groups.
    let help = Arg::new("help").short('h').long("help").action(ArgAction::Help).help("Print help");
    let mut serve = serve.disable_help_flag(true).arg(help);
    // clap prints the headings in the order of the command's options, and `mut_arg` moves an option to the end.
    for group in GROUPS {
        for (position, id) in group.options.iter().enumerate() {
            serve = serve.mut_arg(id, |option| option.help_heading(group.heading).display_order(position));
        }
    }
    serve.help_template(TEMPLATE).before_help(EXAMPLE).after_help(ENVIRONMENT).next_line_help(true)
}
