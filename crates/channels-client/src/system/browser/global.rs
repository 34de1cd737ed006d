//! The global functions that pages and web workers have in common. web-sys offers them only as methods of `Window` or
//! of a web worker's scope.

use js_sys::{Function, Promise};
use wasm_bindgen::prelude::wasm_bindgen;
use wasm_bindgen::{JsCast as _, JsValue};
use web_sys::RequestInit;
use wingbeat_websocket::hooks::redact;

use crate::error::BoxError;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_name = setTimeout)]
    pub(super) fn set_timeout(callback: &Function, millis: i32) -> JsValue;

    #[wasm_bindgen(js_name = clearTimeout)]
    pub(super) fn clear_timeout(id: &JsValue);

    pub(super) fn fetch(url: &str, init: &RequestInit) -> Promise;
}

/// The scheme, host and port of the page or web worker. A page from a file has the origin `null`.
pub(super) fn origin() -> Option<String> {
    js_sys::Reflect::get(&js_sys::global(), &"origin".into()).ok()?.as_string()
}

/// Converts an exception into an error with the exception's message. Masks the URLs that browsers quote in such
/// messages, because their params may be secrets.
pub(super) fn to_error(thrown: JsValue) -> BoxError {
    match thrown.dyn_into::<js_sys::Error>() {
        Ok(error) => {
            let message = String::from(error.message());
            message.split(' ').map(redact::url).collect::<Vec<_>>().join(" ").into()
        }
        Err(_) => "the browser reported an error without a message".into(),
    }
}
