//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::half_surrogate::{from_utf8, replace_half_surrogates};
pub use crate::readable::{MAX_DEPTH, check_readable, measure_depth};
pub use crate::reading::from_json;
pub use crate::scan::{scan_array, scan_json, scan_object, scan_value};
pub use crate::shorten::shorten;
pub use crate::topic::TopicPattern;

/// The `reason` that [`explain`] gives, without the details.
#[must_use]
pub fn reason_of(error: &crate::PayloadError) -> &'static str {
    error.reason()
}

/// The payload of the error reply for the client that sent the wrong payload.
#[must_use]
pub fn explain(error: &crate::PayloadError) -> impl serde::Serialize + use<> {
    error.explain()
}

/// A ref with this JSON text, which must be valid.
#[inline]
#[must_use]
pub fn unchecked_ref(json: &str) -> crate::Ref<'_> {
    crate::Ref::from_json(json)
}
