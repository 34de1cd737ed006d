//! The address of a provider's keys, and one request for them.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use wingbeat_client::connection::{Connection, ConnectionOptions, RequestError, Retry};
use wingbeat_client::hooks::{redirect_target, unused_proxy_remark};
use wingbeat_client::http::header::{ACCEPT, USER_AGENT};
use wingbeat_client::http::{Request, Response, StatusCode};
use wingbeat_client::{Bytes, DialOptions};
use wingbeat_websocket::handshake::WebSocketUri;

use crate::error::SetupError;

/// How long a fetch may take, from the end of the DNS lookup to the end of the body.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The largest key set. A key with its certificate has about 2 KiB.
const MAX_BODY_BYTES: usize = 512 << 10;

/// The URL at which an identity provider publishes its keys as a JSON Web Key Set (JWKS).
///
/// Use the `jwks_uri` from the provider's `/.well-known/openid-configuration`. Firebase's format, an object with a
/// certificate for each `kid`, also works.
///
/// # When keys are fetched
/// A [`Verifier`](crate::Verifier) fetches the keys when it is created, and then
/// [at regular intervals](Self::with_refresh_interval). A token with an unknown `kid` also triggers a fetch. Such
/// tokens can trigger three fetches in a row, and after that one every 5 s.
///
/// Only tokens with an unknown `kid` wait for a fetch, and they all share the same one. If the provider reuses a `kid`
/// for a new key, tokens signed with that key are invalid until the next fetch.
///
/// # Limits and failures
/// A fetch is limited to 512 KiB, times out 5 s after its DNS lookup, and doesn't follow redirects. If it fails, the
/// server logs a warning and keeps the old keys. A fetched key set always replaces the old keys, even if none of the
/// new keys are usable.
#[derive(Clone)]
pub struct Jwks {
    scheme: &'static str,
    uri: WebSocketUri,
    dial: DialOptions,
    pub(super) refresh_interval: Duration,
}

impl Jwks {
    /// Creates a key source from an `https` URL, or from an `http` URL on the local machine.
    ///
    /// # Errors
    /// Returns an error for any other URL.
    pub fn new(url: &str) -> Result<Self, SetupError> {
        let jwks = Self::danger_allow_http(url)?;
        let host = jwks.uri.host();
        let is_loopback =
            host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        if jwks.uri.is_secure() || is_loopback {
            return Ok(jwks);
        }
        let why = "in a network that you trust, use Jwks::danger_allow_http";
        Err(SetupError(format!("expected https as the address of the keys, found {}; {why}", jwks.shown())))
    }

    /// Like [`new`](Self::new), but accepts an `http` URL for any host, such as a provider in the same cluster.
    /// **Anyone who can change this traffic can log in as any user.**
    ///
    /// # Errors
    /// Returns an error if `url` isn't an `https` or `http` URL, or contains a username or password.
    pub fn danger_allow_http(url: &str) -> Result<Self, SetupError> {
        let invalid = |why: &dyn fmt::Display| SetupError(format!("the address of the keys is invalid: {why}"));
        let (scheme, rest) = url.trim().split_once("://").unwrap_or_default();
        let (scheme, same_port) = match &*scheme.to_ascii_lowercase() {
            "https" => ("https", "wss"),
            "http" => ("http", "ws"),
            _ => return Err(invalid(&"expected a URL that begins with https://")),
        };
        if wingbeat_client::hooks::take_credentials(url).1.is_some() {
            return Err(invalid(&"expected a URL without user and password"));
        }
        let rest = rest.split('#').next().unwrap_or_default();
        let uri = WebSocketUri::parse(&format!("{same_port}://{rest}")).map_err(|error| invalid(&error))?;
        Ok(Self { scheme, uri, dial: DialOptions::default(), refresh_interval: Duration::from_secs(5 * 60) })
    }

    /// Sets the trusted certificate authorities, client certificate and proxies for fetching keys. Default: the
    /// system's certificate authorities, and no proxy.
    ///
    /// ```
    /// use wingbeat_jwt::{DialOptions, Jwks, TlsOptions};
    ///
    /// # fn example(authority: &[u8]) -> Result<(), Box<dyn std::error::Error>> {
    /// let dial = DialOptions::default().with_tls(TlsOptions::system().with_authorities_pem(authority)?);
    /// let jwks = Jwks::new("https://login.internal/keys")?.with_dial(dial);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn with_dial(self, dial: DialOptions) -> Self {
        Self { dial, ..self }
    }

    /// Sets how often to fetch the keys. Default: 5 min. The minimum is 1 s.
    ///
    /// A key that the provider withdraws stops working at the next fetch.
    #[must_use]
    pub fn with_refresh_interval(self, refresh_interval: Duration) -> Self {
        Self { refresh_interval: refresh_interval.max(Duration::from_secs(1)), ..self }
    }

    /// Returns the URL without its query, which may hold a secret.
    pub(super) fn shown(&self) -> String {
        format!("{}{}", self.origin(), self.uri.resource().split('?').next().unwrap_or_default())
    }

    fn origin(&self) -> String {
        format!("{}://{}", self.scheme, self.uri.host_header())
    }

    /// The remark for a failed fetch that has ignored a proxy in the environment; otherwise empty.
    pub(super) fn unused_proxy_remark(&self) -> String {
        unused_proxy_remark(&self.dial, &self.origin())
    }

    /// Returns the body of the provider's answer. Blocks the thread.
    pub(super) fn fetch(&self) -> Result<Bytes, String> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(self.connect_and_request())
    }

    async fn connect_and_request(&self) -> Result<Bytes, String> {
        let options = ConnectionOptions::default()
            .with_dial(self.dial.clone())
            .with_retry(Retry::never())
            .with_max_body_bytes(MAX_BODY_BYTES);
        let (connection, _) = Connection::open(&self.origin(), options).map_err(|error| error.to_string())?;
        wingbeat_client::hooks::wait_for_lookup(&connection).await;
        let fetched = tokio::time::timeout(TIMEOUT, self.request(&connection)).await;
        fetched.map_err(|_| format!("no complete answer within {TIMEOUT:?}"))?
    }

    async fn request(&self, connection: &Connection) -> Result<Bytes, String> {
        // Firewalls in front of providers refuse requests without a user agent.
        let request = Request::get(self.uri.resource())
            .header(ACCEPT, "application/json, application/jwk-set+json")
            .header(USER_AGENT, concat!("wingbeat/", env!("CARGO_PKG_VERSION")));
        let request = request.body(Bytes::new()).map_err(|error| error.to_string())?;
        let response = connection.request(request).await.map_err(explain)?.response().await.map_err(explain)?;
        if response.status() == StatusCode::OK { Ok(response.into_body()) } else { Err(explain_refusal(&response)) }
    }
}

/// Says what the provider has answered instead of 200, and what that probably means.
fn explain_refusal(response: &Response<Bytes>) -> String {
    let status = response.status();
    let target = redirect_target(response).map(|target| format!(" to {target}")).unwrap_or_default();
    let meaning = match status.as_u16() {
        300..=399 => {
            "; the server follows no redirect: use the final address, or if that is a login page, make the keys public"
        }
        401 | 403 => {
            "; keys need no login, so the address is probably not the provider's jwks_uri, or a gateway or firewall \
             blocks this server"
        }
        // nginx reports these two faults of TLS with a status, and not with an alert.
        400 => {
            "; the tenant or realm may be wrong, or a gateway requires https:// on this port, or a client certificate"
        }
        404 | 405 | 410 => {
            "; the path, tenant or realm is probably wrong: use the jwks_uri in the provider's \
             /.well-known/openid-configuration"
        }
        407 => "; a proxy on the way wants a user and a password",
        429 => "; the provider limits the requests from this address",
        500..=599 => "; the provider, or a gateway in front of it, is probably down",
        _ => "",
    };
    format!("expected 200, found {status}{target}{meaning}")
}

fn explain(error: RequestError) -> String {
    match error {
        // The `Debug` form of this error is a sentence that includes all its causes, such as what is wrong with a
        // certificate.
        RequestError::Over(Some(error)) => format!("{error:?}"),
        error => error.to_string(),
    }
}

impl fmt::Debug for Jwks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut jwks = f.debug_struct("Jwks");
        jwks.field("url", &self.shown()).field("refresh_interval", &self.refresh_interval).finish_non_exhaustive()
    }
}
