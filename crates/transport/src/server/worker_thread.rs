//! The thread of a worker, from the start of its runtime to the end.

use std::sync::Arc;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;

use crate::error::Error;
use crate::event_loop::EventLoop;
use crate::event_loop::handshake::Handshakes;
use crate::id::WorkerId;
use crate::server::state::ServerState;
use crate::server::{failure, stand_in};
use crate::system::Acceptor;
use crate::worker::inbox::InboxReceiver;
use crate::worker::own_task;
use crate::worker::watchdog::Watchdog;

/// The least stack of a worker and of its blocking threads. The application may have given its own runtime more than
/// Rust's default of 2 MiB, and tokio does not tell how much. A stack takes only address space until it is used.
const MIN_STACK_BYTES: usize = 16 << 20;

/// Starts a thread with its own runtime, which runs the worker and all its tasks. `Running::wait` returns when every
/// worker has dropped its clone of `done`.
pub(super) fn spawn_worker(
    id: WorkerId,
    handshakes: Handshakes,
    acceptors: Vec<Acceptor>,
    inbox: InboxReceiver,
    watchdog: Watchdog,
    done: mpsc::Sender<()>,
) -> Result<(), Error> {
    let (started, is_started) = std::sync::mpsc::channel();
    let run = move || {
        let server = handshakes.server.clone();
        let mut builder = runtime_builder();
        watchdog.observe(&mut builder);
        let worker = EventLoop::new(id, handshakes, acceptors, inbox, watchdog);
        match builder.build().and_then(|runtime| Ok((runtime, worker?))) {
            Ok((runtime, worker)) => {
                if let Some(runtimes) = &server.kept_runtimes {
                    runtimes.handle_runtime_start(runtime.handle().id());
                    own_task::track();
                }
                let _ = started.send(Ok(()));
                failure::run_or_exit(|| runtime.block_on(stand_in::run(worker.run())));
                end(runtime, server, done);
            }
            Err(error) => {
                let _ = started.send(Err(error));
            }
        }
    };
    let thread = std::thread::Builder::new().name(format!("wingbeat-{}", id.index())).stack_size(stack_bytes());
    thread.spawn(run).map_err(Error::Worker)?;
    let lost = |_| std::io::Error::other("the worker's thread ended at once");
    is_started.recv().map_err(lost).flatten().map_err(Error::Worker)
}

fn runtime_builder() -> Builder {
    let mut builder = Builder::new_current_thread();
    builder.enable_all().thread_stack_size(stack_bytes());
    builder
}

/// Rust ignores `RUST_MIN_STACK` for a thread whose size is set, so this reads the variable as Rust would.
fn stack_bytes() -> usize {
    let asked = std::env::var("RUST_MIN_STACK").ok().and_then(|bytes| bytes.parse().ok());
    MIN_STACK_BYTES.max(asked.unwrap_or(0))
}

/// Ends a worker whose loop is over. Its tasks are dropped before the last task runs, because their destructors may
/// leave work for it.
fn end(runtime: Runtime, server: Arc<ServerState>, done: mpsc::Sender<()>) {
    let kept_runtimes = server.kept_runtimes.clone();
    let id = runtime.handle().id();
    if let Some(runtimes) = &kept_runtimes {
        runtimes.handle_loop_end();
    }
    if let Some(runtimes) = &kept_runtimes
        && runtimes.are_kept()
    {
        // The application may still use this runtime (see `kept_runtimes.rs`). So end only Wingbeat's own tasks, report
        // the worker as done, and then keep the runtime running until it is released.
        runtime.block_on(async {
            own_task::cancel_all().await;
            if let Some(last_task) = server.last_task.handle_worker_end(server.workers.len()) {
                last_task.await;
            }
        });
        drop(server);
        drop(done);
        runtime.block_on(runtimes.released());
        drop(runtime);
    } else {
        drop(runtime);
        if let Some(last_task) = server.last_task.handle_worker_end(server.workers.len()) {
            // Dropping the runtime has dropped the worker's tasks, so the last task needs a new runtime.
            match runtime_builder().build() {
                Ok(runtime) => runtime.block_on(last_task),
                Err(error) => tracing::error!(%error, "cannot run the last task of the shutdown"),
            }
        }
        drop(server);
    }
    if let Some(runtimes) = kept_runtimes {
        runtimes.handle_runtime_end(id);
    }
}
