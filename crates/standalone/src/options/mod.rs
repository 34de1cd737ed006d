//! The command line of the server, and the endpoint that follows from it. clap takes each value as text, because its
//! own errors would not name the variable that the value may come from.
//!
//! `Options::check` parses the values into `CheckedOptions`, whose `mount` then adds them to an endpoint. Each step of
//! the check appends lines to `rules`, the summary of the settings that `wingbeat serve` prints.

pub(crate) mod base64_secrets;
mod keys;
mod limits;
mod state_file;
mod values;

use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use wingbeat::ApiOptions;
use wingbeat::channels::hooks::{enforce_topic_revocations, listen_address};
use wingbeat::jwt::Verifier;
use wingbeat::phoenix::hooks::TopicPattern;
use wingbeat::prelude::*;
use wingbeat::transport::listen::Listener;
use wingbeat_base::setting::secret::Secret;
use wingbeat_base::setting::{self, format_duration};

use crate::claims::{ClaimNames, MAX_SUB_BYTES};
use crate::client::Client;
use crate::gate::AccessRules;
use crate::member::CLIENT_EVENT;
use crate::outgoing::{ProxyArgs, WebhookTlsArgs};
use crate::presence::MAX_META_BYTES;
use crate::rules::TopicRule;
use crate::webhook::{self, Webhook};
use keys::{KEY_VARIABLES, VerifierOptions, VerifierParts};
use limits::ConnectionOptions;
use values::KeptTopics;

/// How long a user stays in a list of presences after the connection has ended, so that other members do not see the
/// user leave during a page reload.
const LINGER: Duration = Duration::from_secs(5);

/// The options of the standalone server, for `#[command(flatten)]`.
#[derive(Args, Default, PartialEq)]
#[command(next_help_heading = "Standalone server")]
pub struct Options {
    /// With --supabase, always serve /socket too, so that the server refuses to start if the key for /socket is missing
    #[arg(long, env = "WINGBEAT_STANDALONE")]
    standalone: bool,
    #[command(flatten)]
    keys: VerifierOptions,
    /// Grant permissions to every valid token, such as 'inbox:{sub}', 'org:{org_id}:*' or 'doc:*=presence,send'; the
    /// permissions are join (the default), watch (see who is present), presence (also be listed) and send
    #[arg(long, value_name = "PATTERN[=PERMISSIONS]", env = "WINGBEAT_ALLOW")]
    allow: Vec<String>,
    /// Allow anyone to join these topics and receive their messages, even without a token
    #[arg(long, value_name = "PATTERN", env = "WINGBEAT_PUBLIC")]
    public: Vec<String>,
    /// Store broadcasts on these topics for clients that reconnect, such as 'doc:*=500/10m'; the default limits are
    /// 100/5m/64MiB
    #[arg(long, value_name = "PATTERN[=MESSAGES/AGE[/BYTES]]", env = "WINGBEAT_HISTORY")]
    history: Vec<String>,
    /// Allow only web pages from this origin to connect, such as `https://example.com` [default: all]
    #[arg(long, value_name = "URL", env = "WINGBEAT_ORIGIN")]
    origin: Vec<String>,
    /// Serve /api only on this address, without TLS
    #[arg(long, value_name = "ADDR", env = "WINGBEAT_API_LISTEN")]
    api_listen: Option<String>,
    /// Keep each revocation for at least this long; use the lifetime of your tokens; off disables /api/revoke, and
    /// allows tokens without iat [default: 1d]
    #[arg(long, value_name = "TIME", env = "WINGBEAT_REVOKE_FOR")]
    revoke_for: Option<String>,
    /// Without a broker, keep histories, revocations and online users in this file across restarts; off keeps none
    /// [default: a file named after the address, in the system's state directory]
    #[arg(long, value_name = "FILE", env = "WINGBEAT_STATE")]
    state: Option<PathBuf>,
    /// Send a POST request to this URL when a user comes online or goes offline
    #[arg(long, value_name = "URL", env = "WINGBEAT_WEBHOOK", hide_env_values = true)]
    webhook: Option<Secret>,
    /// Secret for signing webhook requests (whsec_ followed by base64); pass OLD,NEW to sign with two secrets
    #[arg(long, value_name = "SECRET", env = "WINGBEAT_WEBHOOK_SECRET", hide_env_values = true)]
    webhook_secret: Option<Secret>,
    #[command(flatten)]
    webhook_tls: WebhookTlsArgs,
    #[command(flatten)]
    proxy: ProxyArgs,
    /// How long a user must be disconnected before the webhook reports them as offline [default: 10s]
    #[arg(long, value_name = "TIME", env = "WINGBEAT_OFFLINE_AFTER")]
    offline_after: Option<String>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// Valid options, of which nothing has started yet.
pub struct CheckedOptions {
    /// The settings, as lines for people. They show no secret.
    pub rules: Vec<String>,
    keys: Option<VerifierParts>,
    /// The rules still lack their verifier.
    gate: AccessRules,
    socket: MountOptions,
    api: ApiOptions,
    histories: Vec<KeptTopics>,
    webhook: Option<(Webhook, Duration)>,
    state: Option<PathBuf>,
}

/// The first half of [`Options::mount`], which contacts nobody.
///
/// # Errors
/// An option is missing or invalid.
pub fn check(options: &Options, api_keys: &[&str]) -> Result<CheckedOptions, Box<dyn Error>> {
    options.check(api_keys)
}

impl CheckedOptions {
    /// As [`Options::mount`].
    ///
    /// # Errors
    /// The thread that fetches the keys of a provider cannot start.
    pub fn mount(self, endpoint: Endpoint) -> Result<Endpoint, Box<dyn Error>> {
        let verifier = self.keys.map(VerifierParts::start).transpose()?;
        enforce_topic_revocations(&endpoint.handle());
        let state_file = state_file::choose(self.state, listen_address(&endpoint));
        let presence = PresenceOptions::new().with_linger(LINGER).with_max_bytes(MAX_META_BYTES, MAX_SUB_BYTES);
        let mut endpoint = endpoint
            .with_state(AccessRules { verifier: verifier.clone(), ..self.gate })
            .with_ready_check(move || verifier.as_ref().is_none_or(Verifier::has_keys))
            .socket_with::<Client>("/socket", self.socket)
            .with_presence("*", presence)
            .with_api(self.api);
        for KeptTopics { rule, history, .. } in self.histories {
            endpoint = endpoint.with_history(rule.pattern(), history.without_events(&[CLIENT_EVENT]));
        }
        if let Some((webhook, offline_after)) = self.webhook {
            endpoint = endpoint.with_online(offline_after, webhook);
        }
        endpoint = match state_file {
            Some(path) => endpoint.with_state_file(path),
            None => endpoint.with_revocations_in_memory(),
        };
        Ok(endpoint.with_state(()))
    }
}

impl Options {
    /// Returns `true` if any of these options is set, in which case `wingbeat serve --supabase` also serves the
    /// standalone server's socket.
    #[must_use]
    pub fn are_given(&self) -> bool {
        *self != Self::default()
    }

    /// Returns `true` if `--api-listen` is set, in which case the server's last listener serves the HTTP API.
    #[must_use]
    pub fn has_api_listener(&self) -> bool {
        self.api_listen.is_some()
    }

    /// Applies these options to the endpoint's configuration.
    ///
    /// If `--api-listen` is set, this method adds its listener after the listeners that `config` already has.
    ///
    /// # Errors
    /// Returns an error if an option is invalid. The error names the option and shows the expected format.
    pub fn configure(&self, config: Config) -> Result<Config, Box<dyn Error>> {
        let mut config = config.without_secret_warning();
        let Some(address) = &self.api_listen else { return Ok(config) };
        let address = values::address(address).map_err(named("api-listen"))?;
        // The two addresses must differ. With a shared port, both listeners would start without an error, and each
        // would get some of the connections that are meant for the other.
        let listeners = config.transport.listeners();
        let has_port = listeners.is_empty() || listeners.iter().any(|listener| listener.unix_path().is_none());
        if has_port && address == config.transport.listen && address.port() != 0 {
            return Err(
                named("api-listen")(format!("expected another port than that for clients, found {address}")).into()
            );
        }
        // The default address becomes an explicit listener, because adding a first listener would otherwise replace it.
        if config.transport.listeners().is_empty() {
            config.transport = config.transport.clone().with_listener(config.transport.listen.into());
        }
        Ok(config.with_listener(Listener::tcp(address).with_exclusive_path("/api")))
    }

    /// Mounts the standalone server's socket at `/socket`.
    ///
    /// This method also enables the HTTP API if `api_keys` contains a key that isn't empty. Mount your other sockets
    /// first, because this method sets the presence options for all remaining topics.
    ///
    /// # Errors
    /// Returns an error if an option is missing or invalid. The error names the option and shows the expected format.
    pub fn mount(&self, endpoint: Endpoint, api_keys: &[&str]) -> Result<Endpoint, Box<dyn Error>> {
        self.check(api_keys)?.mount(endpoint)
    }

    fn check(&self, api_keys: &[&str]) -> Result<CheckedOptions, Box<dyn Error>> {
        let has_api_key = api_keys.iter().any(|key| !key.trim().is_empty());
        if self.api_listen.is_some() && !has_api_key {
            return Err(named("api-listen")("expected a key in WINGBEAT_API_KEY beside it, found none".into()).into());
        }
        let mut rules = Vec::new();
        let gate = self.gate(has_api_key, &mut rules)?;
        let keys = if self.has_users() { Some(self.keys.check(&self.proxy, &mut rules)?) } else { None };

        let mut api = ApiOptions::new().with_online_list().with_topic_info().with_user_info().with_answers();
        for key in api_keys {
            api = api.with_key(key);
        }
        if let Some(revoke_for) = gate.revoke_for {
            api = api.with_revocations(revoke_for);
        }

        let socket = self.connection.apply(Client::mount_options(self.origins(&mut rules)?), &mut rules)?;
        let webhook = self.webhook(&mut rules)?;
        let histories = self.histories().map_err(named("history"))?;
        rules.extend(histories.iter().map(|kept| format!("history: {} keeps {}", kept.rule.pattern(), kept.limits)));
        rules.extend(self.state.iter().map(|path| format!("state file: {}", path.display())));
        self.warn_of_empty_variables();
        Ok(CheckedOptions { rules, keys, gate, socket, api, histories, webhook, state: self.state.clone() })
    }

    /// Whether clients can log in with tokens. They cannot if the server has only public topics.
    fn has_users(&self) -> bool {
        self.public.is_empty()
            || !self.allow.is_empty()
            || self.webhook.is_some()
            || self.keys != VerifierOptions::default()
    }

    fn gate(&self, has_api_key: bool, rules: &mut Vec<String>) -> Result<AccessRules, String> {
        let revoke_for = self.revoke_for()?;
        let allowed = each(&self.allow, values::allowed).map_err(named("allow"))?;
        let public = each(&self.public, values::shared).map_err(named("public"))?;
        warn_of_stray_star("allow", &allowed);
        warn_of_stray_star("public", &public);
        let names = ClaimNames::new(self.keys.user_claim()?, &allowed);
        let max_push_bytes = self.connection.max_push_bytes()?;
        rules.push(format!("open to everybody: {}", listed(&self.public, "no topic")?));
        rules.push(format!("open to each token: {}", listed(&self.allow, "no topic")?));
        rules.push(format!("revocations: {}", revoke_for.map_or_else(|| "off".into(), format_duration)));
        Ok(AccessRules { verifier: None, names, revoke_for, has_api_key, public, allowed, max_push_bytes })
    }

    /// Parses `--revoke-for`. Returns `None` if it is `off`, or if the server accepts no tokens.
    fn revoke_for(&self) -> Result<Option<Duration>, String> {
        let text = self.revoke_for.as_deref().unwrap_or("1d");
        if text.trim() == "off" {
            return Ok(None);
        }
        let duration = values::duration(text).map_err(named("revoke-for"))?;
        Ok(self.has_users().then_some(duration))
    }

    fn histories(&self) -> Result<Vec<KeptTopics>, String> {
        let histories = each(&self.history, values::history)?;
        let patterns = Vec::from_iter(histories.iter().map(|kept| kept.rule.pattern()));
        for (index, pattern) in patterns.iter().enumerate() {
            let hides = |earlier: &&&str| TopicPattern::parse(earlier).is_ok_and(|earlier| earlier.matches(pattern));
            if let Some(earlier) = patterns[..index].iter().find(hides) {
                return Err(format!("expected the narrower pattern first, found {pattern:?} after {earlier:?}"));
            }
        }
        Ok(histories)
    }

    /// Warns of environment variables that are empty, and therefore count as not set. If a deployment template has lost
    /// one of these values, the server is more open than intended, or refuses all users.
    fn warn_of_empty_variables(&self) {
        if !self.has_users()
            && let Some(name) = KEY_VARIABLES.iter().find(|name| is_empty(name))
        {
            tracing::warn!(
                "{name} is empty, so the server refuses every token, and revocations are off; set a key, or remove \
                 the variable if all topics are public"
            );
        }
        for (name, is_unset, effect) in [
            ("WINGBEAT_ISSUER", self.keys.issuer.is_empty(), "tokens may have any issuer"),
            ("WINGBEAT_USER_CLAIM", self.keys.user_claim.is_none(), "the id of a user is in the claim sub"),
            ("WINGBEAT_ORIGIN", self.origin.is_empty(), "all pages may connect"),
            ("WINGBEAT_API_LISTEN", self.api_listen.is_none(), "the HTTP API is on the port for clients"),
        ] {
            if is_unset && is_empty(name) {
                tracing::warn!("{name} is empty, so {effect}");
            }
        }
    }

    /// Parses `--origin`. By default, pages of all origins may connect. That is safe because no cookie logs a client
    /// in.
    fn origins(&self, rules: &mut Vec<String>) -> Result<CheckOrigin, String> {
        let parse = |text: &str| match text.parse() {
            Ok(origin) if !text.contains(',') => Ok(origin),
            _ => Err(format!("expected origins such as https://example.com with spaces between them, found {text:?}")),
        };
        let origins = each(&self.origin, parse).map_err(named("origin"))?;
        rules.push(format!("origins: {}", listed(&self.origin, "all")?));
        Ok(if origins.is_empty() { CheckOrigin::Any } else { CheckOrigin::List(origins) })
    }

    fn webhook(&self, rules: &mut Vec<String>) -> Result<Option<(Webhook, Duration)>, String> {
        let offline_after =
            values::duration(self.offline_after.as_deref().unwrap_or("10s")).map_err(named("offline-after"))?;
        let policy = self.webhook_tls.policy(self.webhook.as_deref())?.unwrap_or_default();
        let Some(url) = &self.webhook else { return Ok(None) };
        let secrets = self.webhook_secret.as_deref().map_or(Ok(vec![""]), values::secrets);
        let keys = secrets.and_then(|secrets| secrets.into_iter().map(webhook::WebhookKey::parse).collect());
        let webhook = Webhook::new(url, keys.map_err(named("webhook-secret"))?).map_err(named("webhook"))?;
        rules.push(format!(
            "webhook: {}, {policy}{}, offline after {}",
            values::host(url),
            self.proxy.describe(url)?,
            format_duration(offline_after)
        ));
        Ok(Some((webhook.with_dial(self.proxy.dial(self.webhook_tls.options()?)), offline_after)))
    }
}

/// Shows nothing that could be a secret.
impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").field("allow", &self.allow).field("public", &self.public).finish_non_exhaustive()
    }
}

/// Warns if a pattern `*` makes another one needless. The likely cause is a stray space: `org:{org_id}: *` is two
/// patterns, and opens all topics.
fn warn_of_stray_star(flag: &str, rules: &[TopicRule]) {
    if let Some(needless) = rules.iter().rfind(|other| rules.iter().any(|rule| rule.makes_needless(other))) {
        let pattern = needless.pattern();
        let why = format!("* opens all topics with a colon, so {pattern:?} is needless; check for a space before *");
        tracing::warn!("{}", named(flag)(why));
    }
}

/// Parses the values of an option that takes a list, and may be repeated.
fn each<T>(given: &[String], parse: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    let lists = given.iter().map(|text| setting::list(text)).collect::<Result<Vec<_>, _>>()?;
    lists.into_iter().flatten().map(parse).collect()
}

/// The values of such an option with spaces between them, or `none`.
fn listed(given: &[String], none: &str) -> Result<String, String> {
    Ok(if given.is_empty() { none.into() } else { each(given, |value| Ok(value.to_owned()))?.join(" ") })
}

fn is_empty(variable: &str) -> bool {
    std::env::var_os(variable).is_some_and(|value| value.is_empty())
}

/// Returns a function that puts the names of a flag and of its environment variable before an error.
pub(crate) fn named(flag: &str) -> impl Fn(String) -> String {
    move |why| format!("--{flag} or WINGBEAT_{}: {why}", flag.to_uppercase().replace('-', "_"))
}
