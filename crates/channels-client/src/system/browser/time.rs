//! The clock `performance.now` and timers on `setTimeout`.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::oneshot;
use wasm_bindgen::closure::Closure;
use wasm_bindgen::{JsCast as _, JsValue};
pub(crate) use web_time::Instant;
use wingbeat_base::grace_period::MIN_GRACE;

use super::global::{clear_timeout, set_timeout};
use crate::error::BoxError;

pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Waits for `duration`, but at most 24 days: browsers treat a longer delay as zero. Even a delay of zero yields to the
/// browser's event loop, so a socket that retries without a pause cannot freeze the page.
pub(crate) fn sleep(duration: Duration) -> Sleep {
    let (fire, fired) = oneshot::channel();
    let callback = Closure::once(move || {
        let _ = fire.send(());
    });
    let millis = i32::try_from(duration.as_micros().div_ceil(1000)).unwrap_or(i32::MAX);
    Sleep { id: set_timeout(callback.as_ref().unchecked_ref(), millis), fired, _callback: callback }
}

pub(crate) async fn timeout<T>(duration: Duration, future: impl Future<Output = T>) -> Result<T, BoxError> {
    let overdue = async {
        sleep(duration).await;
        // Wait a little longer: after a frozen page wakes up, the timer may fire before the browser delivers the events
        // that arrived meanwhile.
        sleep(MIN_GRACE).await;
    };
    tokio::select! {
        biased;
        output = future => Ok(output),
        () = overdue => Err(format!("the server did not answer within {duration:?}").into()),
    }
}

/// A running `setTimeout`. Dropping it clears the timeout.
pub(crate) struct Sleep {
    id: JsValue,
    fired: oneshot::Receiver<()>,
    _callback: Closure<dyn FnMut()>,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.fired).poll(cx).map(drop)
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        clear_timeout(&self.id);
    }
}

/// One timer for deadlines that change often.
pub(crate) struct Timer(Option<(Instant, Sleep)>);

impl Timer {
    pub(crate) const fn new() -> Self {
        Self(None)
    }

    /// Waits until `deadline`. Cancel-safe; a further call with the same deadline continues the wait.
    pub(crate) async fn until(&mut self, deadline: Instant) {
        self.0.take_if(|(earlier, _)| *earlier != deadline);
        let (_, wait) = self.0.get_or_insert_with(|| (deadline, sleep(deadline.saturating_duration_since(now()))));
        wait.await;
        // Browsers round their clock, so it may not show the deadline yet. The next call then waits for the rest.
        self.0 = None;
    }
}
