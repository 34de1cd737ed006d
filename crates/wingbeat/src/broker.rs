//! Chooses an adapter by the scheme of a URL.

use crate::pubsub::AdapterError;
use crate::{Endpoint, Error};

/// Configures `endpoint` to use the broker at `url`. Without a URL, the endpoint runs as a single node.
///
/// | URL scheme | required feature |
/// |---|---|
/// | `nats`, `tls` | `nats` |
/// | `redis`, `rediss` | `redis` |
/// | `postgres`, `postgresql` | `postgres` |
///
/// The adapter uses its default options. To change an option, such as the cluster name, use [`Endpoint::with_adapter`].
///
/// # Errors
/// Returns an error if the URL has an unknown scheme, or if the feature for its scheme isn't enabled.
pub fn with_broker<A: Send + Sync + 'static>(endpoint: Endpoint<A>, url: Option<&str>) -> Result<Endpoint<A>, Error> {
    let Some(url) = url else { return Ok(endpoint) };
    // The error quotes the scheme, so no other text may pass as one: it could contain a password.
    let is_scheme = |text: &&str| text.chars().all(|char| char.is_ascii_alphanumeric() || char == '+');
    let found = match url.split_once("://").map(|(scheme, _)| scheme).filter(is_scheme) {
        #[cfg(feature = "nats")]
        Some("nats" | "tls") => return Ok(endpoint.with_adapter(crate::nats::Nats::connect(url))),
        #[cfg(feature = "redis")]
        Some("redis" | "rediss") => return Ok(endpoint.with_adapter(crate::redis::Redis::connect(url))),
        #[cfg(feature = "postgres")]
        Some("postgres" | "postgresql") => return Ok(endpoint.with_adapter(crate::postgres::Postgres::connect(url))),
        Some(scheme) => format!("the scheme {scheme:?}"),
        None => "no scheme".to_owned(),
    };
    let expected = "a broker URL such as nats://HOST, redis://HOST or postgres://USER@HOST/DATABASE, and a build with \
                    that broker's feature: nats, redis or postgres";
    Err(AdapterError::Engine(format!("expected {expected}; found {found}").into()).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    #[test]
    fn a_url_needs_the_scheme_of_an_enabled_broker_and_no_error_shows_its_password() {
        for (url, is_accepted, found) in [
            ("tls://ada:secret@127.0.0.1", cfg!(feature = "nats"), "the scheme \"tls\""),
            ("rediss://ada:secret@127.0.0.1", cfg!(feature = "redis"), "the scheme \"rediss\""),
            ("postgresql://ada:secret@127.0.0.1", cfg!(feature = "postgres"), "the scheme \"postgresql\""),
            ("amqp://ada:secret@127.0.0.1", false, "the scheme \"amqp\""),
            ("ada:secret@127.0.0.1,nats://127.0.0.1", false, "no scheme"),
        ] {
            let error = with_broker(Endpoint::new(Config::new()), Some(url)).err().map(|error| error.to_string());
            assert_eq!(error.is_none(), is_accepted, "{url}");
            assert!(error.is_none_or(|error| error.ends_with(found) && !error.contains("secret")), "{url}");
        }
    }
}
