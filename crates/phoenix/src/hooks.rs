//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::unchecked::UncheckedMessage;
