//! The socket's task on the browser's event loop. The task stays on its thread, so the application's functions need not
//! be `Send`: they may hold an `Rc` or an element of the page.

pub(crate) use futures_util::future::LocalBoxFuture as BoxFuture;
/// Makes a function of the application `Send` and `Sync`, so that the handles that hold it are, too. Frameworks require
/// this of the values that they store. The wrapper panics if another thread calls or drops the function.
pub(crate) use send_wrapper::SendWrapper as Sendable;

use crate::error::InvalidSocket;

/// A bound that every type satisfies in a browser. On other platforms this bound is `Send`.
pub trait MaybeSend {}

impl<T> MaybeSend for T {}

/// A bound that every type satisfies in a browser. On other platforms this bound is `Sync`.
pub trait MaybeSync {}

impl<T> MaybeSync for T {}

pub(crate) fn spawn(task: impl Future<Output = ()> + 'static) -> Result<(), InvalidSocket> {
    wasm_bindgen_futures::spawn_local(task);
    Ok(())
}

/// A seed for the jitter of delays. Jitter need not be secure, so `Math.random` is good enough.
pub(crate) fn random_seed() -> u64 {
    js_sys::Math::random().to_bits()
}
