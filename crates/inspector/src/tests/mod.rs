//! Tests that span several modules. `tests/page.rs` tests the public API.

mod decode;
mod figures;
mod format;
mod har;
mod masking;
mod proxy;
mod query;
mod recorder;
mod recordings;
mod replay;
mod tap;
