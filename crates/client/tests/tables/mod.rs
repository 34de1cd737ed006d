//! Guarantees that hold for every kind of client and connection, and in every state. Each is tested with a table of all
//! combinations. All streams are in memory, so the tests can pause tokio's clock.

mod delivery;
mod endings;
mod link;
mod slow_servers;
mod wire;
