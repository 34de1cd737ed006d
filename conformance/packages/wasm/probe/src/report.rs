//! The test's function, to which all callbacks of one client report.

use js_sys::Function;
use wasm_bindgen::{JsValue, UnwrapThrowExt as _};
use wingbeat_channels_client::serde_json::Value;

use crate::value::to_js;

pub struct Report(pub Function);

impl Report {
    pub fn send(&self, name: &str, value: &Value) {
        self.0.call2(&JsValue::NULL, &name.into(), &to_js(value)).unwrap_throw();
    }
}

/// Tells the test that the client has dropped the last callback.
impl Drop for Report {
    fn drop(&mut self) {
        self.send("released", &Value::Null);
    }
}
