//! Tests the Rust client for channels in Chromium.

pub(super) const TARGET: &str = "wasm32-unknown-unknown";
