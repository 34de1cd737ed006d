//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::readable::{MAX_DEPTH, PayloadCheck, check_readable};
pub use crate::scan::{scan_array, scan_json, scan_object, scan_value};
pub use crate::unchecked::UncheckedMessage;

/// A ref with this JSON text, which must be valid.
#[inline]
#[must_use]
pub fn unchecked_ref(json: &str) -> crate::Ref<'_> {
    crate::Ref::from_json(json)
}
