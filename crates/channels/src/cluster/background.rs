//! A future that runs on a thread of its own.

use std::thread::{Builder, JoinHandle};

use tokio::sync::oneshot;

/// A future that runs on its own thread. Dropping this handle cancels the future, and waits until the thread has
/// dropped it.
#[derive(Debug)]
pub struct Background(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Background {
    /// Runs `future` on a new thread. Returns `None`, and logs the error, if the thread or its runtime cannot be
    /// created.
    pub fn start(name: &str, future: impl Future<Output = ()> + Send + 'static) -> Option<Self> {
        let (stop, stopped) = oneshot::channel();
        let run = async {
            tokio::select! {
                _ = stopped => {}
                () = future => {}
            }
        };
        let (send_outcome, outcome) = std::sync::mpsc::channel();
        let thread =
            Builder::new().name(name.into()).spawn(move || {
                match tokio::runtime::Builder::new_current_thread().enable_all().build() {
                    Ok(runtime) => {
                        let _ = send_outcome.send(Ok(()));
                        runtime.block_on(run);
                    }
                    Err(error) => drop(send_outcome.send(Err(error))),
                }
            });
        match thread.and_then(|thread| outcome.recv().unwrap_or(Ok(())).map(|()| thread)) {
            Ok(thread) => Some(Self(Some((stop, thread)))),
            Err(error) => {
                tracing::warn!(%error, name, "a lease has no thread of its own; a busy worker can delay it");
                None
            }
        }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            // Ignore a panic of the thread: the panic hook has already printed its message.
            let _ = thread.join();
        }
    }
}
