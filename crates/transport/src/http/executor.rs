//! Runs hyper's tasks for HTTP/2, and can end the one that writes the stream of a WebSocket.
//!
//! That task outlives its WebSocket: it waits for the client's window without a time limit, and keeps the stream open.
//! hyper has no handle for it, but starts it from the task of the request, so a task-local value connects the two. A response
//! with a [feed](crate::mount::http_mount::Feed) has the same problem, but the task of the request writes it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

/// How long the task may take for the last bytes of a connection that has ended.
const LAST_WRITES: Duration = Duration::from_secs(10);

tokio::task_local! {
    static WRITER: Arc<Writer>;
}

/// The newest task of a stream: first that of its request, and then that of its WebSocket, if it opens one.
type Writer = Mutex<Option<AbortHandle>>;

#[derive(Clone, Copy)]
pub(crate) struct Executor;

/// The task that writes the stream of a WebSocket or a feed. Soon after this is dropped, the task ends, which resets the
/// stream if it is still open (RFC 8441 §5).
pub(crate) struct StreamWriter(Arc<Writer>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        let (writer, task) = match WRITER.try_with(Arc::clone) {
            Ok(writer) => (writer, tokio::spawn(task)),
            Err(_) => {
                let writer = Arc::<Writer>::default();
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
