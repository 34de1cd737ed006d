//! Checks the schema whenever a node connects, and creates or upgrades it if the node may.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_postgres::{Client, SimpleQueryMessage};
use wingbeat_engine::ConnectError;

use super::{INSPECTION, MIN_VERSION, Schema, VERSION};
use crate::connection::classify;

/// How long a node waits before it creates a schema that has vanished: a restore may be running, and would fail if the
/// schema already existed. The node waits as long after a failed upgrade, because each attempt makes the other nodes
/// wait for its locks.
const PAUSE: Duration = Duration::from_secs(10);

/// Keeps a node from creating tables if the database has a publication `FOR ALL TABLES`. A subscriber of logical
/// replication stops replicating at the first row of a table that it lacks.
const CHECK_PUBLICATIONS: &str = "DO $$ BEGIN IF EXISTS (SELECT FROM pg_publication WHERE puballtables) THEN
    RAISE 'a publication FOR ALL TABLES would send its rows to subscribers, which need the tables first';
END IF; END $$;";

/// Checks the schema whenever the node connects. If the schema is missing or too old, tries to create or upgrade it.
#[derive(Debug)]
pub(crate) struct Installer {
    schema: Schema,
    state: Mutex<InstallState>,
}

#[derive(Debug)]
enum InstallState {
    MayInstall,
    Installed,
    Paused { until: Instant, reason: String },
}

/// The answer of `inspection.sql`.
#[derive(Debug, Default)]
struct Inspection {
    version: Option<i32>,
    /// The error text if the schema's functions belong to a role that the node must not trust.
    distrust: Option<String>,
    /// The warning text if other roles can change the schema.
    strangers: Option<String>,
}

impl Installer {
    pub(crate) fn new(schema: Schema) -> Self {
        Self { schema, state: InstallState::MayInstall.into() }
    }

    /// Returns the version of the schema.
    pub(crate) async fn prepare(&self, client: &Client) -> Result<i32, ConnectError> {
        let schema = &self.schema;
        let Inspection { version, distrust, strangers } = self.inspect(client).await?;
        match (distrust, version) {
            (Some(distrust), _) => return Err(ConnectError::Refused(distrust.into())),
            (None, Some(MIN_VERSION..)) => {
                if let Some(strangers) = &strangers {
                    tracing::warn!("{strangers}");
                }
            }
            (None, None | Some(1..)) => self.install(client, version).await?,
            (None, Some(old)) => {
                let error = format!("expected version 1 or later of the schema {schema}, got {old}");
                return Err(ConnectError::Refused(error.into()));
            }
        }
        *self.state.lock() = InstallState::Installed;
        match version {
            Some(old @ MIN_VERSION..VERSION) => Ok(self.try_upgrade(client, old).await),
            Some(current @ VERSION..) => Ok(current),
            _ => Ok(VERSION),
        }
    }

    /// Tries to upgrade a schema that the node can also use as it is. Returns the version that it has afterward.
    async fn try_upgrade(&self, client: &Client, old: i32) -> i32 {
        let schema = &self.schema;
        let upgraded = client.batch_execute(&(CHECK_PUBLICATIONS.to_owned() + &schema.sql())).await.map_err(classify);
        let other_costs = if old == MIN_VERSION {
            ", the shared log takes more space, and calls with an Idempotency-Key are slow"
        } else {
            ""
        };
        match &upgraded {
            Ok(()) => tracing::info!(%schema, version = VERSION, "the schema in PostgreSQL is ready"),
            Err(error) => tracing::warn!(
                "expected version {VERSION} of the schema {schema}, got {old}, and this node cannot upgrade it \
                 ({error}): the list of online users is lost if all nodes stop{other_costs}; run the SQL \
                 that `wingbeat postgres schema` prints, and restart the nodes"
            ),
        }
        if upgraded.is_ok() { VERSION } else { old }
    }

    async fn inspect(&self, client: &Client) -> Result<Inspection, ConnectError> {
        // The statements of one batch are one transaction, so `SET LOCAL` applies to the inspection and to nothing
        // else.
        let batch = format!("SET LOCAL search_path = pg_catalog, pg_temp; {}", self.schema.rename(INSPECTION));
        let inspection = client.simple_query(&batch).await.map_err(classify)?.into_iter().find_map(|message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            let [version, distrust, strangers] = ["version", "distrust", "strangers"].map(|name| row.get(name));
            let distrust = distrust.map(String::from);
            let strangers = strangers.map(String::from);
            Some(Inspection { version: version.and_then(|version| version.parse().ok()), distrust, strangers })
        });
        Ok(inspection.unwrap_or_default())
    }

    async fn install(&self, client: &Client, version: Option<i32>) -> Result<(), ConnectError> {
        let schema = &self.schema;
        let (finding, action) = match version {
            None => (format!("the schema {schema} is missing"), "create"),
            Some(old) => (format!("expected version {VERSION} of the schema {schema}, got {old}"), "upgrade"),
        };
        if matches!(*self.state.lock(), InstallState::Installed) {
            self.pause(format!("{finding}; unless a restore mends that within {PAUSE:?}, this node will {action} it"));
        }
        if let InstallState::Paused { until, reason } = &*self.state.lock()
            && Instant::now() < *until
        {
            return Err(ConnectError::Unreachable(reason.as_str().into()));
        }
        let Err(error) = client.batch_execute(&(CHECK_PUBLICATIONS.to_owned() + &schema.sql())).await else {
            tracing::info!(%schema, version = VERSION, "the schema in PostgreSQL is ready");
            return Ok(());
        };
        match classify(error) {
            ConnectError::Refused(error) => {
                let advice = "run the SQL that `wingbeat postgres schema` prints";
                let error = format!("{finding}, and this node cannot {action} it ({error}); {advice}");
                Err(ConnectError::Refused(error.into()))
            }
            ConnectError::Unreachable(error) => {
                let reason = format!("{finding}, and this node could not {action} it yet ({error})");
                if version.is_some() {
                    self.pause(reason.clone());
                }
                Err(ConnectError::Unreachable(reason.into()))
            }
        }
    }

    fn pause(&self, reason: String) {
        *self.state.lock() = InstallState::Paused { until: Instant::now() + PAUSE, reason };
    }
}
