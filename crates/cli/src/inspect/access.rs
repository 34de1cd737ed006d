//! Access to the inspector's page: with a generated token for this machine, or with the user's token.

use wingbeat::Endpoint;
pub(crate) use wingbeat::inspector::Access;
use wingbeat::inspector::hooks::{generate_access, page_url};
use wingbeat::inspector::{Inspector, RecorderOptions};

/// Minimum length of a token, in bytes. A shorter one could be guessed.
const MIN_TOKEN_BYTES: usize = 16;

/// Parses the value of `--inspect`. Without a token, this generates one that works only from this machine.
pub(crate) fn access(token: &str) -> Result<Access, String> {
    match token.len() {
        0 => Ok(generate_access()),
        MIN_TOKEN_BYTES.. => Ok(Access::Token(token.to_owned())),
        short => Err(format!("--inspect has a token of {short} bytes, at least {MIN_TOKEN_BYTES} are needed")),
    }
}

/// Records the frames of `endpoint`, and adds the inspector's page to it.
pub(crate) fn mount(endpoint: Endpoint, access: &Access, title: &str) -> Endpoint {
    Inspector::of_server(RecorderOptions::default()).with_access(access.clone()).with_title(title).mount(endpoint)
}

/// The URL of the inspector's page. A token that the user has chosen is left out if it `is_secret`.
pub(crate) fn address(place: &str, access: &Access, is_secret: bool) -> String {
    match access {
        Access::Token(_) if is_secret => page_url(&Access::Token("TOKEN".into()), place),
        _ => page_url(access, place),
    }
}
