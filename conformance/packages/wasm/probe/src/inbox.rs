//! The guide's program with a token function. A test checks that the guide has the same `follow_inbox`.

use js_sys::Function;
use wasm_bindgen::prelude::*;
use wingbeat_channels_client::serde_json::json;
use wingbeat_channels_client::{BoxError, ClientSocketOptions, EventError, HistoryOptions, RawEvent, Socket};

use crate::value::payload_to_js;

#[wasm_bindgen]
extern "C" {
    /// The page's function, which asks the backend for a token.
    #[wasm_bindgen(catch, js_name = fetchToken)]
    async fn fetch_token_in_page() -> Result<JsValue, JsValue>;
}

async fn fetch_token() -> Result<String, String> {
    let token = fetch_token_in_page().await.map_err(|error| format!("{error:?}"))?;
    token.as_string().ok_or_else(|| format!("expected a string as the token, got {token:?}"))
}

async fn follow_inbox(url: &str, show: impl Fn(Result<RawEvent, EventError>)) -> Result<(), BoxError> {
    let options = ClientSocketOptions::default().with_auth_token_from(fetch_token);
    let socket = Socket::connect(url, options)?;
    let history = HistoryOptions::default().with_last(20);
    let inbox = socket.channel("inbox:7", json!({})).with_history(history);
    let mut events = inbox.events::<RawEvent>();
    inbox.join(); // not awaited: the channel keeps trying while the server is down
    while let Some(event) = events.recv().await {
        show(event); // after `EventError::Gap`, load the inbox from your backend
    }
    Ok(())
}

/// Calls `show` with the name and the payload of each event, or with `error` and its message.
#[wasm_bindgen(js_name = followInbox)]
pub async fn follow_inbox_for_page(url: &str, show: Function) -> Result<(), JsError> {
    let show = |event: Result<RawEvent, EventError>| {
        let (name, payload) = match event {
            Ok(RawEvent { event, payload }) => (event.into(), payload_to_js(&payload)),
            Err(error) => ("error".into(), error.to_string().into()),
        };
        show.call2(&JsValue::NULL, &name, &payload).unwrap_throw();
    };
    follow_inbox(url, show).await.map_err(|error| JsError::new(&error.to_string()))
}
