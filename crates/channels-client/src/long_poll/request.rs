//! The HTTP requests of the long-poll transport. The names of the query params must match those that the server reads
//! (`crates/channels/src/long_poll/mod.rs`).

use std::sync::Mutex;
use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

use crate::error::BoxError;
use crate::lock::lock;
use crate::options::ClientSocketOptions;
use crate::system::{HttpClient, HttpPost, HttpResponse, Instant, now, random_seed};

/// The query param that tells the server how many messages the client has received. Its prefix avoids a clash with the
/// application's params.
const CURSOR: &str = "_wingbeat_cursor";
/// Asks a Wingbeat server for binary messages as objects, `{"binary": "<base64>"}`, because text and plain base64 can
/// look alike.
const BINARY: &str = "_wingbeat_binary=object";
/// Keeps the URLs of different sessions apart for caches, if they do not have the session's token.
const NONCE: &str = "_wingbeat_nonce";

/// The slowest upload speed at which a POST does not time out, in bytes per second. The timeout must assume a speed,
/// because a client cannot see how much of a body has arrived. If the server dies during a long POST, the concurrent
/// poll detects that.
const MIN_BYTES_PER_SECOND: u64 = 2_000;
/// Wingbeat servers wait this long for a whole body.
const MAX_UPLOAD_TIME: Duration = Duration::from_mins(5);

/// How long the upload of `bytes` takes at `MIN_BYTES_PER_SECOND`.
pub(crate) fn upload_time(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1000 / MIN_BYTES_PER_SECOND)
}

/// Builds a POST that carries `number`, counted from 1, in its `Accept` header. A Wingbeat server uses the number to
/// recognize a POST that a browser or a proxy has sent again.
pub(super) fn numbered_post(number: u64, content_type: &'static str, body: String) -> HttpPost {
    let upload_time = upload_time(body.len()).min(MAX_UPLOAD_TIME);
    HttpPost { content_type, accept: format!("application/json; post={number}"), body, upload_time }
}

/// The server's response to a poll, or to a POST with the client's messages.
#[derive(Default, Deserialize)]
pub(super) struct LongPollResponse {
    pub(super) status: u16,
    /// The token that identifies the session in later requests.
    pub(super) token: Option<String>,
    #[serde(default)]
    pub(super) messages: Vec<PolledMessage>,
    /// The number of messages that the server has sent in this long-poll session. Phoenix servers leave this field out.
    pub(super) cursor: Option<u64>,
    /// Whether the server sends binary messages as `{"binary": ..}`. If so, each plain string in `messages` is a text
    /// message.
    #[serde(default, rename = "binary", deserialize_with = "is_present")]
    pub(super) marks_bytes: bool,
    /// The delay in the response's `Retry-After` header.
    #[serde(skip)]
    pub(super) retry_after: Option<Duration>,
}

/// The server refused to open a session.
#[derive(Debug, thiserror::Error)]
#[error("the server answered {status} and no session")]
pub(crate) struct NoSession {
    pub(crate) status: u16,
    pub(crate) retry_after: Option<Duration>,
}

/// One message of a response.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
pub(super) enum PolledMessage {
    /// Text. From a server that does not mark binary messages, it may also be base64.
    Plain(String),
    /// A binary message as base64, as Phoenix sends it since 1.8.17.
    Marked { binary: String },
}

fn is_present<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    IgnoredAny::deserialize(from).map(|_| true)
}

/// Where a request carries the session's token. Whoever has that token acts as the user, and proxies log URLs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TokenPlace {
    /// The application's own credentials are not in a header either.
    Url,
    /// Older Phoenix servers read only the URL, so the client must first learn which server it has.
    Unknown,
    Header,
}

pub(super) struct Requester {
    client: HttpClient,
    timeout: Duration,
    token_place: TokenPlace,
    /// When the latest part of the response to a poll arrived.
    progress_at: Mutex<Option<Instant>>,
}

impl Requester {
    /// With a `session_token`, all requests carry that token in a header.
    pub(super) fn new(
        url: &str,
        auth_token: Option<&str>,
        session_token: Option<&str>,
        options: &ClientSocketOptions,
    ) -> Result<Self, BoxError> {
        let mut fields = vec![("accept", "application/json")];
        let mut token_place = TokenPlace::Url;
        if let Some(token) = auth_token {
            fields.push(("x-phoenix-authtoken", token));
            token_place = TokenPlace::Unknown;
        }
        if let Some(token) = session_token {
            fields.push(("x-phoenix-longpoll-token", token));
            token_place = TokenPlace::Header;
        }
        Ok(Self {
            client: HttpClient::new(options.network(), url, &fields)?,
            timeout: options.long_poll_timeout,
            token_place,
            progress_at: Mutex::default(),
        })
    }

    pub(super) fn progress_at(&self) -> Option<Instant> {
        *lock(&self.progress_at)
    }

    /// Sends one request, a poll unless there is a `post`, and parses the response. Dropping the future cancels the
    /// request.
    pub(super) async fn request(
        &self,
        token: Option<&str>,
        cursor: Option<u64>,
        post: Option<HttpPost>,
    ) -> Result<LongPollResponse, BoxError> {
        let mut query = String::new();
        if let Some(token) = token {
            query = if self.token_place == TokenPlace::Header {
                format!("&{NONCE}={:x}", random_seed())
            } else {
                format!("&token={}", utf8_percent_encode(token, NON_ALPHANUMERIC))
            };
            if let Some(cursor) = cursor {
                query = format!("{query}&{CURSOR}={cursor}&{BINARY}");
            }
        } else if HttpClient::MAY_MEET_A_CACHE || self.token_place == TokenPlace::Unknown {
            // All users would otherwise open their sessions with the same URL. A cursor that is no number only makes a
            // Wingbeat server add a cursor to its response.
            query = format!("&{CURSOR}=new-{:x}", random_seed());
        }
        // Only the response to a poll counts as progress: a POST may succeed on a new TCP connection while the poll
        // waits on a dead one.
        let is_poll = post.is_none();
        let note_progress = || {
            if is_poll {
                *lock(&self.progress_at) = Some(now());
            }
        };
        let HttpResponse { status, retry_after, body } =
            self.client.request(&query, post, self.timeout, note_progress).await?;
        match serde_json::from_slice(&body) {
            Ok(answer) => Ok(LongPollResponse { retry_after, ..answer }),
            Err(_) if retry_after.is_some() && status >= 400 => {
                Ok(LongPollResponse { status, retry_after, ..LongPollResponse::default() })
            }
            // Do not include the parser's error: it may quote the body, which contains the session's token.
            Err(_) => {
                Err(format!("expected the JSON of a long poll, but the server answered {status} with another body")
                    .into())
            }
        }
    }
}
