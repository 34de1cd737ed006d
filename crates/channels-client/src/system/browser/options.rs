//! The options in a browser, which gives a page no control over headers, TLS and proxies.

use std::borrow::Cow;

use web_sys::Url;
use wingbeat_websocket::handshake::InvalidUri;

use super::global::origin;
use super::network::NetworkOptions;
use crate::error::InvalidSocket;
use crate::options::ClientSocketOptions;

impl ClientSocketOptions {
    /// Returns the absolute URL: a path such as `/socket` belongs to the server of the page. Refuses a user and
    /// password, because they would need a header.
    pub(crate) fn take_url<'u>(&mut self, url: &'u str) -> Result<Cow<'u, str>, InvalidSocket> {
        let parsed = match origin() {
            Some(origin) if url.starts_with('/') => Url::new_with_base(url, &origin),
            _ => Url::new(url),
        };
        // Pass an invalid URL on: `SocketUrl::parse` then reports what is wrong with it.
        let Ok(parsed) = parsed else { return Ok(without_user(url)) };
        if !parsed.username().is_empty() || !parsed.password().is_empty() {
            return Err(InvalidSocket::Address(without_user(url).into_owned(), InvalidUri::UserInformation));
        }
        Ok(parsed.href().into())
    }

    pub(crate) const fn network(&self) -> NetworkOptions {
        NetworkOptions
    }
}

/// Removes `user:password@`, because errors show the URL.
fn without_user(url: &str) -> Cow<'_, str> {
    let start = url.find("//").map_or(0, |slashes| slashes + 2);
    let authority = url[start..].split(['/', '?', '#']).next().unwrap_or_default();
    authority.rfind('@').map_or(url.into(), |at| [&url[..start], &url[start + at + 1..]].concat().into())
}
