//! The engine: it opens the connections of a session, and sends packets.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Error};
use wingbeat_engine::hooks::silence::{RoundTrip, TIMEOUT};
use wingbeat_engine::{ConnectError, Engine, Fault, Packet, Session};

use crate::connection::{ServerRun, SqlConnection, classify, in_time, open};
use crate::dial::Dialer;
use crate::listener::NotificationListener;
use crate::log::LogSession;
use crate::ownership::{LastGenerations, OwnershipQueues};
use crate::packets::{self, PacketCursor};
use crate::poller::DatabasePoller;
use crate::schema::{Installer, Schema, VERSION};

/// The least time between two statements that send packets is this interval times half the number of nodes, up to
/// [`MAX_SEND_INTERVAL`]. Broadcasts gather meanwhile, so busy nodes do not fill the database with small transactions.
const SEND_INTERVAL: Duration = Duration::from_millis(1);
const MAX_SEND_INTERVAL: Duration = Duration::from_millis(4);

/// The database of a cluster, and what a node keeps from one session to the next.
#[derive(Debug)]
pub(crate) struct BrokerEngine {
    dialer: Dialer,
    schema: Schema,
    installer: Installer,
    pub(crate) node: Vec<u8>,
    pub(crate) granted: Arc<LastGenerations>,
    cursor: Arc<Mutex<PacketCursor>>,
}

/// The connections of one session. They are separate because writes to the shared log wait for the disk, and must not
/// delay packets. Neither those writes nor packets may delay the renewal of a lease.
#[derive(Debug)]
pub(crate) struct BrokerConnection {
    packets: SqlConnection,
    pub(crate) log: Arc<LogSession>,
    pub(crate) leases: SqlConnection,
    pub(crate) ownership: OwnershipQueues,
    listener: Arc<NotificationListener>,
}

/// The result of the SQL function `begin_session`, which a node calls when it connects.
struct SessionStart {
    run: ServerRun,
    old_packet: i64,
    last_packet: i64,
    /// How long ago the server restarted or was promoted, if it still had live leases then.
    restarted_for: Option<Duration>,
}

impl BrokerEngine {
    pub(crate) fn new(dialer: Dialer, schema: Schema, node: &str) -> Self {
        Self {
            dialer,
            installer: Installer::new(schema.clone()),
            schema,
            node: node.into(),
            granted: Arc::default(),
            cursor: Arc::default(),
        }
    }

    async fn begin(&self, client: &Client, version: i32) -> Result<SessionStart, Error> {
        let asked_at = Instant::now();
        let row = client.query_typed_one(&format!("CALL {}.commit_begin_session({VERSION})", self.schema), &[]).await?;
        let began_at: SystemTime = row.try_get("run_began_at")?;
        let clock: SystemTime = row.try_get("clock")?;
        if row.try_get("is_public")? {
            let revoke = format!("REVOKE ALL ON ALL FUNCTIONS IN SCHEMA {} FROM PUBLIC", self.schema);
            tracing::warn!("every role that may use the schema can send anything to all clients; run {revoke}");
        }
        let clock_at = Mutex::new((asked_at, clock));
        let round_trip = RoundTrip::default();
        let had_leases: bool = row.try_get("had_leases")?;
        Ok(SessionStart {
            run: ServerRun {
                schema: self.schema.clone(),
                has_batches: version >= 3,
                has_online: version >= 4,
                began_at,
                clock: clock_at,
                round_trip,
            },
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
}

impl Engine for BrokerEngine {
    const NAME: &'static str = "PostgreSQL";

    type Connection = Arc<BrokerConnection>;

    async fn connect(&self, session: Session) -> Result<Arc<BrokerConnection>, ConnectError> {
        let listener = Arc::new(NotificationListener::new(self.node.clone()));
        let open = || {
            let listener = listener.clone();
            open(&self.dialer, session.clone(), move |notification| listener.handle_notification(notification))
        };
        let leases = async { if session.has_leases() { open().await.map(Some) } else { Ok(None) } };
        let (packets, log, leases) = tokio::try_join!(open(), open(), leases)?;
        let prepare = async {
            let version = self.installer.prepare(&packets).await?;
            self.begin(&packets, version).await.map_err(|error| self.advise(error))
        };
        let SessionStart { run, old_packet, last_packet, restarted_for } =
            in_time(TIMEOUT, prepare).await.map_err(ConnectError::Unreachable)??;
        self.cursor.lock().resume(run.began_at, old_packet, last_packet);

        let run = Arc::new(run);
        let connection = |client| SqlConnection::new(client, run.clone(), session.clone());
        let packets = connection(packets);
        let log = connection(log);
        let leases = leases.map_or_else(|| log.clone(), |client| connection(client).for_leases());
        // `listen` takes many round trips, so the poller's task awaits it. Waiting here would delay the renewal of the
        // lease.
        let listening = listener.clone().listen(self.schema.clone(), packets.take().await, log.take().await);
        let log = Arc::new(LogSession::new(log));
        let poller = DatabasePoller {
            connection: packets.clone(),
            session,
            listener: listener.clone(),
            node: self.node.clone(),
            cursor: self.cursor.clone(),
            log: log.clone(),
        };
        tokio::spawn(poller.run(listening));
        let ownership = OwnershipQueues::start(leases.clone(), self.granted.clone(), restarted_for);
        Ok(Arc::new(BrokerConnection { packets, log, leases, ownership, listener }))
    }

    async fn send(&self, connections: &Arc<BrokerConnection>, packets: &[Packet]) -> Result<(), Fault> {
        let next = Instant::now() + MAX_SEND_INTERVAL.min(SEND_INTERVAL * (connections.log.nodes() / 2).max(1));
        packets::send(&connections.packets, &self.node, packets).await?;
        connections.listener.handle_sent();
        sleep_until(next).await;
        Ok(())
    }

    /// There is nothing left to confirm, because `send` has already waited for the commit.
    async fn confirm(&self, _: &Arc<BrokerConnection>) -> Result<(), Fault> {
        Ok(())
    }
}
