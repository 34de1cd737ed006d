//! The packets of nodes, in the table of `schema/packets.sql`: how a node sends them, and where it reads on.

use std::time::SystemTime;

use wingbeat_engine::{Fault, Packet};

use crate::connection::Connection;

/// The last packet that a node has read.
#[derive(Debug, Default)]
pub(crate) struct PacketCursor {
    run: Option<SystemTime>,
    pub(crate) after: i64,
    /// The server's time at the last poll.
    polled_at: Option<SystemTime>,
}

impl PacketCursor {
    /// A node that starts skips all packets so far. One that reconnects reads those that it has missed, as far as they
    /// are of this run of the server. Another run that is not newer than the last poll belongs to a copied database.
    pub(crate) fn resume(&mut self, run: SystemTime, last_of_earlier_run: i64, last: i64) {
        self.after = match self.run.replace(run) {
            Some(known) if known == run => self.after,
            Some(_) if self.polled_at < Some(run) => last_of_earlier_run,
            _ => last,
        };
    }

    pub(crate) fn handle_poll(&mut self, read_up_to: i64, clock: SystemTime) {
        (self.after, self.polled_at) = (read_up_to, Some(clock));
    }
}

/// Adds `packets` to the table, and drops its old ones.
pub(crate) async fn send(connection: &Connection, node: &[u8], packets: &[Packet]) -> Result<(), Fault> {
    let receivers = Vec::from_iter(packets.iter().map(|packet| packet.node.as_deref().map(Vec::from)));
    let bodies = Vec::from_iter(packets.iter().map(|packet| packet.payload.to_vec()));
    connection.commit("send_packets", vec![node.to_vec().into(), receivers.into(), bodies.into()]).await.map(drop)
}
