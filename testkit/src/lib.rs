//! The tools that Wingbeat's Rust tests share. Except for [`Process`], they panic where a test has failed, and none
//! waits longer than [`PATIENCE`].
//!
//! | to do this | use |
//! |---|---|
//! | start a program | [`Program`], or [`Process`] in a benchmark or a tool |
//! | start a broker | `wingbeat_engine::testing::Server`, which adapters of other projects use, too |
//! | open a WebSocket, and follow or break the protocol | [`Peer`] |
//! | send an HTTP request | [`ask`] |
//! | make a certificate | [`Identity`] |
//! | wait for a state that no event announces | [`eventually`] |
//! | put a faulty, slow or distant network before a server | [`FaultyProxy`] |
//! | put a faulty adapter between nodes | `FaultyAdapter` in `crates/channels/tests/support/faulty_adapter` |
//! | use real sockets on a paused clock, on Linux | `link::Link` |
//! | write temporary files | [`Folder`] |
//! | run another server until the test ends | [`Background`] |
//! | collect a log | [`LogBuffer`], [`is_slow_turn`] |
//!
//! Unit tests in a crate's `src` cannot use the kit: they are published with the crate, and the kit is not.

mod background;
mod folder;
pub mod frame;
mod http;
mod identity;
#[cfg(target_os = "linux")]
pub mod link;
mod log_buffer;
mod peer;
mod process;
mod program;
mod proxy;
mod wait;

pub use background::Background;
pub use folder::Folder;
pub use http::{Response, ask, ask_to_end, dial, read_some, upgrade};
pub use identity::{Identity, crypto_provider, to_version_1};
pub use log_buffer::{LogBuffer, is_slow_turn};
pub use peer::Peer;
pub use process::Process;
pub use program::{Lines, Program, signal};
pub use proxy::{Fault, FaultyProxy, random_size};
pub use wait::{Finding, PATIENCE, block_on, eventually, eventually_async, hold_clock};
