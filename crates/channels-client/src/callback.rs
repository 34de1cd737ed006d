//! Calls a function of the application and catches its panic. Otherwise the panic would end the socket's task.

use std::panic::{AssertUnwindSafe, catch_unwind};

use futures_util::FutureExt as _;

use crate::error::BoxError;

/// Calls a callback and catches its panic, so that the other callbacks and the socket continue. The panic hook still
/// reports it.
pub(crate) fn call(callback: impl FnOnce()) {
    let _ = catch_unwind(AssertUnwindSafe(callback));
}

/// Calls an async function of the application and turns its panic into an error, for the same reason as [`call`].
pub(crate) async fn call_async<T, E, F>(function: impl FnOnce() -> F) -> Result<T, BoxError>
where
    F: Future<Output = Result<T, E>>,
    E: Into<BoxError>,
{
    match AssertUnwindSafe(async { function().await }).catch_unwind().await {
        Ok(returned) => returned.map_err(Into::into),
        Err(_) => Err("the function panicked".into()),
    }
}
