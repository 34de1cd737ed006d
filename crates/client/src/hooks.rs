//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

use http::Response;
use wingbeat_websocket::hooks::redact;

use crate::connection::Connection;
use crate::error::location;
pub use crate::uri::take_credentials;
use crate::{DialOptions, Proxy};

/// How much of a URL from a peer a log line shows.
const SHOWN_CHARACTERS: usize = 200;

/// Waits for the end of a running DNS lookup, so that the caller can start a timeout after it.
pub async fn wait_for_lookup(connection: &Connection) {
    connection.wait_for_lookup().await;
}

/// The target of a redirect, without a password and the values of its query.
#[must_use]
pub fn redirect_target<T>(response: &Response<T>) -> Option<String> {
    location(response).map(|location| redact::url(location).chars().take(SHOWN_CHARACTERS).collect())
}

/// A remark to append to the error of a request to `origin`, if the environment names a proxy for it that `dial`
/// ignores. Otherwise it is empty.
#[must_use]
pub fn unused_proxy_remark(dial: &DialOptions, origin: &str) -> String {
    let has_route = dial.proxy_from_environment
        || !dial.proxies.is_empty()
        || dial.connector.is_some()
        || dial.unix_socket.is_some();
    if has_route || matches!(Proxy::from_environment(origin), Ok(None)) {
        return String::new();
    }
    let variable = if origin.starts_with("https:") { "HTTPS_PROXY" } else { "HTTP_PROXY" };
    format!(
        "; {variable} or ALL_PROXY is set, but the server uses that proxy only with --env-proxy or \
         DialOptions::with_proxy_from_environment"
    )
}
