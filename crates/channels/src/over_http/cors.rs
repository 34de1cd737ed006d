//! Responses that pages of any origin can read, and that are never cached. The mount checks the request's origin before
//! it builds such a response.

use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, CACHE_CONTROL, VARY,
};
use http::{HeaderMap, HeaderValue, StatusCode};
use wingbeat_transport::hooks::ResponseBody;

pub(crate) type Response = http::Response<ResponseBody>;

pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json; charset=utf-8");

/// The header fields that can tell the requests of two clients apart, or two requests of one client. The cache of a
/// service worker ignores `Cache-Control`, but obeys `Vary`. With `*`, its `put` would reject.
const VARYING_FIELDS: HeaderValue = HeaderValue::from_static(
    "accept, authorization, cookie, last-event-id, x-phoenix-authtoken, x-phoenix-longpoll-token",
);

/// Answers a CORS preflight. As in Phoenix, the origin has been checked before.
pub(crate) fn preflight(headers: &HeaderMap) -> Response {
    let mut response = bare(StatusCode::OK, ResponseBody::default());
    let asked: Vec<_> = headers.get_all(ACCESS_CONTROL_REQUEST_HEADERS).iter().map(HeaderValue::as_bytes).collect();
    let asked = HeaderValue::from_bytes(&asked.join(&b", "[..])).unwrap_or(HeaderValue::from_static(""));
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, asked);
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("get, post, options"));
    headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("3600"));
    response
}

/// A response with the header fields that allow any origin and forbid caching, but without a content type.
pub(crate) fn bare(status: StatusCode, body: ResponseBody) -> Response {
    let mut response = http::Response::new(body);
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, HeaderValue::from_static("*"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(VARY, VARYING_FIELDS);
    response
}
