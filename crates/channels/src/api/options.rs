//! The keys, the path and the size limit of the HTTP API.

use std::time::Duration;

use super::keys::ApiKeys;

/// The environment variable with the keys.
pub(crate) const KEY_VARIABLE: &str = "WINGBEAT_API_KEY";

/// The options of the [HTTP API](crate::Endpoint::with_api). Its rate limit is
/// [`RateLimits::with_api_calls`](crate::RateLimits::with_api_calls).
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
    /// The default options: no key, the path `/api`, and bodies of up to 512 KiB.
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

    /// Adds a key: at least 16 visible ASCII characters, such as the output of `openssl rand -hex 32`. To replace a
    /// key, accept both until all callers use the new one. White space around the key is ignored, and so is an empty
    /// key.
    #[must_use]
    pub fn with_key(mut self, key: impl AsRef<str>) -> Self {
        let key = key.as_ref().trim();
        if !key.is_empty() {
            self.keys.push(Ok(key.to_owned()));
        }
        self
    }

    /// Sets the path before `/broadcast` and the other routes. Default: `/api`. The first slash is optional.
    #[must_use]
    pub fn with_path(self, path: &str) -> Self {
        let path = format!("/{}", path.strip_prefix('/').unwrap_or(path));
        Self { path: path.trim_end_matches('/').into(), ..self }
    }

    /// Sets the size of the largest request body. Default: 512 KiB, half of a client's output queue. The server answers
    /// a larger request with 413.
    #[must_use]
    pub fn with_max_body_bytes(self, max_body_bytes: usize) -> Self {
        Self { max_body_bytes, ..self }
    }

    /// Adds the route `/revoke`, which disconnects an id, and revokes its earlier tokens for good. Your `connect` must
    /// call [`check_revocation`](crate::EndpointHandle::check_revocation). Default: no such route.
    ///
    /// After the time `lasting`, only a summary of the revocation remains, which can also make other tokens of that age
    /// count as expired. So choose the lifetime of your tokens.
    ///
    /// Revocations travel between nodes as a [history](crate::Endpoint::with_history). So a broker must have a shared
    /// log, and a server without a broker needs `Endpoint::with_state_file` to keep them across a restart. A node
    /// without an API key keeps them, too. When they take 24 MiB, the route answers 503.
    ///
    /// A call with a `topic` gets 400, because only the channels of the standalone server check such revocations.
    #[must_use]
    pub fn with_revocations(self, lasting: Duration) -> Self {
        Self { revocations: Some(lasting), ..self }
    }

    /// Adds the route `/online`, which lists the users who are online on all nodes. It answers 404 unless the endpoint
    /// has [online reports](crate::Endpoint::with_online). Default: no such route, so an application can have its own.
    #[must_use]
    pub fn with_online_list(self) -> Self {
        Self { has_online_list: true, ..self }
    }

    /// Adds the route `/topic`, which counts the members of a topic on all nodes, and describes its history. Default: no
    /// such route, so an application can have its own.
    #[must_use]
    pub fn with_topic_info(self) -> Self {
        Self { has_topic_info: true, ..self }
    }

    /// Adds the route `/answers`, from which backends learn the state of streamed AI answers, such as a Stop. Default:
    /// no such route, so an application can have its own.
    #[must_use]
    pub fn with_answers(self) -> Self {
        Self { has_answers: true, ..self }
    }

    /// Adds the route `/user`, which lists the connections of one [`Socket::id`](crate::Socket::id) on all nodes, with
    /// their topics. Default: no such route, so an application can have its own.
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
