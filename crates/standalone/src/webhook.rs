//! Tells the backend who comes and goes, in the format of Standard Webhooks (standardwebhooks.com). The library keeps
//! the order of the events, queues them, and decides when to try again.

use std::pin::pin;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use axum::http::{Request, Response, StatusCode, Uri};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use parking_lot::Mutex;
use ring::hmac;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout, timeout_at};
use wingbeat::client::Bytes;
use wingbeat::client::connection::{self, Connection, ConnectionOptions, Part};
use wingbeat::online::{Change, Reporter, Retry};

/// How long the backend may take, and the shortest key. The specification recommends both.
const TIMEOUT: Duration = Duration::from_secs(15);
const MIN_KEY_BYTES: usize = 24;

/// The limits for the body of a response. Beyond them, the connection is not used again.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_BODY_BYTES: usize = 64 << 10;

/// How many new connections may wait for their first answer, and for how long each of them counts. A simple backend
/// queues only five connections. The requests on further ones would time out, and could still arrive after later events.
const MAX_OPENINGS: usize = 4;
const OPENING_TIME: Duration = Duration::from_millis(1_500);

/// How long a request waits for its turn. The library ends a report after 30 s, and [`TIMEOUT`] must still fit.
const MAX_WAIT: Duration = Duration::from_secs(14);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// See the [module](self).
pub(crate) struct Webhook {
    origin: String,
    /// The path and the query.
    target: String,
    keys: Vec<Key>,
    /// The connections that no request uses at the moment.
    idle: Mutex<Vec<Connection>>,
    /// See [`MAX_OPENINGS`].
    openings: Semaphore,
}

/// Signs events.
pub(crate) struct Key(hmac::Key);

impl Key {
    /// Reads `whsec_` and base64, as the libraries of the specification do. The error does not show the secret.
    pub(crate) fn parse(secret: &str) -> Result<Self, String> {
        let found = match STANDARD_NO_PAD.decode(secret.strip_prefix("whsec_").unwrap_or(secret).trim_end_matches('='))
        {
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
    /// The error does not show `url`, which may hold a password.
    pub(crate) fn new(url: &str, keys: Vec<Key>) -> Result<Self, String> {
        let invalid = |found: &str| format!("expected a URL such as https://example.com/hooks/wingbeat, found {found}");
        let uri: Uri = url.parse().map_err(|_| invalid("other text"))?;
        let (Some(scheme @ ("http" | "https")), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(invalid("one without http:// or https://"));
        };
        if authority.host().is_empty() || authority.port().is_none() && !authority.as_str().ends_with(authority.host())
        {
            return Err(invalid("an invalid host or port"));
        }
        let target = uri.query().map_or_else(|| uri.path().to_owned(), |query| format!("{}?{query}", uri.path()));
        Ok(Self {
            origin: format!("{scheme}://{authority}"),
            target,
            keys,
            idle: Mutex::default(),
            openings: Semaphore::new(MAX_OPENINGS),
        })
    }

    fn request(&self, change: &Change) -> Result<Request<Bytes>, Failure> {
        let body = json!({
            "type": if change.is_online() { "user.online" } else { "user.offline" },
            "timestamp": OffsetDateTime::from(change.time()).format(&Rfc3339)?,
            "data": { "id": change.id() },
        });
        let (id, now) = (change.key(), SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs());
        let signatures = Vec::from_iter(self.keys.iter().map(|key| key.sign(&format!("{id}.{now}.{body}"))));
        let request = Request::post(&self.target)
            .header(CONTENT_TYPE, "application/json")
            .header(USER_AGENT, concat!("wingbeat/", env!("CARGO_PKG_VERSION")))
            .header("webhook-id", id)
            .header("webhook-timestamp", now)
            .header("webhook-signature", signatures.join(" "));
        Ok(request.body(body.to_string().into())?)
    }

    /// Returns the head of the response.
    async fn post(&self, change: &Change) -> Result<Response<()>, Failure> {
        let deadline = Instant::now() + MAX_WAIT;
        let mut turn = self.wait_for_turn(deadline).await?;
        let idle = self.idle.lock().pop();
        if let Some(connection) = idle {
            drop(turn);
            match timeout(TIMEOUT, self.post_on(connection, change)).await? {
                Ok(response) => return Ok(response),
                // The backend may have closed the idle connection. That is no reason to wait for a retry.
                Err(_) => turn = self.wait_for_turn(deadline).await?,
            }
        }
        let mut options = ConnectionOptions::default().with_retry(connection::Retry::never());
        options.max_body_bytes = MAX_BODY_BYTES;
        let (connection, _) = Connection::open(&self.origin, options)?;
        let mut posting = pin!(timeout(TIMEOUT, self.post_on(connection, change)));
        if let Ok(posted) = timeout(OPENING_TIME, &mut posting).await {
            return posted?;
        }
        drop(turn);
        posting.await?
    }

    async fn wait_for_turn(&self, deadline: Instant) -> Result<SemaphorePermit<'_>, Failure> {
        Ok(timeout_at(deadline, self.openings.acquire())
            .await
            .map_err(|_| "the backend is busy with earlier events")??)
    }

    async fn post_on(&self, connection: Connection, change: &Change) -> Result<Response<()>, Failure> {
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
            Ok(response) if response.status().is_success() => return Ok(()),
            Ok(response) if response.status() == StatusCode::GONE => {
                tracing::warn!(id = change.id(), "dropping an event: the webhook has answered 410");
                return Ok(());
            }
            Ok(response) => {
                (format!("expected a status from 200 to 299, found {}", response.status()), retry(&response))
            }
            Err(error) if error.is::<Elapsed>() => (format!("no answer within {TIMEOUT:?}"), Retry::new()),
            Err(error) => (format!("{error:?}"), Retry::new()),
        };
        tracing::warn!(id = change.id(), why, "the webhook has failed; the server will try again");
        Err(retry)
    }
}

fn retry(response: &Response<()>) -> Retry {
    let seconds = response.headers().get(RETRY_AFTER).and_then(|field| field.to_str().ok()?.parse::<u32>().ok());
    seconds.map_or_else(Retry::new, |seconds| Retry::after(Duration::from_secs(seconds.into())))
}
