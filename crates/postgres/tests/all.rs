//! Tests with a real PostgreSQL. Each test starts its own.

mod access;
mod backlog;
mod backups;
mod cluster;
mod distance;
mod link;
mod node;
mod rights;
mod schema;
mod transactions;
