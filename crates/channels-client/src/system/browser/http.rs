//! HTTP requests to one URL, by `fetch`.

use js_sys::Uint8Array;
use wasm_bindgen::JsCast as _;
use wasm_bindgen_futures::JsFuture;
use web_sys::{AbortController, Headers, RequestCache, RequestInit, Response};

use super::global::{fetch, to_error};
use super::network::Network;
use crate::error::BoxError;

pub(crate) struct HttpClient {
    url: String,
    headers: Headers,
}

/// Aborts a request when its future is dropped.
struct AbortOnDrop(AbortController);

impl HttpClient {
    /// Each request will have the header `fields`.
    pub(crate) fn new(_: Network, url: &str, fields: &[(&'static str, &str)]) -> Result<Self, BoxError> {
        let headers = Headers::new().map_err(to_error)?;
        for (name, value) in fields {
            // The message of the exception may show the value, which may be a token.
            headers.set(name, value).map_err(|_| format!("the value of {name} is not allowed in a header"))?;
        }
        Ok(Self { url: url.to_owned(), headers })
    }

    /// Appends `query` to the URL, and sends a POST with the content type and text of `body`, or else a GET. Returns
    /// the body of the response. Dropping the future aborts the request.
    pub(crate) async fn request(&self, query: &str, body: Option<(&'static str, String)>) -> Result<Vec<u8>, BoxError> {
        let abort = AbortOnDrop(AbortController::new().map_err(to_error)?);
        let headers = Headers::new_with_headers(&self.headers).map_err(to_error)?;
        let init = RequestInit::new();
        if let Some((content_type, body)) = body {
            headers.set("content-type", content_type).map_err(to_error)?;
            init.set_method("POST");
            init.set_body(&body.into());
        }
        init.set_headers(&headers);
        init.set_signal(Some(&abort.0.signal()));
        // Two polls can have the same URL, but never the same response.
        init.set_cache(RequestCache::NoStore);
        let response = JsFuture::from(fetch(&format!("{}{query}", self.url), &init)).await.map_err(to_error)?;
        let body = response.unchecked_into::<Response>().array_buffer().map_err(to_error)?;
        Ok(Uint8Array::new(&JsFuture::from(body).await.map_err(to_error)?).to_vec())
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
