//! All tests of this folder in one program, because linking one is faster than linking many. A file that is not named
//! here does not run.

mod counting;
#[cfg(feature = "deflate")]
mod deflating;
mod peer;

mod properties;
#[cfg(feature = "deflate")]
mod rfc1951_encoder;
mod rfc6455_10_limits;
mod rfc6455_4_client_handshake;
mod rfc6455_4_server_handshake;
mod rfc6455_5_fragmentation;
mod rfc6455_5_framing;
mod rfc6455_5_ping_pong;
mod rfc6455_7_closing;
mod rfc6455_8_utf8;
mod rfc6455_9_extensions;
#[cfg(feature = "deflate")]
mod rfc7692_6_frames;
#[cfg(feature = "deflate")]
mod rfc7692_7_messages;
#[cfg(feature = "deflate")]
mod rfc7692_7_negotiation;
#[cfg(feature = "deflate")]
mod rfc7692_8_memory;
#[cfg(feature = "deflate")]
mod rfc7692_inflater;
#[cfg(feature = "deflate")]
mod rfc7692_properties;
mod rfc8441_extended_connect;
mod security;
mod security_memory;
mod streaming;
