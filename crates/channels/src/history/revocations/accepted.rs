//! The oldest token that this node has accepted for each id. If the node learns of a revocation late, this shows
//! whether it has let in a token that the revocation covers.
//!
//! The table has a fixed size, so ids share slots. That can cause a needless logout, but never prevents one.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::time::SystemTime;

/// The time of issue of the oldest accepted token, by 16 bits of the id's hash. It takes at most about 3 MiB.
#[derive(Debug, Default)]
pub(super) struct AcceptedTokens(HashMap<u16, SystemTime>);

impl AcceptedTokens {
    pub(super) fn add(&mut self, id: &str, issued_at: SystemTime) {
        let oldest = self.0.entry(slot(id)).or_insert(issued_at);
        *oldest = issued_at.min(*oldest);
    }

    pub(super) fn oldest(&self, id: &str) -> Option<SystemTime> {
        self.0.get(&slot(id)).copied()
    }
}

fn slot(id: &str) -> u16 {
    fnv::FnvBuildHasher::default().hash_one(id) as u16
}
