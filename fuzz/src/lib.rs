//! The fuzz targets: one function for each parser of bytes from peers. A function panics if the parser is wrong.
//! A target that needs private items of a crate is in the module `fuzzing` of that crate.
//!
//! `cargo xtask fuzz` runs them with libFuzzer. `tests/seeds.rs` runs them on any machine, with the stored inputs in
//! `seeds`. If you change how a function reads its input, convert its seeds. Otherwise they still run, but no longer
//! test what their names say.

mod decoder;
mod deflater;
mod differential;
mod handshake;
mod incoming;
mod inflater;
mod negotiation;
mod pem;
mod rooms;
mod roundtrip;
mod serializer;
mod setting;
mod stream;

pub use decoder::decoder;
pub use deflater::{deflater, deflates_within};
pub use differential::differential;
pub use handshake::handshake;
pub use incoming::incoming;
pub use inflater::inflater;
pub use negotiation::negotiation;
pub use pem::pem;
pub use rooms::rooms;
pub use roundtrip::roundtrip;
pub use serializer::serializer;
pub use setting::setting;
pub use wingbeat_channels::fuzzing::{api, envelope, event_id, log_control, piece};
pub use wingbeat_engine::fuzzing::packet;
pub use wingbeat_inspector::fuzzing::masking;
pub use wingbeat_jwt::fuzzing::jwt;
pub use wingbeat_phoenix::fuzzing::scan;
pub use wingbeat_postgres::fuzzing::postgres;
pub use wingbeat_redis::fuzzing::{phoenix, redis_replies};
pub use wingbeat_standalone::fuzzing::rights;
pub use wingbeat_token::fuzzing::terms;
pub use wingbeat_transport::fuzzing::{intake, proxies};

/// A function that runs one target with an input.
pub type Target = fn(&[u8]);

/// All targets, with their names.
pub const TARGETS: &[(&str, Target)] = &[
    ("api", api),
    ("decoder", decoder),
    ("deflater", deflater),
    ("differential", differential),
    ("envelope", envelope),
    ("event_id", event_id),
    ("handshake", handshake),
    ("incoming", incoming),
    ("inflater", inflater),
    ("intake", intake),
    ("jwt", jwt),
    ("negotiation", negotiation),
    ("log_control", log_control),
    ("masking", masking),
    ("packet", packet),
    ("pem", pem),
    ("phoenix", phoenix),
    ("piece", piece),
    ("postgres", postgres),
    ("proxies", proxies),
    ("redis_replies", redis_replies),
    ("rights", rights),
    ("rooms", rooms),
    ("roundtrip", roundtrip),
    ("scan", scan),
    ("serializer", serializer),
    ("setting", setting),
    ("terms", terms),
];
