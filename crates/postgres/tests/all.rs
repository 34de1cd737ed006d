//! Tests with a real PostgreSQL. Each test starts its own.

mod access;
mod backlog;
mod backups;
mod cluster;
mod distance;
#[path = "../../channels/tests/support/faulty_adapter/mod.rs"]
mod faulty_adapter;
mod node;
mod rights;
mod schema;
mod transactions;
