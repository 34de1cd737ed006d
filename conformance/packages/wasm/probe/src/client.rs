//! A socket, for JavaScript.

use std::rc::Rc;
use std::time::Duration;

use js_sys::{Function, Promise};
use serde::Deserialize;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::{JsFuture, future_to_promise};
use wingbeat_channels_client::serde_json::{Value, json};
use wingbeat_channels_client::{ClientSocketOptions, CloseCode, Delays, Socket, Transport};

use crate::report::Report;
use crate::room::Room;
use crate::value::{from_js, payload_from_js};

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
struct Options {
    long_poll: bool,
    params: Value,
    token: Option<String>,
    fallback_ms: Option<u64>,
    heartbeat_ms: Option<u64>,
    timeout_ms: Option<u64>,
}

#[wasm_bindgen]
pub struct Client {
    socket: Socket,
    report: Rc<Report>,
}

#[wasm_bindgen]
impl Client {
    #[wasm_bindgen(constructor)]
    pub fn new(url: &str, options: &JsValue, report: Function) -> Result<Self, JsError> {
        let socket = Socket::connect(url, from_js::<Options>(options).for_socket())?;
        let report = Rc::new(Report(report));
        let (opens, closes, errors) = (report.clone(), report.clone(), report.clone());
        socket.on_open(move || opens.send("open", &Value::Null));
        socket.on_close(move |end| closes.send("close", &json!([end.code.value(), end.reason])));
        socket.on_error(move |error| errors.send("error", &json!(error.to_string())));
        Ok(Self { socket, report })
    }

    pub fn channel(&self, topic: &str, payload: &JsValue) -> Room {
        Room::new(self.socket.channel(topic, payload_from_js(payload)), self.report.clone())
    }

    pub fn disconnect(&self, code: u16, reason: String) -> Promise {
        let socket = self.socket.clone();
        future_to_promise(async move {
            socket.disconnect_with(CloseCode::new(code).unwrap_throw(), &reason).await;
            Ok(JsValue::UNDEFINED)
        })
    }
}

impl Options {
    fn for_socket(self) -> ClientSocketOptions {
        let mut options = ClientSocketOptions::default()
            .with_params(self.params)
            .with_reconnect(Delays::new([Duration::from_millis(20)]));
        if let Some(after) = self.fallback_ms.map(Duration::from_millis) {
            options = options.with_long_poll_fallback(after);
        }
        if let Some(timeout) = self.timeout_ms.map(Duration::from_millis) {
            options = options.with_timeout(timeout);
        }
        if self.long_poll {
            options = options.with_transport(Transport::LongPoll);
        }
        if let Some(time) = self.heartbeat_ms.map(Duration::from_millis) {
            options = options.with_heartbeat(time, time);
        }
        if let Some(token) = self.token.map(Rc::new) {
            // Like a function that fetches a token, this one awaits a promise, and its future is not `Send`.
            options = options.with_auth_token_from(move || {
                let fetching = JsFuture::from(Promise::resolve(&JsValue::from_str(&token)));
                async { fetching.await.ok().and_then(|token| token.as_string()).ok_or("there is no token") }
            });
        }
        options
    }
}
