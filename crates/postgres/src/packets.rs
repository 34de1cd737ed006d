//! The packets that nodes send each other outside the shared log, in the table of `schema/packets.sql`: how a node
//! sends them, and where it continues to read after a reconnect.

use std::time::SystemTime;

use wingbeat_engine::{Fault, Packet};

use crate::connection::SqlConnection;

/// The last packet that a node has read.
#[derive(Debug, Default)]
pub(crate) struct PacketCursor {
    run: Option<SystemTime>,
    pub(crate) after: i64,
    /// The server's time at the last poll.
    polled_at: Option<SystemTime>,
}

impl PacketCursor {
    /// Chooses where the node continues to read when it connects. `run` is the time at which the server last started,
    /// crashed or was promoted.
    ///
    /// A new node skips all existing packets. A node that reconnects reads the packets that it has missed, but only
    /// those since `run`. If `run` has changed but is not later than the node's last poll, the database is a copy, and
    /// the node skips all packets, too.
    pub(crate) fn resume(&mut self, run: SystemTime, last_of_earlier_run: i64, last: i64) {
        self.after = match self.run.replace(run) {
            Some(known) if known == run => self.after,
            Some(_) if self.polled_at < Some(run) => last_of_earlier_run,
            _ => last,
        };
    }

    pub(crate) fn handle_poll(&mut self, read_up_to: i64, clock: SystemTime) {
        self.after = read_up_to;
        self.polled_at = Some(clock);
    }
}

/// Adds `packets` to the table, and deletes the table's old packets.
pub(crate) async fn send(connection: &SqlConnection, node: &[u8], packets: &[Packet]) -> Result<(), Fault> {
    let receivers = Vec::from_iter(packets.iter().map(|packet| packet.node.as_deref().map(Vec::from)));
    let bodies = Vec::from_iter(packets.iter().map(|packet| packet.payload.to_vec()));
    connection.commit("send_packets", vec![node.to_vec().into(), receivers.into(), bodies.into()]).await.map(drop)
}
