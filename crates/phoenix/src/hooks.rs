//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::readable::{MAX_DEPTH, check_readable};
pub use crate::unchecked::UncheckedMessage;
