//! A channel and its stream of events, for JavaScript.

use std::rc::Rc;

use js_sys::{Array, Promise};
use wasm_bindgen::prelude::*;
use wingbeat_channels_client::serde_json::{Value, json};
use wingbeat_channels_client::{Channel, Events, HistoryOptions, Presence, RawEvent};

use crate::report::Report;
use crate::value::{payload_from_js, payload_to_js, reply_to_js};

#[wasm_bindgen]
pub struct Room {
    channel: Channel,
    report: Rc<Report>,
    _presence: Presence,
}

impl Room {
    pub fn new(channel: Channel, report: Rc<Report>) -> Self {
        let presence = Presence::new(&channel);
        let (syncs, errors, closes) = (report.clone(), report.clone(), report.clone());
        presence.on_sync(move |presences| syncs.send("presence", &json!(Vec::from_iter(presences.keys()))));
        channel.on_error(move |error| errors.send("channel error", &json!(error.to_string())));
        channel.on_close(move || closes.send("channel close", &Value::Null));
        Self { channel, report, _presence: presence }
    }
}

#[wasm_bindgen]
impl Room {
    #[wasm_bindgen(js_name = withHistory)]
    pub fn with_history(self) -> Self {
        let report = self.report.clone();
        self.channel.on_history(move |state| report.send("history", &json!(format!("{state:?}"))));
        Self { channel: self.channel.with_history(HistoryOptions::default()), ..self }
    }

    pub fn join(&self) -> Promise {
        reply_to_js(self.channel.join())
    }

    pub fn push(&self, event: &str, payload: &JsValue) -> Promise {
        reply_to_js(self.channel.push(event, payload_from_js(payload)))
    }

    pub fn leave(&self) -> Promise {
        reply_to_js(self.channel.leave())
    }

    pub fn events(&self) -> Reader {
        Reader(self.channel.events())
    }
}

#[wasm_bindgen]
pub struct Reader(Events);

#[wasm_bindgen]
impl Reader {
    /// Resolves to the event and its payload, or to `undefined` when the channel is closed.
    pub async fn next(&mut self) -> Result<Option<Array>, JsError> {
        let next = self.0.recv().await.transpose()?;
        Ok(next.map(|RawEvent { event, payload }| Array::of2(&event.into(), &payload_to_js(&payload))))
    }
}
