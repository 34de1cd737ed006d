//! Replaces `metrics.rs` with stubs if the feature `metrics` is off.

use std::time::Duration;

use http::StatusCode;

pub(crate) fn count_api_call(_: StatusCode) {}

pub(crate) fn start_api_calls(_: &[u16]) {}

/// Does nothing, because the feature `metrics` is off.
pub fn note_broker_delay(_: Duration) {}
