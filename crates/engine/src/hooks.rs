//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::adapter::{Broker, BrokerAdapter, Settings};
pub use crate::handover::Handover;
pub use crate::identity_files::IdentityFiles;
pub use crate::overlap::MAX_SERVER_LAG;
pub use crate::read_size::ReadSize;
#[cfg(feature = "testing")]
pub use crate::testing::distance::{LONGEST_ROUND_TRIP, a_distant_node_reads_a_burst_in_few_reads};
#[cfg(feature = "testing")]
pub use crate::testing::log::{a_log_appends_together_and_trims, histories_outlive_their_nodes};
#[cfg(feature = "testing")]
pub use crate::testing::skip::{find_or_skip, skip};
#[cfg(feature = "testing")]
pub use crate::testing::system::HeldPort;
pub use crate::tls::BrokerTls;

/// How long a connection to a broker may be silent.
pub mod silence {
    pub use crate::silence::*;
}
