//! Listens for the notifications of other nodes, which end the wait for the next poll.

use std::sync::{Arc, OnceLock};

use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::{Instant, sleep_until};
use tokio_postgres::{Client, Error, Notification};
use wingbeat_channels::hooks::LEASE_DURATION;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::silence::TIMEOUT;

use crate::connection::in_time;
use crate::dial::describe;
use crate::schema::Schema;

/// Receives PostgreSQL's notifications from other nodes, and wakes the task that polls the database.
#[derive(Debug)]
pub(crate) struct NotificationListener {
    node: Vec<u8>,
    /// The ids of the server processes behind this node's two connections, so that the node can ignore its own
    /// notifications. Set once `LISTEN` has succeeded.
    own_processes: OnceLock<[i32; 2]>,
    for_all_nodes: Notify,
    /// Signals a packet that is only for this node, such as a call to a room. No other node polls for that packet, so
    /// this node polls without the usual pause between polls.
    for_this_node: Notify,
}

impl NotificationListener {
    pub(crate) fn new(node: Vec<u8>) -> Self {
        Self { node, own_processes: OnceLock::new(), for_all_nodes: Notify::new(), for_this_node: Notify::new() }
    }

    /// Runs `LISTEN` on the connection `packets`, unless the two connections share or change their server processes, as
    /// behind a pooler in transaction mode. There, a `LISTEN` or `SET` would stay with the server process, and affect
    /// other programs.
    pub(crate) async fn listen(
        self: Arc<Self>,
        schema: Schema,
        packets: OwnedMutexGuard<Client>,
        log: OwnedMutexGuard<Client>,
    ) -> Result<(), Fault> {
        let processes = in_time(TIMEOUT, own_processes([&packets, &log])).await?;
        let Some(processes) = processes.map_err(|error| describe(&error))? else { return Ok(()) };
        // These settings make the server end a connection whose network is dead, some time after the node has given it
        // up. Otherwise a server process that cannot send its answer would keep its locks. That would block a restore,
        // and all nodes that wait behind the restore.
        let dead_after = LEASE_DURATION.as_millis();
        let idle = TIMEOUT.as_secs();
        let set = format!(
            "SET tcp_user_timeout = {dead_after}; SET tcp_keepalives_idle = {idle}; SET tcp_keepalives_interval = 1"
        );
        let listen = format!("LISTEN {schema}");
        let commands = async {
            let _ = tokio::join!(packets.batch_execute(&set), log.batch_execute(&set));
            packets.batch_execute(&listen).await
        };
        // Some proxies refuse `SET` or `LISTEN`. If `LISTEN` fails, the node only polls.
        if in_time(TIMEOUT, commands).await?.is_ok() {
            self.own_processes.get_or_init(|| processes);
        }
        Ok(())
    }

    pub(crate) fn is_listening(&self) -> bool {
        self.own_processes.get().is_some()
    }

    pub(crate) fn handle_notification(&self, notification: &Notification) {
        let Some(own_processes) = self.own_processes.get() else { return };
        if own_processes.contains(&notification.process_id()) {
            return;
        }
        match notification.payload().as_bytes() {
            [] => self.for_all_nodes.notify_one(),
            receiver if receiver == self.node => self.for_this_node.notify_one(),
            _ => {}
        }
    }

    /// Called after this node has sent packets. A node without notifications then polls early, because other nodes may
    /// soon answer.
    pub(crate) fn handle_sent(&self) {
        if !self.is_listening() {
            self.for_all_nodes.notify_one();
        }
    }

    /// Waits for a notification that there is something to poll. If the notification is for all nodes, it also waits
    /// until `gap_ends_at`, the end of the minimum pause between two polls.
    pub(crate) async fn wait(&self, gap_ends_at: Instant) {
        let for_all_nodes = async {
            self.for_all_nodes.notified().await;
            // The check avoids a needless timer: even a timer that is already due can take a millisecond.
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

/// Returns the ids of the server processes behind the two connections. Returns `None` if the connections share a
/// process or change processes, as behind a pooler.
async fn own_processes(clients: [&Client; 2]) -> Result<Option<[i32; 2]>, Error> {
    // 0 stands for a process that is not known yet. Each connection is asked three times, in an irregular order.
    let mut processes = [0; 2];
    for index in [0, 0, 1, 1, 0, 1] {
        let process: i32 = clients[index].query_typed_one("SELECT pg_backend_pid()", &[]).await?.try_get(0)?;
        let has_changed = processes[index] != 0 && processes[index] != process;
        let is_shared = processes[1 - index] == process;
        if has_changed || is_shared {
            return Ok(None);
        }
        processes[index] = process;
    }
    Ok(Some(processes))
}
