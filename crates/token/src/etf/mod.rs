//! The external term format of Erlang, for tokens and for the packets of Phoenix nodes. This folder does no IO.
//!
//! - **An announced length does not allocate memory**: if the input is shorter, it is refused first.
//! - **Atoms are strings**: clients cannot fill a table of atoms.
//! - **Functions never run.** Tokens refuse them, and also bit strings and improper lists.

pub(crate) mod decode;
mod deserialize;
pub(crate) mod encode;
pub(crate) mod input;
mod serialize;
pub(crate) mod term;

pub(crate) use decode::{decode, decode_with_next};
pub(crate) use deserialize::from_term;
pub(crate) use encode::encode;
pub(crate) use input::DecodeError;
pub(crate) use serialize::to_term;
pub(crate) use term::Term;

/// How deep the terms of a token may nest: 64 levels.
pub(crate) const MAX_DEPTH: usize = 64;

/// The largest size of a token's compressed term after it is inflated: 1 MiB.
const MAX_INFLATED_BYTES: usize = 1 << 20;

/// The version of the format, which is the first byte of the encoded data.
const VERSION: u8 = 131;

/// The tags: the first byte of each term, which gives its type.
mod tag {
    pub(super) const FLOAT: u8 = 70;
    pub(super) const BIT_BINARY: u8 = 77;
    pub(super) const COMPRESSED: u8 = 80;
    pub(super) const NEW_PID: u8 = 88;
    pub(super) const NEW_PORT: u8 = 89;
    pub(super) const NEWER_REFERENCE: u8 = 90;
    pub(super) const SMALL_INTEGER: u8 = 97;
    pub(super) const INTEGER: u8 = 98;
    pub(super) const ATOM: u8 = 100;
    pub(super) const PORT: u8 = 102;
    pub(super) const PID: u8 = 103;
    pub(super) const SMALL_TUPLE: u8 = 104;
    pub(super) const LARGE_TUPLE: u8 = 105;
    pub(super) const NIL: u8 = 106;
    pub(super) const STRING: u8 = 107;
    pub(super) const LIST: u8 = 108;
    pub(super) const BINARY: u8 = 109;
    pub(super) const SMALL_BIG: u8 = 110;
    pub(super) const LARGE_BIG: u8 = 111;
    pub(super) const FUNCTION: u8 = 112;
    pub(super) const EXPORT: u8 = 113;
    pub(super) const NEW_REFERENCE: u8 = 114;
    pub(super) const SMALL_ATOM: u8 = 115;
    pub(super) const MAP: u8 = 116;
    pub(super) const ATOM_UTF8: u8 = 118;
    pub(super) const SMALL_ATOM_UTF8: u8 = 119;
    pub(super) const V4_PORT: u8 = 120;
}
