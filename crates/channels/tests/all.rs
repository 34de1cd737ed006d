//! All tests of this folder are one program, so that their dependencies are linked only once. A new file must be named
//! here, or as a program of its own in `Cargo.toml`: otherwise its tests do not run.

mod support;

#[cfg(feature = "testing")]
mod after_reply;
#[cfg(feature = "axum")]
mod api;
#[cfg(feature = "testing")]
mod asking;
mod assigns;
mod awaiting;
mod backpressure;
mod broker_subscriptions;
mod callbacks;
mod calling;
#[cfg(feature = "testing")]
mod cluster;
mod connect_info;
mod connecting;
mod cut_text;
#[cfg(feature = "testing")]
mod draining;
mod ending;
#[cfg(feature = "testing")]
mod expiry;
#[cfg(feature = "testing")]
mod first_state;
mod full_inbox;
mod history;
mod intercept;
mod interests;
#[cfg(feature = "testing")]
mod kit;
#[cfg(feature = "testing")]
mod kit_connecting;
#[cfg(all(feature = "axum", feature = "testing"))]
mod last_broadcasts;
#[cfg(feature = "testing")]
mod last_work;
mod leases;
mod limits;
mod long_poll;
#[cfg(feature = "axum")]
mod middleware;
mod model;
#[cfg(feature = "axum")]
mod mounted;
#[cfg(feature = "axum")]
mod one_order;
#[cfg(feature = "testing")]
mod online;
mod ordering;
mod panics;
#[cfg(feature = "testing")]
mod presence;
#[cfg(feature = "testing")]
mod presence_cluster;
#[cfg(feature = "testing")]
mod presence_load;
mod pubsub;
mod raw;
mod removals;
mod routing;
#[cfg(feature = "testing")]
mod scopes;
mod shortcut;
mod slow_clients;
#[cfg(feature = "testing")]
mod state;
mod subscriptions;
#[cfg(feature = "testing")]
mod typed_events;
#[cfg(all(feature = "testing", feature = "typescript"))]
mod typescript;
mod wire;
