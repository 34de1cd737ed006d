//! All tests of this folder are one program, so that their dependencies are linked only once. A file that is not named
//! here does not run.

mod bursts;
mod call_pairs;
mod demand;
mod flapping;
mod history;
mod join_queue;
mod order;
mod outages;
mod overflow;
mod patience;
mod probes;
mod questions;
mod reconnecting;
mod renewal;
mod revocation;
mod rights;
mod rows;
mod secrets;
mod support;
mod timeouts;
mod tokens;
mod transcripts;
mod user;
mod user_simulation;
