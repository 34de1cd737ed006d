//! Hints of the browser that the connection may be dead: the network is back, or the page wakes up.

use std::rc::Rc;

use js_sys::Reflect;
use tokio::sync::Notify;
use wasm_bindgen::closure::Closure;
use wasm_bindgen::{JsCast as _, JsValue};
use web_sys::EventTarget;

pub(crate) struct Hints {
    hinted: Rc<Notify>,
    listener: Closure<dyn FnMut()>,
}

impl Hints {
    pub(crate) fn watch() -> Self {
        let hinted = Rc::new(Notify::new());
        let notify = hinted.clone();
        let listener: Closure<dyn FnMut()> = Closure::new(move || {
            if !property(&document(), "hidden").is_truthy() {
                notify.notify_one();
            }
        });
        for (target, event) in events() {
            let _ = target.add_event_listener_with_callback(event, listener.as_ref().unchecked_ref());
        }
        Self { hinted, listener }
    }

    /// Waits for the next hint. Cancel-safe.
    pub(crate) async fn next(&self) {
        self.hinted.notified().await;
    }
}

impl Drop for Hints {
    fn drop(&mut self) {
        for (target, event) in events() {
            let _ = target.remove_event_listener_with_callback(event, self.listener.as_ref().unchecked_ref());
        }
    }
}

/// The browser's events after which the connection may be dead, each with the object that emits it. In a web worker,
/// which has no document, the document's events are left out.
fn events() -> impl Iterator<Item = (EventTarget, &'static str)> {
    let global = || JsValue::from(js_sys::global());
    [(global(), "online"), (global(), "pageshow"), (document(), "visibilitychange"), (document(), "resume")]
        .into_iter()
        .filter_map(|(target, event)| Some((target.dyn_into().ok()?, event)))
}

fn document() -> JsValue {
    property(&js_sys::global(), "document")
}

fn property(object: &JsValue, name: &str) -> JsValue {
    Reflect::get(object, &name.into()).unwrap_or_default()
}
