//! Serves the browser client. `/wingbeat.js` is one file, because during a deploy the imports of a page could reach
//! nodes of two releases.

use std::hash::Hasher as _;
use std::io::Write as _;
use std::sync::OnceLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use fnv::FnvHasher;
use http::header::{
    ACCEPT_ENCODING, ACCESS_CONTROL_ALLOW_ORIGIN, ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG,
    IF_NONE_MATCH, VARY,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use wingbeat_transport::Server;
use wingbeat_transport::mount::{Answer, Mount, Request};

/// The browser client, which `cargo xtask client-types` bundles from the folder `js`.
pub const BUNDLE: &str = include_str!("generated/wingbeat.js");

/// Mounts the browser client.
pub(crate) fn mount(server: Server) -> Server {
    server.mount("/wingbeat.js", Module::new(BUNDLE))
}

struct Module {
    plain: Representation,
    /// The first request that accepts gzip compresses the file.
    gzipped: OnceLock<Representation>,
}

/// The bytes of a file in one encoding.
struct Representation {
    body: Bytes,
    /// A hash of the body in quotes, so all nodes of a release agree on it.
    etag: String,
}

impl Module {
    fn new(text: &'static str) -> Self {
        Self { plain: Representation::new(Bytes::from_static(text.as_bytes())), gzipped: OnceLock::new() }
    }

    fn gzipped(&self) -> &Representation {
        self.gzipped.get_or_init(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            let body = encoder.write_all(&self.plain.body).and_then(|()| encoder.finish());
            Representation::new(body.expect("a vector takes every write").into())
        })
    }
}

impl Representation {
    fn new(body: Bytes) -> Self {
        let mut hasher = FnvHasher::default();
        hasher.write(&body);
        Self { body, etag: format!("\"{:016x}\"", hasher.finish()) }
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
        if !matches!(request.head.method, Method::GET | Method::HEAD) {
            *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            return Answer::Respond(response);
        }
        let is_gzipped = accepts_gzip(&request.head.headers);
        let file = if is_gzipped { self.gzipped() } else { &self.plain };
        if file.is_cached(&request) {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
        } else {
            // For HEAD, the server sends only the length of the body.
            *response.body_mut() = file.body.clone();
            if is_gzipped {
                response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            }
        }
        let headers = response.headers_mut();
        headers.insert(ETAG, HeaderValue::from_str(&file.etag).expect("the tag is ASCII"));
        headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/javascript; charset=utf-8"));
        // Make browsers check for a new version each time, so that no page uses an outdated client with a new server.
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        headers.insert("x-content-type-options", HeaderValue::from_static("nosniff"));
        // A page of another origin can import a module only with this header field. Any origin is allowed, because the
        // files are public.
        headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
        Answer::Respond(response)
    }
}

/// Whether `Accept-Encoding` gives gzip, or else `*`, a weight above 0 (RFC 9110 §12.5.3).
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepts = |wanted: &str| {
        let lists = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
        lists.flat_map(|list| list.split(',')).find_map(|entry| {
            let (coding, weight) = entry.split_once(';').unwrap_or((entry, "q=1"));
            let weight = weight.trim().strip_prefix(['q', 'Q']).and_then(|rest| rest.strip_prefix('='));
            let is_accepted = weight.is_some_and(|weight| weight.parse::<f32>().is_ok_and(|weight| weight > 0.0));
            coding.trim().eq_ignore_ascii_case(wanted).then_some(is_accepted)
        })
    };
    accepts("gzip").or_else(|| accepts("*")).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_needs_a_weight_above_zero() {
        let accepts = |list| accepts_gzip(&HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static(list))]));
        for list in ["gzip", "deflate, gzip, br", "GZIP ; Q=0.001", "*", "*;q=0, gzip"] {
            assert!(accepts(list), "{list}");
        }
        for list in ["", "identity", "br, gzipped", "gzip;q=0", "gzip; q=0.000", "*, gzip;q=0", "*;q=0", "gzip;q=x"] {
            assert!(!accepts(list), "{list}");
        }
    }
}
