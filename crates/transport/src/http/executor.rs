//! Runs hyper's tasks for HTTP/2, and can abort the task that writes the stream of a WebSocket.
//!
//! That task outlives its WebSocket: it waits without a time limit for the client's flow-control window, and keeps the
//! stream open. hyper offers no handle for the task, but starts it from the task of the request, so a task-local value
//! connects the two tasks. A response with a [feed](crate::mount::http_mount::BodyFeed) has the same problem, but there
//! the task of the request does the writing.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

/// How long hyper's task for a stream may still write after the connection on that stream has ended. The task is then
/// aborted.
const LAST_WRITES: Duration = Duration::from_secs(10);

tokio::task_local! {
    static WRITER: Arc<StreamTask>;
}

/// The newest of hyper's tasks for an HTTP/2 stream: first the task of the request, and then the task of the WebSocket,
/// if the request opens one.
type StreamTask = Mutex<Option<AbortHandle>>;

#[derive(Clone, Copy)]
pub(crate) struct Executor;

/// A handle to the task that writes the HTTP/2 stream of a WebSocket or of a streamed response. The task is aborted
/// [`LAST_WRITES`] after the handle is dropped, which resets the stream if it is still open (RFC 8441 §5).
pub(crate) struct StreamWriter(Arc<StreamTask>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        let (writer, task) = match WRITER.try_with(Arc::clone) {
            Ok(writer) => (writer, tokio::spawn(task)),
            Err(_) => {
                let writer = Arc::<StreamTask>::default();
                (writer.clone(), tokio::spawn(WRITER.scope(writer, task)))
            }
        };
        *writer.lock() = Some(task.abort_handle());
    }
}

impl StreamWriter {
    /// The writer of the current request's stream.
    pub(crate) fn of_request() -> Option<Self> {
        WRITER.try_with(Arc::clone).ok().map(Self)
    }
}

impl Drop for StreamWriter {
    fn drop(&mut self) {
        if let Some(task) = self.0.lock().take().filter(|task| !task.is_finished())
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                tokio::time::sleep(LAST_WRITES).await;
                task.abort();
            });
        }
    }
}
