//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::adapter::{Broker, BrokerAdapter, Settings};
pub use crate::handover::Handover;
pub use crate::identity_files::IdentityFiles;
pub use crate::overlap::MAX_SERVER_LAG;
pub use crate::read_size::ReadSize;
pub use crate::tls::BrokerTls;

/// How long a connection to a broker may be silent.
pub mod silence {
    pub use crate::silence::*;
}
