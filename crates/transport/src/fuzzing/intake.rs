//! Checks the layer that keeps the waiting input of HTTP/2 streams, together with hyper and `h2` above it.

use crate::http::intake::simulation::simulate_http2_input;

/// The input, and the form of its seeds, is a script for `simulate_http2_input`.
pub fn intake(data: &[u8]) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.expect("a runtime").block_on(simulate_http2_input(data));
}
