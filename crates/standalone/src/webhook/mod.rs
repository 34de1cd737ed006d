//! Reports to the backend when a user comes online or goes offline, in the format of Standard Webhooks
//! (standardwebhooks.com). `wingbeat::online` keeps the order of the events, queues them, and decides when to try
//! again.

mod concurrency_limit;
mod refusal;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use axum::http::{Request, Response, StatusCode, Uri};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use concurrency_limit::ConcurrencyLimit;
use metrics::{Unit, counter, describe_counter};
use parking_lot::Mutex;
use ring::hmac;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout};
use wingbeat::client::connection::{self, Connection, ConnectionOptions, Part};
use wingbeat::client::hooks::{unused_proxy_remark, wait_for_lookup};
use wingbeat::client::{Bytes, DialOptions};
use wingbeat::online::{Change, Reporter, Retry};

/// How long the backend may take to answer, and the shortest key in bytes. Standard Webhooks recommends both values.
const TIMEOUT: Duration = Duration::from_secs(15);
const MIN_KEY_BYTES: usize = 24;

/// The limits for the body of a response. Beyond them, the connection is not used again.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_BODY_BYTES: usize = 64 << 10;

const CALLS: &str = "wingbeat_webhook_calls_total";

type WebhookError = Box<dyn std::error::Error + Send + Sync>;

/// Posts a signed request to the backend's URL for each user who comes online or goes offline.
pub(crate) struct Webhook {
    origin: String,
    /// The path and the query.
    target: String,
    keys: Vec<WebhookKey>,
    dial: DialOptions,
    /// The connections that no request uses at the moment.
    idle: Mutex<Vec<Connection>>,
    limit: Mutex<ConcurrencyLimit>,
}

/// A guard that counts one request as running in the `ConcurrencyLimit`, until the guard is dropped.
struct RunningRequest<'a>(&'a Mutex<ConcurrencyLimit>);

impl<'a> RunningRequest<'a> {
    fn start(limit: &'a Mutex<ConcurrencyLimit>) -> Self {
        limit.lock().handle_start();
        Self(limit)
    }
}

impl Drop for RunningRequest<'_> {
    fn drop(&mut self) {
        self.0.lock().handle_end();
    }
}

/// A secret key that signs the requests of the webhook.
pub(crate) struct WebhookKey(hmac::Key);

impl WebhookKey {
    /// Parses a secret of the form `whsec_BASE64`, as the libraries of Standard Webhooks do. The error does not show
    /// the secret.
    pub(crate) fn parse(secret: &str) -> Result<Self, String> {
        let base64 = secret.strip_prefix("whsec_").unwrap_or(secret).trim_end_matches('=');
        let found = match STANDARD_NO_PAD.decode(base64) {
            Ok(bytes) if bytes.len() >= MIN_KEY_BYTES => return Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &bytes))),
            Ok(bytes) => format!("{} bytes", bytes.len()),
            Err(_) => "other text".into(),
        };
        Err(format!(
            "expected whsec_ and at least {MIN_KEY_BYTES} bytes in base64, found {found}; \
             `echo whsec_$(openssl rand -base64 32)` makes a secret"
        ))
    }

    fn sign(&self, content: &str) -> String {
        format!("v1,{}", STANDARD.encode(hmac::sign(&self.0, content.as_bytes())))
    }
}

impl Webhook {
    /// Creates a webhook that posts to `url`. The error does not show `url`, which may hold a password.
    pub(crate) fn new(url: &str, keys: Vec<WebhookKey>) -> Result<Self, String> {
        let invalid = |found: &str| format!("expected a URL such as https://example.com/hooks/wingbeat, found {found}");
        let uri: Uri = url.parse().map_err(|_| invalid("other text"))?;
        let (Some(scheme @ ("http" | "https")), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(invalid("one without http:// or https://"));
        };
        // If text follows the host but is no number, `port` returns `None`.
        let has_invalid_port = authority.port().is_none() && !authority.as_str().ends_with(authority.host());
        if authority.host().is_empty() || has_invalid_port {
            return Err(invalid("an invalid host or port"));
        }
        let target = uri.query().map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path()));
        describe_counter!(CALLS, Unit::Count, "Calls of the webhook, by result");
        // Each counter starts at 0, because Prometheus sees no increase in a series that begins with 1.
        for result in ["ok", "failed", "dropped"] {
            counter!(CALLS, "result" => result).increment(0);
        }
        Ok(Self {
            origin: format!("{scheme}://{authority}"),
            target,
            keys,
            dial: DialOptions::default(),
            idle: Mutex::default(),
            limit: Mutex::new(ConcurrencyLimit::new()),
        })
    }

    /// Sets which certificates the backend may show, and whether a proxy leads to it.
    pub(crate) fn with_dial(self, dial: DialOptions) -> Self {
        Self { dial, ..self }
    }

    fn request(&self, change: &Change) -> Result<Request<Bytes>, WebhookError> {
        let body = json!({
            "type": if change.is_online() { "user.online" } else { "user.offline" },
            "timestamp": OffsetDateTime::from(change.time()).format(&Rfc3339)?,
            "data": { "id": change.id() },
        });
        let id = change.key();
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
        let signatures = Vec::from_iter(self.keys.iter().map(|key| key.sign(&format!("{id}.{now}.{body}"))));
        let request = Request::post(&self.target)
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, concat!("wingbeat/", env!("CARGO_PKG_VERSION")))
            .header("webhook-id", id)
            .header("webhook-timestamp", now)
            .header("webhook-signature", signatures.join(" "));
        Ok(request.body(body.to_string().into())?)
    }

    /// Posts one event on an idle connection, or else on a new connection. Returns the head of the response.
    async fn post(&self, change: &Change) -> Result<Response<()>, WebhookError> {
        let _running = RunningRequest::start(&self.limit);
        let idle = self.idle.lock().pop();
        // If the idle connection fails, the request is sent again at once on a new connection. The backend may just
        // have closed the idle connection, which is no reason to wait for a retry.
        if let Some(connection) = idle
            && let Ok(response) = self.post_in_time(connection, change, true).await?
        {
            return Ok(response);
        }
        let options = ConnectionOptions::default()
            .with_retry(connection::Retry::never())
            .with_dial(self.dial.clone())
            .with_max_body_bytes(MAX_BODY_BYTES);
        let (connection, _) = Connection::open(&self.origin, options)?;
        wait_for_lookup(&connection).await;
        self.post_in_time(connection, change, false).await?
    }

    /// Posts one event within `TIMEOUT`, and adjusts the limit of concurrent requests. `is_reused` says whether the
    /// connection has carried an earlier request.
    async fn post_in_time(
        &self,
        connection: Connection,
        change: &Change,
        is_reused: bool,
    ) -> Result<Result<Response<()>, WebhookError>, Elapsed> {
        let started_at = Instant::now();
        let posted = timeout(TIMEOUT, self.post_on(connection, change)).await;
        match posted {
            Ok(Ok(_)) => self.limit.lock().handle_answer(started_at.elapsed(), is_reused),
            Ok(Err(_)) => {}
            Err(_) => {
                self.limit.lock().handle_timeout();
                // After a timeout, the idle connections are dropped: a firewall may have silently cut them, too.
                self.idle.lock().clear();
            }
        }
        posted
    }

    async fn post_on(&self, connection: Connection, change: &Change) -> Result<Response<()>, WebhookError> {
        let mut exchange = connection.request(self.request(change)?).await?;
        while let Some(part) = exchange.recv().await? {
            let Part::Head(head) = part else { continue };
            // Only the status counts. The body is read so that the connection can carry the next request.
            if let Ok(Ok(_)) = timeout(BODY_TIMEOUT, exchange.response()).await {
                self.idle.lock().push(connection);
            }
            return Ok(head);
        }
        Err("the response has no head".into())
    }
}

impl Reporter for Webhook {
    async fn report(&self, change: &Change) -> Result<(), Retry> {
        let (why, retry) = match self.post(change).await {
            Ok(response) if response.status().is_success() => {
                counter!(CALLS, "result" => "ok").increment(1);
                return Ok(());
            }
            Ok(response) if response.status() == StatusCode::GONE => {
                counter!(CALLS, "result" => "dropped").increment(1);
                tracing::warn!(socket_id = change.id(), "dropping an event: the webhook has answered 410");
                return Ok(());
            }
            Ok(response) => (refusal::explain(&response), retry(&response)),
            Err(error) if error.is::<Elapsed>() => (format!("no answer within {TIMEOUT:?}"), Retry::new()),
            Err(error) => (format!("{error:?}"), Retry::new()),
        };
        counter!(CALLS, "result" => "failed").increment(1);
        let why = why + &unused_proxy_remark(&self.dial, &self.origin);
        tracing::warn!(socket_id = change.id(), why, "the webhook has failed; the server will try again");
        Err(retry)
    }

    fn max_calls(&self) -> usize {
        self.limit.lock().size()
    }
}

fn retry(response: &Response<()>) -> Retry {
    let seconds = response.headers().get(RETRY_AFTER).and_then(|field| field.to_str().ok()?.parse::<u32>().ok());
    seconds.map_or_else(Retry::new, |seconds| Retry::after(Duration::from_secs(seconds.into())))
}
