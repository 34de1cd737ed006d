//! Serves the browser client. `/wingbeat.js` is one file, because during a deploy the imports of a page could reach
//! nodes of two releases. The modules from which it is made are served under `/wingbeat/`.

use std::hash::Hasher as _;

use bytes::Bytes;
use fnv::FnvHasher;
use http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, ALLOW, CACHE_CONTROL, CONTENT_TYPE, ETAG, IF_NONE_MATCH};
use http::{HeaderValue, Method, StatusCode};
use wingbeat_transport::{Answer, Mount, Request, Server};

/// Path and text of every module of the browser client.
pub const MODULES: &[(&str, &str)] = &[
    ("/wingbeat.js", include_str!("../../js/wingbeat.js")),
    ("/wingbeat/backoff.js", include_str!("../../js/wingbeat/backoff.js")),
    ("/wingbeat/base64.js", include_str!("../../js/wingbeat/base64.js")),
    ("/wingbeat/callbacks.js", include_str!("../../js/wingbeat/callbacks.js")),
    ("/wingbeat/channel.js", include_str!("../../js/wingbeat/channel.js")),
    ("/wingbeat/connector.js", include_str!("../../js/wingbeat/connector.js")),
    ("/wingbeat/deadline.js", include_str!("../../js/wingbeat/deadline.js")),
    ("/wingbeat/fallback.js", include_str!("../../js/wingbeat/fallback.js")),
    ("/wingbeat/follow.js", include_str!("../../js/wingbeat/follow.js")),
    ("/wingbeat/heartbeat.js", include_str!("../../js/wingbeat/heartbeat.js")),
    ("/wingbeat/json.js", include_str!("../../js/wingbeat/json.js")),
    ("/wingbeat/log.js", include_str!("../../js/wingbeat/log.js")),
    ("/wingbeat/login.js", include_str!("../../js/wingbeat/login.js")),
    ("/wingbeat/longpoll.js", include_str!("../../js/wingbeat/longpoll.js")),
    ("/wingbeat/outage.js", include_str!("../../js/wingbeat/outage.js")),
    ("/wingbeat/page.js", include_str!("../../js/wingbeat/page.js")),
    ("/wingbeat/params.js", include_str!("../../js/wingbeat/params.js")),
    ("/wingbeat/presence.js", include_str!("../../js/wingbeat/presence.js")),
    ("/wingbeat/push.js", include_str!("../../js/wingbeat/push.js")),
    ("/wingbeat/refusal.js", include_str!("../../js/wingbeat/refusal.js")),
    ("/wingbeat/renewal.js", include_str!("../../js/wingbeat/renewal.js")),
    ("/wingbeat/request.js", include_str!("../../js/wingbeat/request.js")),
    ("/wingbeat/rights.js", include_str!("../../js/wingbeat/rights.js")),
    ("/wingbeat/serializer.js", include_str!("../../js/wingbeat/serializer.js")),
    ("/wingbeat/socket.js", include_str!("../../js/wingbeat/socket.js")),
    ("/wingbeat/timer.js", include_str!("../../js/wingbeat/timer.js")),
    ("/wingbeat/token.js", include_str!("../../js/wingbeat/token.js")),
    ("/wingbeat/transport.js", include_str!("../../js/wingbeat/transport.js")),
];

/// All modules in one file, which `cargo xtask client-types` writes.
const BUNDLE: &str = include_str!("../../js/generated/wingbeat.js");

/// Mounts the bundle and the modules.
pub(crate) fn mount(server: Server) -> Server {
    MODULES.iter().fold(server, |server, &(path, text)| {
        server.mount(path, Module::new(if path == "/wingbeat.js" { BUNDLE } else { text }))
    })
}

struct Module {
    text: &'static str,
    /// A hash of the text in quotes, so all nodes of a release agree on it.
    etag: String,
}

impl Module {
    fn new(text: &'static str) -> Self {
        let mut hasher = FnvHasher::default();
        hasher.write(text.as_bytes());
        Self { text, etag: format!("\"{:016x}\"", hasher.finish()) }
    }

    /// A proxy that compresses the file marks its tag as weak, and a cache may list several tags (RFC 9110 §13.1.2).
    fn is_cached(&self, request: &Request) -> bool {
        let mut lists = request.head.headers.get_all(IF_NONE_MATCH).iter().filter_map(|value| value.to_str().ok());
        lists.any(|tags| tags == "*" || tags.contains(&self.etag))
    }
}

impl Mount for Module {
    fn handle_request(&self, request: Request) -> Answer {
        let mut response = http::Response::new(Bytes::new());
        match request.head.method {
            Method::GET => {
                if self.is_cached(&request) {
                    *response.status_mut() = StatusCode::NOT_MODIFIED;
                } else {
                    *response.body_mut() = Bytes::from_static(self.text.as_bytes());
                }
                let headers = response.headers_mut();
                headers.insert(ETAG, HeaderValue::from_str(&self.etag).expect("the tag is ASCII"));
                headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/javascript; charset=utf-8"));
                // Make browsers check for a new version each time, so that no page uses an outdated client with a new
                // server.
                headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
                headers.insert("x-content-type-options", HeaderValue::from_static("nosniff"));
                // A page of another origin can import a module only with this header field. Any origin is allowed,
                // because the files are public.
                headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
            }
            _ => {
                *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
                response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
            }
        }
        Answer::Respond(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If a module imported a file that is not served, the error would appear only in a browser.
    #[test]
    fn every_import_is_served() {
        let mut imports = 0;
        for (path, text) in MODULES {
            let folder = &path[..=path.rfind('/').unwrap()];
            for (_, rest) in text.match_indices("from \"./").map(|(at, found)| text.split_at(at + found.len())) {
                let import = &rest[..rest.find('"').unwrap()];
                let target = format!("{folder}{import}");
                assert!(MODULES.iter().any(|(path, _)| *path == target), "{path} imports {target}");
                imports += 1;
            }
        }
        assert!(imports >= MODULES.len() - 1);
    }
}
