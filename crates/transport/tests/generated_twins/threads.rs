//! Runs a future on other threads than the worker's, without giving up the paused clock or the order of events.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Context;

use tokio::runtime::Handle;

/// If `is_elsewhere`, each poll of `future` runs on a new thread, while the current one is blocked. To a socket, that
/// is a task of another runtime which holds a lock that the worker waits for.
pub(crate) async fn run_at<F: Future<Output = ()> + Send>(is_elsewhere: bool, future: F) {
    if !is_elsewhere {
        return future.await;
    }
    let runtime = Handle::current();
    let mut future = pin!(future);
    poll_fn(|cx| {
        let waker = cx.waker();
        let poll = || {
            let _timers = runtime.enter();
            future.as_mut().poll(&mut Context::from_waker(waker))
        };
        std::thread::scope(|scope| scope.spawn(poll).join().expect("the future does not panic"))
    })
    .await;
}
