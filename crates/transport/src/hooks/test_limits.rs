//! Lets tests and simulations change limits that are fixed for applications.

use std::sync::Arc;

use wingbeat_websocket::deflate::DeflateBudget;

use crate::{Config, SocketOptions};

/// Sets the size of each worker's read buffer. The buffer always has space for a request head.
pub fn set_read_buffer_bytes(config: &mut Config, bytes: usize) {
    config.read_buffer_bytes = bytes;
}

/// Sets how many commands from other threads can wait in each worker's inbox.
pub fn set_max_inbox_commands(config: &mut Config, commands: usize) {
    config.max_inbox_commands = commands;
}

/// Sets the number of queued bytes above which a connection is congested.
pub fn set_congested_bytes(options: &mut SocketOptions, bytes: usize) {
    options.congested_bytes = bytes;
}

/// Replaces the process's budget for context takeover, which tests that run at the same time would otherwise share.
pub fn set_deflate_budget(options: &mut SocketOptions, budget: Arc<DeflateBudget>) {
    options.deflate_budget = budget;
}
