//! The oldest token that this node has accepted for each user. If the node learns of a revocation late, this shows
//! whether it has let in a token that the revocation covers.
//!
//! The table has a fixed size, so users share slots. That can cause a needless logout, but never prevents one.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::time::SystemTime;

/// The time of issue of the oldest accepted token, by 16 bits of a hash of the user's id. It takes at most about 3 MiB.
#[derive(Debug, Default)]
pub(super) struct AcceptedTokens(HashMap<u16, SystemTime>);

impl AcceptedTokens {
    pub(super) fn add(&mut self, user: &str, issued_at: SystemTime) {
        let oldest = self.0.entry(slot(user)).or_insert(issued_at);
        *oldest = issued_at.min(*oldest);
    }

    pub(super) fn oldest(&self, user: &str) -> Option<SystemTime> {
        self.0.get(&slot(user)).copied()
    }
}

fn slot(user: &str) -> u16 {
    fnv::FnvBuildHasher::default().hash_one(user) as u16
}
