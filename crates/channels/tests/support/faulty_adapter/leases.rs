//! The way of a request about leases through the faults.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::sleep;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};

use super::FaultyAdapter;

type Answer<'a, T> = BoxFuture<'a, Result<T, AdapterError>>;

pub(super) struct FaultyLeases {
    pub(super) inner: Arc<dyn Leases>,
    pub(super) adapter: FaultyAdapter,
}

impl FaultyLeases {
    fn ask<'a, T: 'a>(&'a self, request: impl FnOnce(&'a dyn Leases) -> Answer<'a, T>) -> Answer<'a, T> {
        self.adapter.traffic().requests += 1;
        if self.adapter.faults().ignores_lease_requests {
            return Box::pin(std::future::pending());
        }
        request(&*self.inner)
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default method would hide that of the inner leases")]
impl Leases for FaultyLeases {
    fn begin(&self, lease: u64) -> Answer<'_, u64> {
        if let Some(error) = self.adapter.faults().refuses_leases {
            return Box::pin(async move { Err(AdapterError::Engine(error.into())) });
        }
        self.ask(|leases| leases.begin(lease))
    }

    fn renew(&self, lease: u64) -> Answer<'_, bool> {
        if std::mem::take(&mut self.adapter.faults().forgets_lease) {
            return Box::pin(async move { self.end(lease).await.map(|()| false) });
        }
        self.ask(|leases| leases.renew(lease))
    }

    fn end(&self, lease: u64) -> Answer<'_, ()> {
        self.ask(|leases| leases.end(lease))
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> Answer<'a, Claim> {
        Box::pin(async move {
            {
                let mut traffic = self.adapter.traffic();
                traffic.claims += 1;
                traffic.claims_now += 1;
                traffic.most_claims_at_once = traffic.most_claims_at_once.max(traffic.claims_now);
            }
            let time = self.adapter.faults().claim_time;
            if !time.is_zero() {
                sleep(time).await;
            }
            self.adapter.traffic().claims_now -= 1;
            self.ask(|leases| leases.claim(lease, topic)).await
        })
    }

    fn store_records(&self, records: Vec<(u8, Bytes)>) -> Answer<'_, ()> {
        self.ask(|leases| leases.store_records(records))
    }

    fn load_records(&self, keys: RangeInclusive<u8>) -> Answer<'_, Vec<Bytes>> {
        self.ask(|leases| leases.load_records(keys))
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> Answer<'a, ()> {
        if self.adapter.faults().fails_releases {
            return Box::pin(async { Err(AdapterError::Full) });
        }
        self.ask(|leases| leases.release(topic, generation))
    }
}
