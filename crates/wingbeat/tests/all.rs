//! All tests of this folder, in one program, so that their dependencies are linked only once.

#[cfg(all(feature = "log", feature = "rooms", feature = "testing"))]
mod board;
#[cfg(all(feature = "axum", feature = "log"))]
mod example_axum;
#[cfg(feature = "log")]
mod examples;
#[cfg(feature = "client")]
mod gossip;
#[cfg(all(feature = "client", feature = "inspector", feature = "testing"))]
mod old_names;
#[cfg(all(unix, feature = "axum", feature = "log"))]
mod process;
#[cfg(all(feature = "client", feature = "inspector", feature = "nats", feature = "redis"))]
#[cfg(all(feature = "supabase", feature = "testing"))]
mod secrets;
#[cfg(all(feature = "client", feature = "rooms", feature = "testing", feature = "typescript"))]
mod shared_types;
