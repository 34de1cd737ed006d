//! Limits how often each address may connect. The table of addresses has a fixed size. When it is full, further
//! addresses are let in without this limit.

use std::net::IpAddr;
use std::time::Duration;

use wingbeat_base::address::{is_private, key_of};
use wingbeat_base::bucket::BucketTable;

use super::rate::Rate;

/// The most addresses in the table. When the table is full, addresses that have not connected for a while are removed.
/// If there are none, new addresses have no rate limit, and only
/// [`max_connections`](wingbeat_transport::Config::max_connections) applies.
const MAX_ADDRESSES: usize = 1 << 16;

/// The shortest time between two searches of a full table for addresses that can be removed.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

/// A token bucket for each address.
#[derive(Debug)]
pub(crate) struct AddressLimiter {
    rate: Rate,
    counts_private: bool,
    table: BucketTable<u128>,
}

impl AddressLimiter {
    pub(crate) fn new(rate: Rate, counts_private: bool) -> Self {
        Self { rate, counts_private, table: BucketTable::new(MAX_ADDRESSES, SWEEP_EVERY) }
    }

    /// Counts a connection from `address`. If the address exceeds its rate limit, returns the time after which the
    /// client may try again.
    pub(crate) fn take(&self, address: IpAddr, now: u64) -> Result<(), Duration> {
        if !self.counts_private && is_private(address) {
            return Ok(());
        }
        self.table.take(key_of(address), self.rate.refill(), 1, now)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().expect(text)
    }

    #[test]
    fn each_address_has_its_bucket() {
        let connects = AddressLimiter::new(Rate::per_second(1).with_burst(2), false);
        for same in [["192.0.2.1", "::ffff:192.0.2.1", "192.0.2.1"], ["2001:db8::1", "2001:db8::2", "2001:db8::3"]] {
            let results = same.map(|text| connects.take(address(text), 0));
            assert_eq!(results, [Ok(()), Ok(()), Err(Duration::from_secs(1))], "{same:?}");
        }
        assert_eq!(connects.take(address("192.0.2.2"), 0), Ok(()));
        for private in ["127.0.0.1", "10.1.2.3", "192.168.0.1", "169.254.0.1", "::1", "fd00::1", "fe80::1"] {
            assert!((0..10).all(|_| connects.take(address(private), 0).is_ok()), "{private}");
        }
        let strict = AddressLimiter::new(Rate::per_second(1), true);
        assert!(strict.take(address("127.0.0.1"), 0).is_ok() && strict.take(address("127.0.0.1"), 0).is_err());
    }

    #[test]
    fn the_table_of_addresses_is_bounded() {
        let connects = AddressLimiter::new(Rate::per_second(1), false);
        let first = u32::from(Ipv4Addr::new(100, 0, 0, 0));
        for n in 0..MAX_ADDRESSES as u32 + 10 {
            assert!(connects.take(IpAddr::V4((first + n).into()), 0).is_ok());
        }
        let is_limited = |address, now| (0..2).any(|_| connects.take(address, now).is_err());
        let last = first + MAX_ADDRESSES as u32 - 1;
        assert!(!is_limited(IpAddr::V4((last + 1).into()), 0), "addresses that do not fit are not limited");
        for inside in [first, last] {
            assert!(connects.take(IpAddr::V4(inside.into()), 0).is_err(), "addresses in the table are limited");
        }
        assert!(connects.take(address("192.0.2.1"), 2_000_000_000).is_ok());
        assert!(is_limited(address("192.0.2.1"), 2_000_000_000), "full buckets are removed");
    }
}
