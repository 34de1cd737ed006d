//! Converts payloads and results for JavaScript. A binary payload is a `Uint8Array` there; all others go through JSON.

use js_sys::{JSON, Promise, Uint8Array};
use serde::de::DeserializeOwned;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::future_to_promise;
use wingbeat_channels_client::serde_json::{self, Value, json};
use wingbeat_channels_client::{Payload, Push, PushError};

pub fn from_js<T: DeserializeOwned>(value: &JsValue) -> T {
    serde_json::from_str(&String::from(JSON::stringify(value).unwrap_throw())).unwrap_throw()
}

pub fn to_js(value: &Value) -> JsValue {
    JSON::parse(&value.to_string()).unwrap_throw()
}

pub fn payload_from_js(value: &JsValue) -> Payload {
    match value.dyn_ref::<Uint8Array>() {
        Some(bytes) => Payload::Binary(bytes.to_vec().into()),
        None => Payload::json(&from_js::<Value>(value)).unwrap_throw(),
    }
}

pub fn payload_to_js(payload: &Payload) -> JsValue {
    match payload.as_binary() {
        Some(bytes) => Uint8Array::from(&bytes[..]).into(),
        None => to_js(&payload.parse().unwrap_throw()),
    }
}

/// Resolves to the response, to `{refused: reason}`, or to `{failed: message}`.
pub fn reply_to_js(push: Push) -> Promise {
    future_to_promise(async {
        Ok(match push.await {
            Ok(response) => payload_to_js(&response),
            Err(error @ PushError::Refused { .. }) => to_js(&json!({ "refused": error.reason() })),
            Err(error) => to_js(&json!({ "failed": error.to_string() })),
        })
    })
}
