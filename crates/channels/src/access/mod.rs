//! Answers one question: may this user still act? This folder keeps the facts and the rules.
//!
//! ```text
//! HTTP API ──────────┐              ┌─ Revocations: which tokens are invalid? ◄── logins, renewals and joins
//! shared log ────────┼─► Access ────┤
//! state file ────────┤              └─ Removals: who was logged out or kicked lately? ◄── each push
//! catch-up protocol ─┘
//! ```
//!
//! A [*revocation*](revocations) makes tokens invalid, and is stored. A [*removal*](removal) ends connections or
//! channels that are open now, and is remembered for a minute. Both name a user and a [`Scope`].
//!
//! **A login** is described step by step in [`login`]. Its check, `check_token` in `handle/revocations.rs`, waits until
//! the node knows the stored revocations, and asks [`Revocations::accept`]. The standalone server calls that function
//! from its own `connect`. Once the socket is open, `lost_right` in `multiplexer/access.rs` asks [`Removals::find`]
//! before each message.
//!
//! **A renewal** is another login on an open connection; see [`renewal`]. The connection then belongs to the
//! [session](SessionId) of the new token.
//!
//! **A logout.** `revocations_of` in `api/revoking.rs` decides which tokens a call covers. That file then asks
//! [`Revocations::reserve`] for space, stores the revocations, and sends a removal to all nodes. Each node passes that
//! to [`Removals::note_removal`], and then tells its workers. A node that misses the removal gets it through
//! [`catch_up`], or makes it itself when [`Revocations::add`] gets the revocation from the shared log
//! (`history/shared_log/copies`) or from the state file.

mod accepted;
pub(crate) mod catch_up;
mod decision;
pub(crate) mod login;
mod login_time;
mod removal;
mod removals;
pub(crate) mod renewal;
mod revocation;
mod revocations;
mod scope;
mod summaries;

use std::sync::OnceLock;
use std::time::Duration;

pub(crate) use decision::{TokenFacts, TokenVerdict};
pub use login_time::LoginTime;
use parking_lot::{Mutex, MutexGuard};
pub(crate) use removal::{Removal, RemovalCause};
pub(crate) use removals::{CheckedUpTo, MissCounts, Missed, Removals, StaleLogin};
pub(crate) use revocation::{Revocation, RevocationKey};
pub(crate) use revocations::{LateRemoval, MAX_REVOCATION_BYTES, RevocationSpace, Revocations};
pub(crate) use scope::{CurrentSession, Scope, SessionId};

/// What one node knows about revocations and recent removals; see the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Access {
    pub(crate) removals: Removals,
    /// Set if the endpoint has revocations.
    revocations: OnceLock<Mutex<Revocations>>,
}

impl Access {
    /// Makes the node keep each revocation for at least the time `lasting`. Called once, before the endpoint starts.
    pub(crate) fn keep_revocations(&self, lasting: Duration) {
        self.revocations.get_or_init(|| Revocations::new(lasting).into());
    }

    pub(crate) fn has_revocations(&self) -> bool {
        self.revocations.get().is_some()
    }

    /// Locks the revocations, if the node keeps them. Logins wait for this lock. The histories take it while they hold
    /// their own, so never call them while you hold it.
    pub(crate) fn revocations(&self) -> Option<MutexGuard<'_, Revocations>> {
        Some(self.revocations.get()?.lock())
    }
}
