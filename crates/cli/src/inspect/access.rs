//! Access to the inspector's page: for browsers on this machine, or with a token.

use wingbeat::Endpoint;
pub(crate) use wingbeat::inspector::Access;
use wingbeat::inspector::{Inspector, RecorderOptions};

/// Minimum length of a token, in bytes. A shorter one could be guessed.
const MIN_TOKEN_BYTES: usize = 16;

/// Parses the value of `--inspect`. Without a token, only browsers on this machine have access.
pub(crate) fn access(token: &str) -> Result<Access, String> {
    match token.len() {
        0 => Ok(Access::Loopback),
        MIN_TOKEN_BYTES.. => Ok(Access::Token(token.to_owned())),
        short => Err(format!("--inspect has a token of {short} bytes, at least {MIN_TOKEN_BYTES} are needed")),
    }
}

/// Records the frames of `endpoint`, and adds the inspector's page to it.
pub(crate) fn mount(endpoint: Endpoint, access: &Access, title: &str) -> Endpoint {
    Inspector::of_server(RecorderOptions::default()).with_access(access.clone()).with_title(title).mount(endpoint)
}

/// The URL of the inspector's page. The token is in the fragment, which browsers do not send to servers.
pub(crate) fn address(place: &str, access: &Access) -> String {
    match access {
        Access::Loopback => format!("{place}/inspector"),
        Access::Token(token) => format!("{place}/inspector#token={token}"),
    }
}
