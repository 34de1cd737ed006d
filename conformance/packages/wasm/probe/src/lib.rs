//! Lets the tests call the client from JavaScript. Each callback holds an `Rc`, so this crate compiles only if the
//! client accepts callbacks that are not `Send`.

mod client;
mod inbox;
mod report;
mod room;
mod value;

use wasm_bindgen::prelude::wasm_bindgen;
use wingbeat_channels_client::{Channel, ClientSocketOptions, Events, Presence, Push, Socket};

/// Frameworks store only values that are `Send` and `Sync`.
const _: () = {
    const fn is_shareable<T: Send + Sync>() {}
    is_shareable::<(Socket, Channel, Events, Presence, Push, ClientSocketOptions)>();
};

/// How many JavaScript values the Rust side holds, including closures.
#[wasm_bindgen(js_name = heldValues)]
pub fn held_values() -> u32 {
    wasm_bindgen::externref_heap_live_count()
}
