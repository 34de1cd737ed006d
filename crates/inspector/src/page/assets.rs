//! Serves the files of the page, which need no build step. If [`Access`](super::Access) is a token, anybody can load
//! these files without it, so they must contain no recorded data.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, REFERRER_POLICY};
use http::header::{X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS};
use http::{HeaderValue, Method, Response, StatusCode};
use wingbeat_transport::Server;
use wingbeat_transport::mount::{Answer, Mount, Request};

use super::access::AccessRequest;
use super::{PATH, PageContext};

/// The content security policy: only files of this server, no inline scripts, and no embedding in other pages.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const PAGE: &str = include_str!("../ui/index.html");

/// Name and content of each file of the page, except `index.html`.
const FILES: &[(&str, &str)] = &[
    ("actions.js", include_str!("../ui/actions.js")),
    ("address.js", include_str!("../ui/address.js")),
    ("app.css", include_str!("../ui/app.css")),
    ("app.js", include_str!("../ui/app.js")),
    ("cells.js", include_str!("../ui/cells.js")),
    ("chart.js", include_str!("../ui/chart.js")),
    ("completion.js", include_str!("../ui/completion.js")),
    ("composer.js", include_str!("../ui/composer.js")),
    ("confirm.js", include_str!("../ui/confirm.js")),
    ("connection.js", include_str!("../ui/connection.js")),
    ("detail.css", include_str!("../ui/detail.css")),
    ("detail.js", include_str!("../ui/detail.js")),
    ("drawing.js", include_str!("../ui/drawing.js")),
    ("element.js", include_str!("../ui/element.js")),
    ("faults.js", include_str!("../ui/faults.js")),
    ("feed.js", include_str!("../ui/feed.js")),
    ("figures.js", include_str!("../ui/figures.js")),
    ("filter.js", include_str!("../ui/filter.js")),
    ("focus.js", include_str!("../ui/focus.js")),
    ("frame.js", include_str!("../ui/frame.js")),
    ("frames.js", include_str!("../ui/frames.js")),
    ("grid.js", include_str!("../ui/grid.js")),
    ("header.js", include_str!("../ui/header.js")),
    ("held.js", include_str!("../ui/held.js")),
    ("hex.js", include_str!("../ui/hex.js")),
    ("json.js", include_str!("../ui/json.js")),
    ("keys.js", include_str!("../ui/keys.js")),
    ("lines.js", include_str!("../ui/lines.js")),
    ("link.js", include_str!("../ui/link.js")),
    ("list.js", include_str!("../ui/list.js")),
    ("opened.js", include_str!("../ui/opened.js")),
    ("outgoing.js", include_str!("../ui/outgoing.js")),
    ("payload.js", include_str!("../ui/payload.js")),
    ("poll.js", include_str!("../ui/poll.js")),
    ("rates.js", include_str!("../ui/rates.js")),
    ("recording.js", include_str!("../ui/recording.js")),
    ("session.js", include_str!("../ui/session.js")),
    ("sockets.js", include_str!("../ui/sockets.js")),
    ("tabs.js", include_str!("../ui/tabs.js")),
    ("topics.js", include_str!("../ui/topics.js")),
    ("tree.js", include_str!("../ui/tree.js")),
    ("wing.svg", include_str!("../ui/wing.svg")),
];

/// Mounts the page and its files.
pub(super) fn mount(server: Server, context: &Arc<PageContext>) -> Server {
    let file = |text, kind| File { text, kind, context: context.clone() };
    let server = server.mount(PATH, file(PAGE, "text/html; charset=utf-8"));
    FILES.iter().fold(server, |server, (name, text)| server.mount(&format!("{PATH}/{name}"), file(text, kind_of(name))))
}

fn kind_of(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    }
}

struct File {
    text: &'static str,
    kind: &'static str,
    context: Arc<PageContext>,
}

impl Mount for File {
    fn handle_request(&self, request: Request) -> Answer {
        Answer::Respond(self.answer(&request))
    }
}

impl File {
    fn answer(&self, request: &Request) -> Response<Bytes> {
        let mut response = Response::new(Bytes::new());
        let headers = &request.head.headers;
        // Over HTTP/2 the target contains the host (RFC 9113 §8.3.1).
        let authority = request.head.uri.authority().map(http::uri::Authority::as_str);
        let visitor = AccessRequest {
            peer: request.peer_addr,
            host: authority.or_else(|| headers.get(HOST)?.to_str().ok()),
            is_forwarded: headers.keys().any(|name| {
                name.as_str().starts_with("x-forwarded") || matches!(name.as_str(), "forwarded" | "via" | "x-real-ip")
            }),
        };
        if !self.context.access.allows_page(&visitor) {
            *response.status_mut() = StatusCode::FORBIDDEN;
            *response.body_mut() = "the inspector is for browsers on this machine".into();
            return response;
        }
        if request.head.method != Method::GET {
            *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
            return response;
        }
        *response.body_mut() = Bytes::from_static(self.text.as_bytes());
        for (name, value) in [
            (CONTENT_TYPE, self.kind),
            // Browsers must not use an old page with a new server.
            (CACHE_CONTROL, "no-cache"),
            (CONTENT_SECURITY_POLICY, POLICY),
            (REFERRER_POLICY, "no-referrer"),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (X_FRAME_OPTIONS, "DENY"),
        ] {
            response.headers_mut().insert(name, HeaderValue::from_static(value));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without this test, a module that is missing from `FILES` would only be noticed in a browser.
    #[test]
    fn every_file_is_served() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/src/ui");
        let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
        let wanted = files.filter(|name| [".js", ".css", ".svg"].iter().any(|end| name.ends_with(end)));
        let mut wanted: Vec<_> = wanted.collect();
        wanted.sort();
        let served: Vec<_> = FILES.iter().map(|(name, _)| *name).collect();
        assert_eq!(served, wanted);
    }
}
