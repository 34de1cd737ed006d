//! The leases of the cluster, in the tables of `schema/leases.sql`. They outlast a restart and a crash, but a failover
//! can lose the last acquisitions. So each renewal sends the generation of the node's last granted acquisition, and the
//! lease ends if the database has only an earlier generation.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};
use wingbeat_engine::Calls;

use crate::server::BrokerEngine;

/// One node's access to the leases.
pub(crate) struct BrokerLeases {
    pub(crate) calls: Calls<BrokerEngine>,
    pub(crate) duration: Duration,
}

impl Leases for BrokerLeases {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        let arguments = vec![lease.into(), self.duration.into(), self.calls.engine().node.clone().into()];
        Box::pin(self.calls.call(async move |open| {
            Ok(open.leases.commit("begin_lease", arguments).await?.get::<i64>("epoch")?.cast_unsigned())
        }))
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        let granted = self.calls.engine().granted.clone();
        let duration = self.duration;
        Box::pin(self.calls.call(async move |open| {
            let arguments = vec![lease.into(), granted.last(lease).into(), duration.into()];
            open.leases.commit("renew_lease", arguments).await?.get("is_renewed")
        }))
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.calls.engine().granted.forget(lease);
        Box::pin(self.calls.call(async move |open| open.leases.commit("end_lease", vec![lease.into()]).await.map(drop)))
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        let key = Sha256::digest(topic).to_vec();
        Box::pin(self.calls.call(async move |open| open.ownership.acquire(lease, key).await))
    }

    fn store_records(&self, records: Vec<(u8, Bytes)>) -> BoxFuture<'_, Result<(), AdapterError>> {
        let (keys, bodies): (Vec<i64>, Vec<Vec<u8>>) =
            records.into_iter().map(|(key, record)| (i64::from(key), record.to_vec())).unzip();
        Box::pin(self.calls.call(async move |open| {
            if !open.leases.run.has_online {
                return Err("the schema needs an upgrade to version 4".into());
            }
            open.leases.commit("store_online", vec![keys.into(), bodies.into()]).await.map(drop)
        }))
    }

    fn load_records(&self, keys: RangeInclusive<u8>) -> BoxFuture<'_, Result<Vec<Bytes>, AdapterError>> {
        Box::pin(self.calls.call(async move |open| {
            if !open.leases.run.has_online {
                return Ok(vec![Bytes::new(); keys.len()]);
            }
            let arguments = vec![i64::from(*keys.start()).into(), i64::from(*keys.end()).into()];
            let bodies: Vec<Vec<u8>> = open.leases.call("load_online", arguments).await?.get("bodies")?;
            Ok(bodies.into_iter().map(Bytes::from).collect())
        }))
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        let key = Sha256::digest(topic).to_vec();
        Box::pin(self.calls.call(async move |open| open.ownership.release(key, generation).await))
    }
}
