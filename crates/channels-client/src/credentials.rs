//! The credentials of a socket: its params and its auth token. The client gets them from the application for each
//! attempt to connect, and when the server asks for fresh ones because the login is about to expire
//! (`docs/protocol.md`).

use serde_json::{Value, json};
use wingbeat_phoenix::Payload;

use crate::address::SocketUrl;
use crate::error::SocketError;
use crate::options::ClientSocketOptions;

#[derive(Clone, PartialEq)]
pub(crate) struct ConnectCredentials {
    pub(crate) params: Value,
    pub(crate) token: Option<String>,
    /// Whether to ask the server to report a refused login with a Close frame. This is for WebSocket implementations
    /// that do not show the client the HTTP status 403.
    pub(crate) asks_for_refusal: bool,
}

impl ConnectCredentials {
    /// Gets the params and the auth token from the application: its fixed values, or the results of its functions.
    pub(crate) async fn ask(options: &ClientSocketOptions, skip_cache: bool) -> Result<Self, SocketError> {
        let limit = options.function_timeout();
        let params = options.params.resolve_within(limit, skip_cache).await.map_err(SocketError::Params)?;
        let token = match &options.auth_token {
            Some(token) => Some(token.resolve_within(limit, skip_cache).await.map_err(SocketError::Params)?),
            None => None,
        };
        Ok(Self { params, token, asks_for_refusal: false })
    }

    pub(crate) fn has_token(&self) -> bool {
        let has_auth_token = self.token.as_ref().is_some_and(|token| !token.is_empty());
        has_auth_token || self.params.get("token").is_some_and(|token| !token.is_null() && token.as_str() != Some(""))
    }

    /// Whether these credentials may get a token later: there is an auth token, or the params are empty or have the
    /// key `token`. Other params are not for the standalone server, and may be a signature of the whole URL.
    pub(crate) fn has_place_for_token(&self) -> bool {
        self.token.is_some() || self.params.as_object().is_none_or(|map| map.is_empty() || map.contains_key("token"))
    }

    /// The payload of a `reauth` message.
    pub(crate) fn to_payload(&self, address: &SocketUrl, options: &ClientSocketOptions) -> Payload {
        let payload = json!({ "auth_query": address.query(&self.params, &options.vsn), "auth_token": self.token });
        Payload::json(&payload).expect("two strings")
    }
}
