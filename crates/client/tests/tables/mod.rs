//! Promises that hold on every path and in every state, each tested as one table. All streams are in memory, so the
//! tests can pause tokio's clock.

mod delivery;
mod endings;
mod link;
mod wire;
