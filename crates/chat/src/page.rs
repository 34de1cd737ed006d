//! Serves the page of the chat. Its files are embedded in the binary, and it loads nothing from other servers.

use axum::Router;
use axum::http::HeaderName;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::IntoResponse;
use axum::routing::get;

/// Path, media type and content of each file.
const FILES: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/page/chat.css", "text/css; charset=utf-8", include_str!("page/chat.css")),
    ("/page/wing.svg", "image/svg+xml", include_str!("page/wing.svg")),
    ("/page/chat.js", "text/javascript; charset=utf-8", include_str!("page/chat.js")),
    ("/page/idle.js", "text/javascript; charset=utf-8", include_str!("page/idle.js")),
    ("/page/log.js", "text/javascript; charset=utf-8", include_str!("page/log.js")),
    ("/page/outbox.js", "text/javascript; charset=utf-8", include_str!("page/outbox.js")),
    ("/page/people.js", "text/javascript; charset=utf-8", include_str!("page/people.js")),
    ("/page/composer.js", "text/javascript; charset=utf-8", include_str!("page/composer.js")),
    ("/page/saved.js", "text/javascript; charset=utf-8", include_str!("page/saved.js")),
    ("/page/topic.js", "text/javascript; charset=utf-8", include_str!("page/topic.js")),
    ("/page/topics.js", "text/javascript; charset=utf-8", include_str!("page/topics.js")),
    ("/page/session.js", "text/javascript; charset=utf-8", include_str!("page/session.js")),
    ("/page/typing.js", "text/javascript; charset=utf-8", include_str!("page/typing.js")),
];

/// The content security policy: only scripts and styles from this server, no inline ones, no embedding in other pages,
/// and no conversion of text to HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

/// Serves the page at `/`, and its other files.
pub(crate) fn router() -> Router {
    FILES.iter().fold(Router::new(), |router, (path, media_type, content)| {
        router.route(path, get(async move || file(media_type, content)))
    })
}

fn file(media_type: &'static str, content: &'static str) -> impl IntoResponse {
    let headers: [(HeaderName, &str); 5] = [
        (CONTENT_TYPE, media_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
        // Browsers must not mix files of this version with cached ones of an earlier version.
        (CACHE_CONTROL, "no-cache"),
    ];
    (headers, content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_holds_nothing_that_its_policy_forbids() {
        let (_, _, html) = FILES[0];
        for inline in ["<style", " style=", "javascript:", " onclick=", " onload=", "<script>"] {
            assert!(!html.contains(inline), "{inline}");
        }
        for (path, _, content) in FILES.iter().filter(|(path, ..)| path.ends_with(".js")) {
            for markup in ["innerHTML", "insertAdjacentHTML", "document.write", "eval("] {
                assert!(!content.contains(markup), "{path}: {markup}");
            }
        }
    }

    #[test]
    fn all_referenced_files_are_served() {
        let here = |path: &str| path.starts_with("/wingbeat") || FILES.iter().any(|(file, ..)| *file == path);
        for (path, _, content) in FILES {
            for before in ["src=\"", "href=\"", "from \""] {
                for reference in content.split(before).skip(1).filter_map(|rest| rest.split('"').next()) {
                    let asked = reference.strip_prefix('.').map_or(reference.to_owned(), |name| format!("/page{name}"));
                    assert!(here(&asked), "{path} asks for {asked}");
                }
            }
        }
    }
}
