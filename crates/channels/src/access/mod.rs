//! Decides whether a user may still act.

pub(crate) mod accepted;
pub(crate) mod catch_up;
pub(crate) mod expired;
mod removal;
mod removals;
pub(crate) mod revocation;

#[cfg(feature = "state-file")]
pub(crate) use expired::ExpiredRevocations;
pub(crate) use removal::{Removal, RemovalCause};
pub(crate) use removals::{CheckedUpTo, MissCounts, Missed, Removals, StaleLogin};
pub(crate) use revocation::{Revocation, RevocationKey};
