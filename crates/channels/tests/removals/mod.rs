//! Tests that a logout, a kick and an expiry hold at every moment of a connection's life.

pub(crate) mod backlog;
mod edges;
mod entries;
mod seeded;
