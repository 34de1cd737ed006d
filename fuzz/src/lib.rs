//! The fuzz targets: one function for each parser of bytes from peers. A function panics if the parser is wrong.
//!
//! `cargo xtask fuzz` runs them with libFuzzer. `tests/seeds.rs` runs them on any machine, with the stored inputs in
//! `seeds`. If you change how a function reads its input, convert its seeds. Otherwise they still run, but no longer
//! test what their names say.

// This library includes files of other crates, whose tests and documentation compile only there. The options `--lib`
// and `--doc` of cargo override the manifest, so the library is empty in those builds.
#![cfg(not(any(test, doc, doctest)))]

mod api;
mod decoder;
mod differential;
mod envelope;
mod event_id;
mod handshake;
mod incoming;
mod inflater;
mod intake;
mod jwt;
mod log_control;
mod negotiation;
mod packet;
mod pem;
mod phoenix;
mod postgres;
mod proxies;
mod redis_replies;
mod rights;
mod rooms;
mod roundtrip;
mod scan;
mod serializer;
mod setting;
mod stream;
mod terms;

// Private files of the transport crate, included as modules. They do no IO, and may use only the dependencies of the
// fuzz crate. The transport crate formats and tests them.
#[rustfmt::skip]
#[allow(dead_code, unreachable_pub)]
#[path = "../../crates/transport/src/mount/forwarded.rs"]
mod forwarded;
#[rustfmt::skip]
#[allow(dead_code, unreachable_pub)]
#[path = "../../crates/transport/src/mount/network.rs"]
mod network;
#[rustfmt::skip]
#[allow(dead_code, unreachable_pub)]
#[path = "../../crates/transport/src/mount/proxy_protocol.rs"]
mod proxy_protocol;

// Private files of the crates `channels` and `token`: the requests of the HTTP API, the envelopes between nodes, and
// the Erlang terms in tokens.
#[rustfmt::skip]
#[allow(dead_code, unreachable_pub)]
#[path = "../../crates/channels/src/api/request.rs"]
mod api_request;
#[rustfmt::skip]
#[allow(dead_code, unreachable_pub)]
#[path = "../../crates/channels/src/envelope.rs"]
mod pubsub_envelope;
#[rustfmt::skip]
#[allow(dead_code, unused_imports, unreachable_pub)]
#[path = "../../crates/token/src/etf/mod.rs"]
mod etf;

// Private files of the Redis adapter and the engine crate: the packets of Phoenix nodes, and the packets of envelopes
// that our nodes send.
#[rustfmt::skip]
#[allow(dead_code, unused_imports, unreachable_pub)]
#[path = "../../crates/redis/src/phoenix/format/mod.rs"]
mod phoenix_format;
#[rustfmt::skip]
#[allow(dead_code)]
#[path = "../../crates/redis/src/phoenix/tracker/message.rs"]
mod tracker_message;
#[rustfmt::skip]
#[allow(dead_code, unreachable_pub)]
#[path = "../../crates/engine/src/packet.rs"]
mod engine_packet;

// A private file of the Redis adapter: the decoder of replies.
#[rustfmt::skip]
#[allow(dead_code, reason = "the fuzzer only decodes")]
#[path = "../../crates/redis/src/replies.rs"]
mod reply_decoder;

// A private file of the PostgreSQL adapter: the parser of connection strings.
#[rustfmt::skip]
#[path = "../../crates/postgres/src/dial/syntax.rs"]
mod connection_string;

// Private files of the standalone server: the claims of tokens, and the access rules.
#[rustfmt::skip]
#[allow(dead_code)]
#[path = "../../crates/standalone/src/claims.rs"]
mod claims;
#[rustfmt::skip]
#[allow(dead_code)]
#[path = "../../crates/standalone/src/rules.rs"]
mod rules;

pub use api::api;
pub use decoder::decoder;
pub use differential::differential;
pub use envelope::envelope;
pub use event_id::event_id;
pub use handshake::handshake;
pub use incoming::incoming;
pub use inflater::inflater;
pub use intake::intake;
pub use jwt::jwt;
pub use log_control::log_control;
pub use negotiation::negotiation;
pub use packet::packet;
pub use pem::pem;
pub use phoenix::phoenix;
pub use postgres::postgres;
pub use proxies::proxies;
pub use redis_replies::redis_replies;
pub use rights::rights;
pub use rooms::rooms;
pub use roundtrip::roundtrip;
pub use scan::scan;
pub use serializer::serializer;
pub use setting::setting;
pub use terms::terms;

/// A function that runs one target with an input.
pub type Target = fn(&[u8]);

/// All targets, with their names.
pub const TARGETS: &[(&str, Target)] = &[
    ("api", api),
    ("decoder", decoder),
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
    ("packet", packet),
    ("pem", pem),
    ("phoenix", phoenix),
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
