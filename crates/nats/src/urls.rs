//! Parses the URLs of the servers. The credentials and parameters in one of them apply to all servers, since a node
//! also connects to servers that it has no URL for.

use async_nats::{ConnectOptions, ServerAddr};
use percent_encoding::percent_decode_str;
use wingbeat_engine::{Fault, parse_urls};

/// Where and how a node connects.
#[derive(Clone)]
pub(crate) struct Urls {
    /// The addresses of the servers. They contain no credentials, because the NATS client logs addresses.
    pub(crate) addresses: Vec<ServerAddr>,
    pub(crate) options: ConnectOptions,
    pub(crate) requires_tls: bool,
    /// The JetStream domain that has the log.
    pub(crate) domain: Option<String>,
}

impl Urls {
    /// Parses `urls`, and adds what they set to `options`.
    pub(crate) fn parse(urls: &str, mut options: ConnectOptions) -> Result<Self, Fault> {
        let parsed = parse_urls(urls, "nats://10.0.0.5:4222", |url| Ok(url.parse::<ServerAddr>()?))?;
        let mut addresses = Vec::new();
        let mut domain = None;
        let mut requires_tls = parsed.iter().any(ServerAddr::tls_required);
        for address in parsed {
            let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
            options = match (address.username().map(decode), address.password().map(decode)) {
                (Some(user), Some(password)) => options.user_and_password(user, password),
                (Some(token), None) => options.token(token),
                _ => options,
            };
            let mut url = address.into_inner();
            for (name, value) in url.query_pairs() {
                match (&*name, &*value) {
                    ("handshake_first", "" | "true") => {
                        options = options.tls_first();
                        requires_tls = true;
                    }
                    ("handshake_first", "false") => {}
                    ("domain", name) => domain = Some(parse_domain(name)?),
                    _ => tracing::warn!("ignoring a parameter of a NATS URL: expected handshake_first or domain=NAME"),
                }
            }
            let _ = url.set_username("").and_then(|()| url.set_password(None));
            url.set_query(None);
            addresses.push(ServerAddr::from_url(url)?);
        }
        if requires_tls {
            options = options.require_tls(true);
        }
        Ok(Self { addresses, options, requires_tls, domain })
    }
}

/// Checks the name of a domain, which becomes one token of a subject.
fn parse_domain(name: &str) -> Result<String, Fault> {
    if name.is_empty() || name.contains(|character: char| character.is_whitespace() || ".*>".contains(character)) {
        return Err(format!("expected a JetStream domain without spaces, `.`, `*` and `>`, got {name:?}").into());
    }
    Ok(name.to_owned())
}
