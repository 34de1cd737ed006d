//! Says what the backend has answered instead of a success, and what that probably means. The body of the response is
//! not shown, because error pages repeat the URL, which may hold a secret.

use axum::http::Response;
use wingbeat::client::hooks::redirect_target;

pub(super) fn explain(response: &Response<()>) -> String {
    let status = response.status();
    let target = redirect_target(response).map(|target| format!(" to {}", hide_keys(&target))).unwrap_or_default();
    let meaning = match status.as_u16() {
        300..=399 => {
            "; the server follows no redirect: give --webhook the final address, or if that is a login page, exempt \
             the route from the login"
        }
        // nginx reports plain HTTP on a TLS port, and a missing client certificate, with this status.
        400 => {
            "; the backend probably rejects the signature: check --webhook-secret and the clocks, and verify the raw \
             body; or it does not accept the URL's host or scheme, or requires a client certificate"
        }
        401 | 403 => {
            "; the route probably requires a login or a CSRF token, or rejects the signature: exempt it from both, and \
             check --webhook-secret and the clocks"
        }
        404 => "; the backend has no such route: check the path in --webhook",
        405 | 501 => "; the route does not accept POST: check its method, and the path in --webhook",
        407 => "; a proxy on the way wants a user and a password",
        415 => "; the route must accept application/json",
        // Laravel and Rails answer so if a CSRF token is missing.
        419 | 422 => "; the route probably requires a CSRF token, or expects other fields in the body",
        429 => "; exempt the route from the backend's rate limit",
        502..=504 => "; a gateway probably cannot reach the backend",
        500..=599 => "; the backend has failed: see its log",
        _ => "",
    };
    format!("expected a status from 200 to 299, found {status}{target}{meaning}")
}

/// Hides the segments of the path that are no plain words. A redirect often repeats the webhook's path, in which some
/// services have a key.
fn hide_keys(url: &str) -> String {
    const MAX_WORD_BYTES: usize = 20;
    /// A segment such as `v1` is too short for a key.
    const MAX_SHORT_BYTES: usize = 3;

    let (address, query) = url.split_at(url.find(['?', '#']).unwrap_or(url.len()));
    let is_word = |segment: &str| {
        let has_only_letters = segment.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_.".contains(&byte));
        segment.len() <= MAX_SHORT_BYTES || (segment.len() <= MAX_WORD_BYTES && has_only_letters)
    };
    // In `https://host/path`, the path begins with the fourth segment.
    let path_begins_at = if address.split('/').nth(1) == Some("") { 3 } else { 0 };
    let show = |(index, segment)| if index < path_begins_at || is_word(segment) { segment } else { "***" };
    Vec::from_iter(address.split('/').enumerate().map(show)).join("/") + query
}
