//! Stops the workers of a service that its application has left without a shutdown. `kept_runtimes.rs` decides when.
//!
//! The connections and the callbacks of loops end at once, as they would with the application's own runtime. Rooms,
//! channels and guarded tasks get a short time to save their work.

use std::time::{Duration, Instant};

use crate::clock;
use crate::connection::life::EndAction;
use crate::options::drain::Drain;
use crate::server::shutdown::{Shutdown, ShutdownOrder};
use crate::server::state::ServerState;
use crate::worker::command::Command;
use crate::worker::own_task;
use crate::worker::turn::Turn;

/// How long the workers wait for unfinished tasks. The end of the application waits that long, too.
pub(super) const TIME_TO_SAVE: Duration = Duration::from_secs(1);

/// Tells all workers to stop. This also cuts a drain short.
///
/// It must not read tokio's clock: the caller's clock may be paused, and at the exit its thread-locals are gone.
pub(super) fn abandon(server: &ServerState) {
    server.last_task.handle_shutdown(Instant::now() + TIME_TO_SAVE);
    for worker in server.workers.ids() {
        // An error only means that the worker has ended.
        let _ = server.workers.inbox(worker).post_always(Command::RunLater(Box::new(stop)));
    }
}

fn stop(turn: &mut Turn) {
    own_task::cancel_loops();
    let order = ShutdownOrder::Stop { code: Drain::default().code, reason: "".into(), by: clock::now() + TIME_TO_SAVE };
    turn.local::<Shutdown>().begin(order, turn);
    // Write each Close, but wait for no answer.
    turn.flush(usize::MAX);
    turn.for_each(|cx| cx.end(EndAction::Lose));
}
