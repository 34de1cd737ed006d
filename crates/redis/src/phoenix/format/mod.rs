//! The packets of `phoenix_pubsub_redis` 3, and the conversion between Erlang terms and JSON. This folder does no IO.

mod broadcast;
mod digits;
mod from_json;
mod packet;
mod structs;
mod to_json;

pub(crate) use broadcast::{PhoenixBroadcast, encode_broadcast};
pub(crate) use from_json::from_json;
pub(crate) use packet::{PacketMode, PhoenixPacket, encode, open};
pub(crate) use to_json::{StructFields, to_json};
use wingbeat_token::hooks::etf::DecodeError;

/// How deep a payload may nest. The conversions are recursive, so the limit protects the stack.
pub(crate) const MAX_DEPTH: usize = 256;

/// The most digits that an integer may have, as in Jason. The time for converting an integer grows with the square of
/// its digits.
const MAX_DIGITS: usize = 1024;

/// Why a packet or a payload cannot be passed between Phoenix and this node. The error texts contain no values from a
/// payload.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BridgeError {
    #[error("expected an Erlang term: {0}")]
    NoTerm(#[from] DecodeError),
    #[error("expected a packet of phoenix_pubsub_redis 3, got another term")]
    NoPacket,
    #[error("expected a packet of version 3, got version {0}")]
    Version(i128),
    #[error("expected a packet of at most {max} bytes, got {bytes}")]
    PacketTooLarge { bytes: usize, max: usize },
    #[error("expected a payload of at most {0} bytes, got a larger one")]
    PayloadTooLarge(usize),
    #[error("expected a Phoenix.Socket.Broadcast with the topic of its packet, an event and a payload")]
    NoBroadcast,
    #[error("expected an event of the application, got the reserved {0:?}")]
    Reserved(String),
    #[error("expected a topic of the application, got one of Phoenix.Tracker")]
    TrackerTopic,
    #[error("presence messages arrive faster than this node handles them")]
    TrackerBusy,
    #[error("expected a map or {{:binary, bytes}} as the payload, got another term")]
    NoObject,
    #[error("expected at most 255 bytes in the topic and in the event of a binary payload, got {0}")]
    LongName(usize),
    #[error("expected a value that JSON can hold, got {0}")]
    NoJson(&'static str),
    #[error("expected at most {MAX_DEPTH} levels in a payload, got more")]
    TooDeep,
    #[error("expected a number of at most {MAX_DIGITS} digits or a float below 1.8e308, got a longer one")]
    Number,
    #[error("the struct {} may have secret fields: list those that clients get with Phoenix::with_struct", short(.0))]
    UnknownStruct(String),
    #[error("expected a valid field {field:?} in the struct {}", short(.module))]
    Field { module: String, field: String },
}

impl BridgeError {
    /// The struct that this error is about.
    pub(crate) fn module(&self) -> Option<&str> {
        match self {
            Self::UnknownStruct(module) | Self::Field { module, .. } => Some(module),
            _ => None,
        }
    }
}

/// The name of a module for an error text: without the prefix `Elixir.`, escaped, and cut to the 255 characters that an
/// atom can have.
fn short(module: &str) -> String {
    module.strip_prefix("Elixir.").unwrap_or(module).escape_debug().take(255).collect()
}

#[cfg(test)]
mod tests;
