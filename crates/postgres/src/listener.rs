//! Listens for the notifications of other nodes, which end the wait for the next poll.

use std::sync::{Arc, OnceLock};

use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::{Instant, sleep_until};
use tokio_postgres::{Client, Error, Notification};
use wingbeat_channels::hooks::LEASE_DURATION;
use wingbeat_engine::Fault;
use wingbeat_engine::silence::TIMEOUT;

use crate::connection::in_time;
use crate::dial::describe;
use crate::schema::Schema;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Listener {
    node: Vec<u8>,
    /// The server processes of the connections that notify. Set once the node listens.
    own_processes: OnceLock<[i32; 2]>,
    for_all_nodes: Notify,
    /// Only this node polls then, so it keeps no gap. The calls of rooms come this way.
    for_this_node: Notify,
}

impl Listener {
    pub(crate) fn new(node: Vec<u8>) -> Self {
        Self { node, own_processes: OnceLock::new(), for_all_nodes: Notify::new(), for_this_node: Notify::new() }
    }

    /// Listens on `packets`, unless the connections share or change their server processes, as behind a pooler in
    /// transaction mode. A `LISTEN` or `SET` would stay with the process there, and affect other programs.
    pub(crate) async fn listen(
        self: Arc<Self>,
        schema: Schema,
        packets: OwnedMutexGuard<Client>,
        log: OwnedMutexGuard<Client>,
    ) -> Result<(), Fault> {
        let processes = in_time(TIMEOUT, own_processes([&packets, &log])).await?;
        let Some(processes) = processes.map_err(|error| describe(&error))? else { return Ok(()) };
        // A server process that cannot send its answer keeps its locks, which would hold up a restore and all nodes
        // behind it. So the server ends a connection whose network is dead. The node gives up earlier.
        let (dead_after, idle) = (LEASE_DURATION.as_millis(), TIMEOUT.as_secs());
        let set = format!(
            "SET tcp_user_timeout = {dead_after}; SET tcp_keepalives_idle = {idle}; SET tcp_keepalives_interval = 1"
        );
        let listen = format!("LISTEN {schema}");
        let commands = async {
            let _ = tokio::join!(packets.batch_execute(&set), log.batch_execute(&set));
            packets.batch_execute(&listen).await
        };
        // Some proxies refuse these commands.
        if in_time(TIMEOUT, commands).await?.is_ok() {
            self.own_processes.get_or_init(|| processes);
        }
        Ok(())
    }

    pub(crate) fn is_listening(&self) -> bool {
        self.own_processes.get().is_some()
    }

    pub(crate) fn handle_notification(&self, notification: &Notification) {
        match notification.payload().as_bytes() {
            _ if self.own_processes.get().is_none_or(|own| own.contains(&notification.process_id())) => {}
            [] => self.for_all_nodes.notify_one(),
            receiver if receiver == self.node => self.for_this_node.notify_one(),
            _ => {}
        }
    }

    /// Without notifications, a packet of this node ends the wait, because answers to it may come soon.
    pub(crate) fn handle_sent(&self) {
        if !self.is_listening() {
            self.for_all_nodes.notify_one();
        }
    }

    /// Waits for a reason to poll. One that all nodes have counts only from `gap_ends_at`.
    pub(crate) async fn wait(&self, gap_ends_at: Instant) {
        let for_all_nodes = async {
            self.for_all_nodes.notified().await;
            // Even a timer that is due can take a millisecond.
            if Instant::now() < gap_ends_at {
                sleep_until(gap_ends_at).await;
            }
        };
        tokio::select! {
            () = for_all_nodes => {}
            () = self.for_this_node.notified() => {}
        }
    }
}

/// The server processes of the two connections, if each has its own and keeps it.
async fn own_processes(clients: [&Client; 2]) -> Result<Option<[i32; 2]>, Error> {
    let mut processes = [0; 2];
    for index in [0, 0, 1, 1, 0, 1] {
        let process = clients[index].query_typed_one("SELECT pg_backend_pid()", &[]).await?.try_get(0)?;
        if ![0, process].contains(&processes[index]) || processes[1 - index] == process {
            return Ok(None);
        }
        processes[index] = process;
    }
    Ok(Some(processes))
}
