//! Runs hyper's tasks for HTTP/2, and can end the one that writes the stream of a WebSocket.
//!
//! That task outlives its WebSocket: it waits for the client's window without a time limit, and keeps the stream open.
//! hyper has no handle for it, but starts it from the task of the request, so a task-local value connects the two.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::AbortHandle;

/// How long the task may take for the last bytes of a WebSocket that has ended.
const LAST_WRITES: Duration = Duration::from_secs(10);

tokio::task_local! {
    static WRITER: Arc<OnceLock<AbortHandle>>;
}

#[derive(Clone, Copy)]
pub(crate) struct Executor;

/// The task that writes the stream of a WebSocket. Soon after this is dropped, the task ends, which resets the stream if
/// it is still open (RFC 8441 §5).
pub(crate) struct StreamWriter(Arc<OnceLock<AbortHandle>>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        match WRITER.try_with(Arc::clone) {
            Ok(writer) => drop(writer.set(tokio::spawn(task).abort_handle())),
            Err(_) => drop(tokio::spawn(WRITER.scope(Arc::default(), task))),
        }
    }
}

impl StreamWriter {
    /// The writer that hyper will start if the current request opens a WebSocket.
    pub(crate) fn of_request() -> Option<Self> {
        WRITER.try_with(Arc::clone).ok().map(Self)
    }
}

impl Drop for StreamWriter {
    fn drop(&mut self) {
        if let Some(task) = self.0.get().filter(|task| !task.is_finished()).cloned()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                tokio::time::sleep(LAST_WRITES).await;
                task.abort();
            });
        }
    }
}
