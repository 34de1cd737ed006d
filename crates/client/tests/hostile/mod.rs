//! `WebSocket` and the callback client against servers that violate the protocol, stop answering, flood the client or
//! disappear. Each test checks that the client ends in time and reports the right error.

mod answers;
mod connecting;
mod cuts;
mod floods;
mod frames;
mod script;
pub(crate) mod tls;
