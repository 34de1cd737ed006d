//! The leases of the cluster and the owners of its topics. The script `leases.lua` keeps them in one hash, so Redis can
//! only evict all of them together, and the epoch with them. A restart or a failover can lose the last writes. So each
//! acquisition and renewal sends the generation of the node's last granted acquisition, and the lease ends if Redis has
//! only an earlier generation.
//!
//! Nodes of different releases run their own version of the script on this hash, so its fields must keep their form.
//! Leases are 16 hexadecimal digits, and times are microseconds since 1970 by the clock of Redis.
//!
//! | field | value |
//! |---|---|
//! | `epoch` | the time at which the hash was started |
//! | `generation` | the last generation |
//! | `cursor` | where the search for the fields of ended leases continues |
//! | `lease:LEASE` | `DEADLINE NODE` |
//! | `lease:LEASE:generation` | the last generation of this lease; missing until it has claimed a topic |
//! | `topic:TOPIC` | `LEASE GENERATION` |
//!
//! A stored hash may also have the fields `server` and `next_server`, which the script ignores.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use redis::{Cmd, FromRedisValue};
use tokio::time::sleep_until;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};
use wingbeat_engine::Calls;

use crate::server::BrokerEngine;

const SCRIPT: &str = include_str!("leases.lua");

/// How long a node acquires no rooms after it has reconnected, because Redis may have lost the newest acquisitions of
/// other nodes. In this time, those nodes reconnect, notice the loss at their next renewal, and stop their rooms.
const ACQUISITION_PAUSE: Duration = Duration::from_secs(2);

/// One node's access to the leases.
pub(crate) struct BrokerLeases {
    calls: Calls<BrokerEngine>,
    /// The duration of a lease in microseconds, as text for the script.
    micros: String,
    /// For each lease of this node, the generation of its last granted acquisition.
    granted: Mutex<HashMap<u64, Arc<AtomicU64>>>,
}

impl BrokerLeases {
    pub(crate) fn new(calls: Calls<BrokerEngine>, duration: Duration) -> Self {
        Self { calls, micros: duration.as_micros().to_string(), granted: Mutex::default() }
    }

    /// Runs a `method` of `leases.lua` for a lease of this node, with the generation of the lease's last granted
    /// acquisition.
    async fn run_for(&self, method: &str, lease: u64, argument: &str) -> Result<(String, String), AdapterError> {
        let granted = self.granted.lock().get(&lease).cloned().unwrap_or_default();
        self.run(method, &name(lease), argument, granted).await
    }

    /// Runs a `method` of `leases.lua`. Returns the script's status, such as `granted` or `held`, and the value that
    /// belongs to it.
    async fn run(
        &self,
        method: &str,
        subject: &str,
        argument: &str,
        granted: Arc<AtomicU64>,
    ) -> Result<(String, String), AdapterError> {
        let BrokerEngine { names, node, .. } = self.calls.engine();
        let mut command = redis::cmd("EVAL");
        command.arg(SCRIPT).arg(1).arg(names.leases()).arg(method).arg(subject).arg(argument).arg(node);
        let is_acquisition = method == "claim";
        // `granted` holds the generation of the last acquisition that Redis has granted to this lease. It is read and
        // raised on the connection's thread, so the first request on a new connection sends the last generation of the
        // previous connection. If Redis has lost that acquisition, the script notices the loss before a newer
        // acquisition can hide it.
        let call = self.calls.call(move |connection| async move {
            if is_acquisition
                && let Some(reconnected_at) = connection.reconnected_at
                && reconnected_at.elapsed() < ACQUISITION_PAUSE
            {
                sleep_until(reconnected_at + ACQUISITION_PAUSE).await;
            }
            command.arg(granted.load(Ordering::Relaxed));
            // A task waits for the answer even if the caller gives up, so that a silent connection is still noticed.
            let mut line = connection.lines.leases.clone();
            let answer = tokio::spawn(async move { command.query_async::<(String, String)>(&mut line).await }).await?;
            let (word, value) = answer.map_err(|error| connection.handle_error(error))?;
            if word == "granted" {
                granted.fetch_max(number(&value)?, Ordering::Relaxed);
            }
            Ok((word, value))
        });
        call.await
    }

    /// Begins the command `name` for the hash of the records.
    fn records_command(&self, name: &str) -> Cmd {
        let mut command = redis::cmd(name);
        command.arg(self.calls.engine().names.online());
        command
    }

    async fn query<T: FromRedisValue + Send + 'static>(&self, command: Cmd) -> Result<T, AdapterError> {
        let call = self.calls.call(move |connection| async move {
            let mut line = connection.lines.leases.clone();
            let answer = tokio::spawn(async move { command.query_async::<T>(&mut line).await }).await?;
            let value = answer.map_err(|error| connection.handle_error(error))?;
            Ok(value)
        });
        call.await
    }
}

impl Leases for BrokerLeases {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        Box::pin(async move {
            let (_, epoch) = self.run_for("begin", lease, &self.micros).await?;
            let epoch = number(&epoch)?;
            self.granted.lock().entry(lease).or_default();
            Ok(epoch)
        })
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        Box::pin(async move {
            let (word, _) = self.run_for("renew", lease, &self.micros).await?;
            Ok(word == "done")
        })
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.granted.lock().remove(&lease);
        Box::pin(async move { self.run_for("end", lease, "").await.map(drop) })
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        Box::pin(async move {
            let (word, value) = self.run_for("claim", lease, topic).await?;
            Ok(match word.as_str() {
                "granted" => Claim::Granted { generation: number(&value)? },
                "held" => Claim::Held { node: value },
                _ => Claim::NoLease,
            })
        })
    }

    fn store_records(&self, records: Vec<(u8, Bytes)>) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move {
            // The removals come first, because a full Redis accepts only them.
            let (removed, written): (Vec<_>, Vec<_>) = records.into_iter().partition(|(_, record)| record.is_empty());
            if !removed.is_empty() {
                let mut command = self.records_command("HDEL");
                for (key, _) in removed {
                    command.arg(key.to_string());
                }
                self.query::<()>(command).await?;
            }
            if !written.is_empty() {
                let mut command = self.records_command("HSET");
                for (key, record) in written {
                    command.arg(key.to_string()).arg(&record[..]);
                }
                self.query::<()>(command).await?;
            }
            Ok(())
        })
    }

    fn load_records(&self, keys: RangeInclusive<u8>) -> BoxFuture<'_, Result<Vec<Bytes>, AdapterError>> {
        Box::pin(async move {
            let mut command = self.records_command("HMGET");
            for key in keys {
                command.arg(key.to_string());
            }
            let records: Vec<Option<Vec<u8>>> = self.query(command).await?;
            Ok(records.into_iter().map(|record| record.unwrap_or_default().into()).collect())
        })
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        Box::pin(async move { self.run("release", topic, &generation.to_string(), Arc::default()).await.map(drop) })
    }
}

fn name(lease: u64) -> String {
    format!("{lease:016x}")
}

fn number(value: &str) -> Result<u64, AdapterError> {
    value.parse().map_err(|_| AdapterError::Engine(format!("expected a number in the leases, got {value:?}").into()))
}
