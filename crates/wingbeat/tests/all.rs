//! All tests of this folder, in one program, so that their dependencies are linked only once.

mod board;
mod example_axum;
mod examples;
mod gateway;
mod gossip;
mod login;
mod private_chat;
#[cfg(unix)]
mod process;
mod shared_types;
