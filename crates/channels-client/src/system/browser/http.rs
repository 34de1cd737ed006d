//! HTTP requests to one URL, by `fetch`.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use js_sys::{Date, Uint8Array};
use wasm_bindgen::JsCast as _;
use wasm_bindgen_futures::JsFuture;
use web_sys::{
    AbortController, Headers, ReadableStreamDefaultReader, ReadableStreamReadResult, RequestCache, RequestInit,
    Response,
};

use super::global::{fetch, to_error};
use super::network::NetworkOptions;
use super::task::random_seed;
use super::time::timeout;
use crate::error::BoxError;
use crate::system::http_post::HttpPost;
use crate::system::http_response::HttpResponse;

pub(crate) struct HttpClient {
    url: String,
    headers: Headers,
    /// The number of the next GET. It starts at a random value, so that no two sessions share a number.
    polls: AtomicU64,
}

/// Aborts a request when its future is dropped.
struct AbortOnDrop(AbortController);

impl HttpClient {
    /// A service worker can answer a GET from its cache, whatever the request and the response say.
    pub(crate) const MAY_MEET_A_CACHE: bool = true;

    /// Creates a client for `url`. It sends `fields` as headers with each request.
    pub(crate) fn new(_: NetworkOptions, url: &str, fields: &[(&'static str, &str)]) -> Result<Self, BoxError> {
        let headers = Headers::new().map_err(to_error)?;
        for (name, value) in fields {
            // Do not use the exception's message: it may show the header's value, which may be a token.
            headers.set(name, value).map_err(|_| format!("the value of {name} is not allowed in a header"))?;
        }
        Ok(Self { url: url.to_owned(), headers, polls: AtomicU64::new(random_seed()) })
    }

    /// Appends `query` to the URL, and sends `post`, or else a GET. Fails if the server sends nothing for `limit`.
    /// Dropping the future aborts the request.
    pub(crate) async fn request(
        &self,
        query: &str,
        post: Option<HttpPost>,
        limit: Duration,
        note_progress: impl Fn(),
    ) -> Result<HttpResponse, BoxError> {
        let abort = AbortOnDrop(AbortController::new().map_err(to_error)?);
        let headers = Headers::new_with_headers(&self.headers).map_err(to_error)?;
        let init = RequestInit::new();
        let mut head_limit = limit;
        if let Some(HttpPost { content_type, accept, body, upload_time }) = post {
            headers.set("content-type", content_type).map_err(to_error)?;
            headers.set("accept", &accept).map_err(to_error)?;
            head_limit = limit.saturating_add(upload_time);
            init.set_method("POST");
            init.set_body(&body.into());
        } else {
            // Two GETs can have the same URL, and a service worker may ignore the query. A Wingbeat server names this
            // header in `Vary`, so the service worker does not answer the second GET from its cache.
            let number = self.polls.fetch_add(1, Ordering::Relaxed);
            headers.set("accept", &format!("application/json; poll={number}")).map_err(to_error)?;
        }
        init.set_headers(&headers);
        init.set_signal(Some(&abort.0.signal()));
        // Bypass the browser's cache: two polls can have the same URL, but each needs a new response.
        init.set_cache(RequestCache::NoStore);
        let response = JsFuture::from(fetch(&format!("{}{query}", self.url), &init));
        let response: Response = timeout(head_limit, response).await?.map_err(to_error)?.unchecked_into();
        let body = read_body(&response, limit, note_progress).await?;
        Ok(HttpResponse { status: response.status(), retry_after: retry_after(&response), body })
    }
}

/// Each part of the body restarts the timeout, so that large messages arrive on a slow link.
async fn read_body(response: &Response, limit: Duration, note_progress: impl Fn()) -> Result<Vec<u8>, BoxError> {
    let mut bytes = Vec::new();
    let Some(body) = response.body() else { return Ok(bytes) };
    let reader: ReadableStreamDefaultReader = body.get_reader().unchecked_into();
    loop {
        let read = timeout(limit, JsFuture::from(reader.read())).await?.map_err(to_error)?;
        let read: ReadableStreamReadResult = read.unchecked_into();
        if read.get_done() == Some(true) {
            return Ok(bytes);
        }
        note_progress();
        bytes.extend(read.get_value().unchecked_into::<Uint8Array>().to_vec());
    }
}

/// Reads the header `Retry-After`, which has a number of seconds or a date (RFC 9110 §10.2.3).
fn retry_after(response: &Response) -> Option<Duration> {
    let value = response.headers().get("retry-after").ok()??;
    if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Duration::from_secs(value.parse().unwrap_or(u64::MAX)));
    }
    let millis = Date::parse(&value) - Date::now();
    // For a date in the past, `millis` is negative, and the cast turns it into 0.
    (!millis.is_nan()).then(|| Duration::from_millis(millis as u64))
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
