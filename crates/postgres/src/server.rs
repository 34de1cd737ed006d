//! The engine: it opens the connections of a session, and sends packets.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error};
use wingbeat_engine::{ConnectError, Engine, Fault, Packet, Session};

use crate::claims::{Claims, Granted};
use crate::connection::{Connection, Run, classify, in_time, open};
use crate::dial::Dialer;
use crate::log::LogSession;
use crate::packets::{self, PacketCursor};
use crate::poller::{Poller, Wake};
use crate::schema::{Installer, Schema, VERSION};

/// The least time between two statements that send, for each pair of nodes, up to [`MAX_SEND_INTERVAL`]. Broadcasts
/// gather meanwhile, so busy nodes do not fill the database with small transactions.
const SEND_INTERVAL: Duration = Duration::from_millis(1);
const MAX_SEND_INTERVAL: Duration = Duration::from_millis(4);

/// Makes the server end a connection whose network has been dead for 10 s. The node gives up earlier.
const NOTICE_DEAD_NETWORK: &str =
    "SET tcp_user_timeout = '10s'; SET tcp_keepalives_idle = 5; SET tcp_keepalives_interval = 1";

/// The database of a cluster, and what a node keeps from one session to the next.
#[derive(Debug)]
pub(crate) struct Database {
    dialer: Dialer,
    schema: Schema,
    installer: Installer,
    pub(crate) node: Vec<u8>,
    pub(crate) has_rooms: AtomicBool,
    pub(crate) granted: Arc<Granted>,
    cursor: Arc<Mutex<PacketCursor>>,
}

/// The connections of one session. Writes to the log wait for the disk, and must not delay packets. Neither may delay
/// the renewal of a lease.
#[derive(Debug)]
pub(crate) struct Connections {
    packets: Connection,
    pub(crate) log: Arc<LogSession>,
    pub(crate) leases: Connection,
    pub(crate) claims: Claims,
    /// Wakes the poller behind a pooler, because answers to packets may come soon.
    sent: Option<Arc<Wake>>,
}

/// The answer of `begin_session`.
struct Beginning {
    run: Run,
    old_packet: i64,
    last_packet: i64,
    /// For how long the run has lasted, if it began with leases of an earlier one.
    restarted_for: Option<Duration>,
}

impl Database {
    pub(crate) fn new(dialer: Dialer, schema: Schema, node: &str) -> Self {
        let (has_rooms, granted, cursor) = Default::default();
        Self {
            dialer,
            installer: Installer::new(schema.clone()),
            schema,
            node: node.into(),
            has_rooms,
            granted,
            cursor,
        }
    }

    async fn begin(&self, client: &Client) -> Result<Beginning, Error> {
        let asked_at = Instant::now();
        let row = client.query_typed_one(&format!("CALL {}.commit_begin_session({VERSION})", self.schema), &[]).await?;
        let (began_at, clock): (_, SystemTime) = (row.try_get("run_began_at")?, row.try_get("clock")?);
        if row.try_get("is_public")? {
            let revoke = format!("REVOKE ALL ON ALL FUNCTIONS IN SCHEMA {} FROM PUBLIC", self.schema);
            tracing::warn!("every role that may use the schema can send anything to all clients; run {revoke}");
        }
        let had_leases: bool = row.try_get("had_leases")?;
        Ok(Beginning {
            run: Run { schema: self.schema.clone(), began_at, clock: Mutex::new((asked_at, clock)) },
            old_packet: row.try_get("old_packet")?,
            last_packet: row.try_get("last_packet")?,
            restarted_for: had_leases.then(|| clock.duration_since(began_at).unwrap_or_default()),
        })
    }

    fn advise(&self, error: Error) -> ConnectError {
        if error.code() != Some(&SqlState::INSUFFICIENT_PRIVILEGE) {
            return classify(error);
        }
        let rights = format!("USAGE ON SCHEMA {0} and EXECUTE ON ALL FUNCTIONS IN SCHEMA {0}", self.schema);
        ConnectError::Refused(format!("{}; grant this user {rights}", classify(error)).into())
    }

    /// Listens for the notifications of other nodes, and returns the server processes of the two connections.
    ///
    /// Returns `None` if the connections share or change their processes, as behind a pooler in transaction mode. A
    /// `LISTEN` or `SET` would stay with the process there, and affect other programs.
    async fn listen(&self, packets: &Client, log: &Client) -> Result<Option<[i32; 2]>, Error> {
        let mut processes = [0; 2];
        for index in [0, 0, 1, 1, 0, 1] {
            let process = [packets, log][index].query_typed_one("SELECT pg_backend_pid()", &[]).await?.try_get(0)?;
            if ![0, process].contains(&processes[index]) || processes[1 - index] == process {
                return Ok(None);
            }
            processes[index] = process;
        }
        // A server process that cannot send its answer keeps its locks, which would hold up a restore and all nodes behind it.
        for client in [packets, log] {
            let _ = client.batch_execute(NOTICE_DEAD_NETWORK).await;
        }
        // Some proxies refuse these commands.
        Ok(packets.batch_execute(&format!("LISTEN {}", self.schema)).await.is_ok().then_some(processes))
    }
}

impl Engine for Database {
    const NAME: &'static str = "PostgreSQL";

    type Connection = Arc<Connections>;

    async fn connect(&self, session: Session) -> Result<Arc<Connections>, ConnectError> {
        let (wake, own_processes) = (Arc::new(Wake::default()), Arc::new(OnceLock::<[i32; 2]>::new()));
        let open = || {
            let (wake, own_processes, node) = (wake.clone(), own_processes.clone(), self.node.clone());
            open(&self.dialer, session.clone(), move |notification| match notification.payload().as_bytes() {
                _ if own_processes.get().is_none_or(|own| own.contains(&notification.process_id())) => {}
                [] => wake.for_all_nodes.notify_one(),
                receiver if receiver == node => wake.for_this_node.notify_one(),
                _ => {}
            })
        };
        let leases = async { if self.has_rooms.load(Ordering::Relaxed) { open().await.map(Some) } else { Ok(None) } };
        let (packets, log, leases) = tokio::try_join!(open(), open(), leases)?;
        let prepare = async {
            self.installer.prepare(&packets).await?;
            if let Some(processes) = self.listen(&packets, &log).await.map_err(classify)? {
                own_processes.get_or_init(|| processes);
            }
            self.begin(&packets).await.map_err(|error| self.advise(error))
        };
        let Beginning { run, old_packet, last_packet, restarted_for } =
            in_time(prepare).await.map_err(ConnectError::Unreachable)??;
        self.cursor.lock().resume(run.began_at, old_packet, last_packet);

        let (run, is_listening) = (Arc::new(run), own_processes.get().is_some());
        let connection = |client| Connection::new(client, run.clone(), session.clone());
        let (packets, log) = (connection(packets), connection(log));
        let leases = leases.map_or_else(|| log.clone(), connection);
        let log = Arc::new(LogSession::new(log));
        let poller = Poller {
            connection: packets.clone(),
            session,
            node: self.node.clone(),
            cursor: self.cursor.clone(),
            log: log.clone(),
        };
        tokio::spawn(poller.run(wake.clone(), is_listening));
        let claims = Claims::start(leases.clone(), self.granted.clone(), restarted_for);
        Ok(Arc::new(Connections { packets, log, leases, claims, sent: (!is_listening).then_some(wake) }))
    }

    async fn send(&self, connections: &Arc<Connections>, packets: &[Packet]) -> Result<(), Fault> {
        let next = Instant::now() + MAX_SEND_INTERVAL.min(SEND_INTERVAL * (connections.log.nodes() / 2).max(1));
        packets::send(&connections.packets, &self.node, packets).await?;
        connections.sent.iter().for_each(|sent| sent.for_all_nodes.notify_one());
        sleep_until(next).await;
        Ok(())
    }

    /// `send` has waited for the commit.
    async fn confirm(&self, _: &Arc<Connections>) -> Result<(), Fault> {
        Ok(())
    }
}
