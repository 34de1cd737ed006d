//! A packet is one term: `{3, mode, node, topic, message, dispatcher}`. Phoenix gives the message to the subscribers of
//! the topic, through the dispatcher.

use std::borrow::Cow;

use wingbeat_token::hooks::etf::{self, Limits, Reader, Term};

use super::BridgeError;

const VERSION: i128 = 3;

/// The limits for decoding the terms that surround a message, such as the node and the topic. These terms are plain
/// names, so they may not nest.
pub(super) const NAMES: Limits = Limits { max_depth: 0, max_terms: 64, keeps_all: true };

/// Which nodes a packet is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PacketMode {
    /// All nodes except the one that the packet names, which is its sender.
    Except,
    /// Only the node that the packet names.
    Only,
}

/// A packet whose message is not decoded yet: most messages are not for this node, and they can be any term.
#[derive(Debug)]
pub(crate) struct PhoenixPacket<'a> {
    pub(crate) mode: PacketMode,
    /// The name of the node that `mode` refers to: an atom or a binary.
    pub(crate) node: Term,
    pub(crate) topic: String,
    pub(crate) message: &'a [u8],
    pub(crate) dispatcher: Term,
}

/// Returns the term in a message of Redis, inflated if it is compressed.
pub(crate) fn open(bytes: &[u8], max_bytes: usize) -> Result<Cow<'_, [u8]>, BridgeError> {
    if bytes.len() > max_bytes {
        return Err(BridgeError::PacketTooLarge { bytes: bytes.len(), max: max_bytes });
    }
    Ok(etf::open(bytes, max_bytes)?)
}

impl<'a> PhoenixPacket<'a> {
    /// Parses a packet, without decoding its message. `body` is the result of [`open`].
    pub(crate) fn read(body: &'a [u8]) -> Result<Self, BridgeError> {
        let mut reader = Reader::new(body, NAMES);
        let size = reader.enter_tuple().ok_or(BridgeError::NoPacket)?;
        match reader.term() {
            Ok(Term::Integer(VERSION)) if size == 6 => {}
            Ok(Term::Integer(version)) if version != VERSION => return Err(BridgeError::Version(version)),
            _ => return Err(BridgeError::NoPacket),
        }
        let mode = match reader.term()?.as_atom() {
            Some("except") => PacketMode::Except,
            Some("only") => PacketMode::Only,
            _ => return Err(BridgeError::NoPacket),
        };
        let node = reader.term()?;
        let Term::Binary(topic) = reader.term()? else { return Err(BridgeError::NoPacket) };
        let topic = String::from_utf8(topic).map_err(|_| BridgeError::NoPacket)?;
        Ok(Self { mode, node, topic, message: reader.skip()?, dispatcher: reader.term()? })
    }
}

/// Encodes a packet. `dispatcher` is the atom of a module.
pub(crate) fn encode(mode: PacketMode, node: &Term, topic: &str, message: Term, dispatcher: &str) -> Vec<u8> {
    let mode = Term::atom(if mode == PacketMode::Only { "only" } else { "except" });
    let version = Term::Integer(VERSION);
    etf::encode(&Term::Tuple(vec![version, mode, node.clone(), Term::text(topic), message, Term::atom(dispatcher)]))
}
