//! Takes the place of `metrics.rs` without the feature `metrics`.

use std::time::Duration;

use http::StatusCode;

pub(crate) fn count_api_call(_: StatusCode) {}

pub(crate) fn start_api_calls(_: &[u16]) {}

/// Does nothing.
pub fn note_broker_delay(_: Duration) {}
