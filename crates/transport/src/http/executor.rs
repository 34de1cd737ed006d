//! Runs hyper's tasks for HTTP/2, and can abort the task that writes the stream of a WebSocket.
//!
//! That task outlives its WebSocket: it waits without a time limit for the client's flow-control window, and keeps the
//! stream open. hyper offers no handle for the task, but starts it from the task of the request, so a task-local value
//! connects the two tasks. A response with a [feed](crate::mount::http_mount::BodyFeed) has the same problem, but there
//! the task of the request does the writing.

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use crate::http::intake::EntryGuard;

/// How long hyper's task for a stream may still write after the connection on that stream has ended. The task is then
/// aborted.
const LAST_WRITES: Duration = Duration::from_secs(10);

tokio::task_local! {
    static REQUEST: RequestScope;
}

/// The values that live as long as the task of a request, which also sends the body of the response.
struct RequestScope {
    writer: Arc<StreamTask>,
    entry: OnceCell<EntryGuard>,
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
        let (writer, task) = match REQUEST.try_with(|request| request.writer.clone()) {
            // The task of a request starts the task of its WebSocket.
            Ok(writer) => (writer, tokio::spawn(task)),
            // The task of the connection starts the task of a request.
            Err(_) => {
                let writer = Arc::<StreamTask>::default();
                let scope = RequestScope { writer: writer.clone(), entry: OnceCell::new() };
                (writer, tokio::spawn(REQUEST.scope(scope, task)))
            }
        };
        *writer.lock() = Some(task.abort_handle());
    }
}

/// Keeps `entry` until the response to the current request is sent.
pub(crate) fn keep_with_request(entry: EntryGuard) {
    let _ = REQUEST.try_with(|request| request.entry.set(entry));
}

/// Whether the input budget has refused the stream of the current request.
pub(crate) fn is_request_refused() -> bool {
    REQUEST.try_with(|request| request.entry.get().is_some_and(EntryGuard::is_refused)).unwrap_or(false)
}

impl StreamWriter {
    /// The writer of the current request's stream.
    pub(crate) fn of_request() -> Option<Self> {
        REQUEST.try_with(|request| request.writer.clone()).ok().map(Self)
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
