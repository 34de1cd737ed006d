//! Tests that need many crates at once. As tests of the crate `wingbeat`, they would make each of its examples compile
//! all features.

mod channels_client;
mod history;
mod secrets;
