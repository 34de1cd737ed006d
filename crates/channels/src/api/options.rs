//! The keys, the path and the size limit of the HTTP API.

use std::time::Duration;

use super::keys::ApiKeys;

/// The environment variable with the keys.
pub(crate) const KEY_VARIABLE: &str = "WINGBEAT_API_KEY";

/// Options for the [HTTP API](crate::Endpoint::with_api).
///
/// To set the API's rate limit, use [`RateLimits::with_api_calls`](crate::RateLimits::with_api_calls). Optional routes,
/// such as `/online` and `/user`, are disabled by default, so your application can use those paths itself.
#[derive(Clone)]
pub struct ApiOptions {
    /// An error says why the environment has no usable key. The endpoint's start reports it.
    pub(super) keys: Vec<Result<String, String>>,
    pub(super) path: String,
    pub(super) max_body_bytes: usize,
    /// How long a revocation lasts; `None` if the API has no route `/revoke`.
    pub(crate) revocations: Option<Duration>,
    pub(super) has_online_list: bool,
    pub(super) has_topic_info: bool,
    pub(super) has_answers: bool,
    pub(super) has_user_info: bool,
}

impl ApiOptions {
    /// Creates the default options: no key, the path `/api`, and request bodies of up to 512 KiB.
    #[must_use]
    pub fn new() -> Self {
        Self {
            keys: Vec::new(),
            path: "/api".into(),
            max_body_bytes: 512 << 10,
            revocations: None,
            has_online_list: false,
            has_topic_info: false,
            has_answers: false,
            has_user_info: false,
        }
    }

    /// Options with which the endpoint does not start.
    pub(crate) fn with_unusable_key(why: String) -> Self {
        Self { keys: vec![Err(why)], ..Self::new() }
    }

    /// The number of keys, or why the start would reject one.
    pub(crate) fn check_keys(&self) -> Result<usize, String> {
        ApiKeys::new(&self.keys).map(|_| self.keys.len())
    }

    /// Adds an API key. A key must have at least 16 visible ASCII characters, and you can generate one with
    /// `openssl rand -hex 32`.
    ///
    /// To rotate a key, add both the old and the new one until all callers have switched. Whitespace around a key is
    /// ignored, and so is an empty key.
    #[must_use]
    pub fn with_key(mut self, key: impl AsRef<str>) -> Self {
        let key = key.as_ref().trim();
        if !key.is_empty() {
            self.keys.push(Ok(key.to_owned()));
        }
        self
    }

    /// Sets the path prefix for `/broadcast` and the other routes. Default: `/api`. The leading slash is optional.
    #[must_use]
    pub fn with_path(self, path: &str) -> Self {
        let path = format!("/{}", path.strip_prefix('/').unwrap_or(path));
        Self { path: path.trim_end_matches('/').into(), ..self }
    }

    /// Sets the maximum size of a request body, in bytes. Default: 512 KiB, which is half the size of a client's output
    /// queue.
    ///
    /// The API returns 413 for a larger request.
    #[must_use]
    pub fn with_max_body_bytes(self, max_body_bytes: usize) -> Self {
        Self { max_body_bytes, ..self }
    }

    /// Enables the `/revoke` route, which logs a user out of one session or everywhere, and permanently revokes their
    /// tokens. The route is disabled by default.
    ///
    /// To reject the revoked tokens, your `connect` callback must call [`login`](crate::ConnectInfo::login) or
    /// [`check_revocation`](crate::EndpointHandle::check_revocation).
    ///
    /// The server keeps each revocation until its space is needed, and for at least `lasting`. When it evicts one, all
    /// tokens that were issued before that revocation count as expired. Set `lasting` to the lifetime of your tokens,
    /// so that those tokens have expired anyway.
    ///
    /// # Storage
    /// The endpoint fails to start unless it has a place for revocations: a broker that supports a shared log,
    /// `Endpoint::with_state_file`, or [`with_revocations_in_memory`](crate::Endpoint::with_revocations_in_memory). A
    /// node stores revocations even if it has no API key.
    ///
    /// # Limits
    /// The route returns 503 once the revocations that are younger than `lasting` reach 24 MiB. It returns 400 for a
    /// request with a `topic`, because only the standalone server's channels check revocations for a single topic.
    #[must_use]
    pub fn with_revocations(self, lasting: Duration) -> Self {
        Self { revocations: Some(lasting), ..self }
    }

    /// Enables the `/online` route, which lists the users who are online across all nodes. The route is disabled by
    /// default.
    ///
    /// It returns 404 unless the endpoint has [online reports](crate::Endpoint::with_online).
    #[must_use]
    pub fn with_online_list(self) -> Self {
        Self { has_online_list: true, ..self }
    }

    /// Enables the `/topic` route, which counts a topic's members across all nodes and describes its history. The route
    /// is disabled by default.
    #[must_use]
    pub fn with_topic_info(self) -> Self {
        Self { has_topic_info: true, ..self }
    }

    /// Enables the `/answers` route, which tells a backend the state of its streamed AI answers, such as whether a user
    /// has stopped one. The route is disabled by default.
    #[must_use]
    pub fn with_answers(self) -> Self {
        Self { has_answers: true, ..self }
    }

    /// Enables the `/user` route, which lists the connections with a given [`Socket::id`](crate::Socket::id) across all
    /// nodes, along with their topics. The route is disabled by default.
    #[must_use]
    pub fn with_user_info(self) -> Self {
        Self { has_user_info: true, ..self }
    }
}

impl Default for ApiOptions {
    fn default() -> Self {
        Self::new()
    }
}

/// Shows only the number of keys.
impl std::fmt::Debug for ApiOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ApiOptions")
            .field("keys", &self.keys.len())
            .field("path", &self.path)
            .field("max_body_bytes", &self.max_body_bytes)
            .field("revocations", &self.revocations)
            .field("has_online_list", &self.has_online_list)
            .field("has_topic_info", &self.has_topic_info)
            .field("has_answers", &self.has_answers)
            .field("has_user_info", &self.has_user_info)
            .finish()
    }
}
