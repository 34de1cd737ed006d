//! Hints of the browser that the connection may be dead: the network is back, or the page wakes up.

use std::cell::Cell;
use std::rc::Rc;

use js_sys::Reflect;
use tokio::sync::Notify;
use wasm_bindgen::closure::Closure;
use wasm_bindgen::{JsCast as _, JsValue};
use web_sys::{Event, EventTarget};

pub(crate) struct Hints {
    hinted: Rc<Notify>,
    is_online: Rc<Cell<bool>>,
    listener: Closure<dyn FnMut(Event)>,
}

impl Hints {
    pub(crate) fn watch() -> Self {
        let hinted = Rc::new(Notify::new());
        let notify = hinted.clone();
        let is_online = Rc::new(Cell::new(false));
        let noted = is_online.clone();
        let listener: Closure<dyn FnMut(Event)> = Closure::new(move |event: Event| {
            noted.set(noted.get() || event.type_() == "online");
            if !property(&document(), "hidden").is_truthy() {
                notify.notify_one();
            }
        });
        for (target, event) in events() {
            let _ = target.add_event_listener_with_callback(event, listener.as_ref().unchecked_ref());
        }
        Self { hinted, is_online, listener }
    }

    /// Waits for the next hint. Returns whether the browser has come online since the last one. Cancel-safe.
    pub(crate) async fn next(&self) -> bool {
        self.hinted.notified().await;
        self.is_online.take()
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
