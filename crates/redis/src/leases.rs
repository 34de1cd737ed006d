//! The leases of the cluster and the owners of its topics. The script `leases.lua` keeps them in one hash, so Redis can
//! only lose or evict all of them together, and the epoch with them.
//!
//! Nodes of different releases run their own version of the script on this hash, so its fields must keep their form.
//! Leases are 16 hexadecimal digits, and times are microseconds since 1970 by the clock of Redis.
//!
//! | field | value |
//! |---|---|
//! | `server` | `RUN_ID MASTER_REPLID2`. A server with other values may have lost writes, and starts a new hash |
//! | `epoch` | the time at which the hash was started |
//! | `generation` | the last generation |
//! | `cursor` | where the search for the fields of ended leases continues |
//! | `lease:LEASE` | `DEADLINE NODE` |
//! | `topic:TOPIC` | `LEASE GENERATION` |

use std::time::Duration;

use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};
use wingbeat_engine::Calls;

use crate::server::Servers;

const SCRIPT: &str = include_str!("leases.lua");

/// One node's access to the leases.
pub(crate) struct RedisLeases {
    calls: Calls<Servers>,
    /// The duration of a lease, as the script takes it.
    micros: String,
}

impl RedisLeases {
    pub(crate) fn new(calls: Calls<Servers>, duration: Duration) -> Self {
        Self { calls, micros: duration.as_micros().to_string() }
    }

    /// Runs the script, and returns its word and its value.
    async fn run(&self, method: &str, subject: &str, argument: &str) -> Result<(String, String), AdapterError> {
        let Servers { names, node, .. } = self.calls.engine();
        let mut command = redis::cmd("EVAL");
        command.arg(SCRIPT).arg(1).arg(names.leases()).arg(method).arg(subject).arg(argument).arg(node);
        let call = self.calls.call(move |mut connection| async move {
            command.query_async(&mut connection.commands).await.map_err(|error| connection.handle_error(error))
        });
        call.await
    }
}

impl Leases for RedisLeases {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        Box::pin(async move { number(&self.run("begin", &name(lease), &self.micros).await?.1) })
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        Box::pin(async move { Ok(self.run("renew", &name(lease), &self.micros).await?.0 == "done") })
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.run("end", &name(lease), "").await.map(drop) })
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        Box::pin(async move {
            let (word, value) = self.run("claim", &name(lease), topic).await?;
            Ok(match word.as_str() {
                "granted" => Claim::Granted { generation: number(&value)? },
                "held" => Claim::Held { node: value },
                _ => Claim::NoLease,
            })
        })
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        Box::pin(async move { self.run("release", topic, &generation.to_string()).await.map(drop) })
    }
}

fn name(lease: u64) -> String {
    format!("{lease:016x}")
}

fn number(value: &str) -> Result<u64, AdapterError> {
    value.parse().map_err(|_| AdapterError::Engine(format!("expected a number in the leases, got {value:?}").into()))
}
