//! Drains a service that nothing can reach any more: first the application drops its last handle, and then each worker
//! loses its last connection. A *service* is a server from `into_service`, which runs inside the application's own
//! HTTP server. A *drain* is a graceful shutdown. It stops rooms and adapters while the application runs on;
//! `kept_runtimes.rs` decides when the workers' threads end.
//!
//! Two destructors carry this out. Dropping the `ServiceHold` gives each worker a share of one `PendingDrain`. A worker
//! drops its share when it has no connections, and dropping the last share begins the drain.

use std::sync::{Arc, Weak};

use crate::options::drain::Drain;
use crate::server::kept_runtimes::KeptRuntimes;
use crate::server::shutdown::Shutdown;
use crate::server::state::ServerState;

/// Keeps the workers of a service running. All handles of the application share one. The workers and their tasks must
/// never have it, because they would keep themselves running.
#[derive(Debug)]
pub(crate) struct ServiceHold {
    server: Weak<ServerState>,
    runtimes: Arc<KeptRuntimes>,
}

impl ServiceHold {
    pub(crate) fn new(server: &Arc<ServerState>) -> Self {
        let runtimes = server.kept_runtimes.clone().expect("a server without listeners keeps its runtimes");
        runtimes.handle_start(server);
        Self { server: Arc::downgrade(server), runtimes }
    }
}

impl Drop for ServiceHold {
    fn drop(&mut self) {
        if let Some(server) = self.server.upgrade() {
            let drain = Arc::new(PendingDrain(self.server.clone()));
            for worker in server.workers.ids() {
                let drain = drain.clone();
                // An error only means that the worker has ended.
                let _ = server.workers.run_always(worker, |turn| turn.local::<Shutdown>().drain_when_empty(drain));
            }
        }
        self.runtimes.handle_last_handle_drop();
    }
}

/// Begins a drain when it is dropped. The workers that still have connections share it.
pub(crate) struct PendingDrain(Weak<ServerState>);

impl Drop for PendingDrain {
    fn drop(&mut self) {
        if let Some(server) = self.0.upgrade() {
            server.begin_drain(Drain::default());
        }
    }
}
