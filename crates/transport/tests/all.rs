//! The tests of this folder in one program, so that their dependencies are linked only once. A file that is not named
//! here is not run. `logging.rs` and `security_memory.rs` are programs of their own, because they watch the whole
//! process.

mod frames;
mod support;

mod accepting;
mod answers;
#[cfg(target_os = "linux")]
mod as_bsd;
mod axum_application;
mod axum_socket;
mod bursts;
mod commands;
mod cowboy_callbacks;
mod cowboy_endings;
mod cowboy_options;
mod crowds;
mod deciding;
mod drain;
mod duplex;
mod extractor;
mod flow;
mod fragments;
mod http;
mod http2_input;
mod http_answers;
mod http_mount;
mod input_budget;
mod keep_alive;
mod lanes;
mod last_messages;
#[cfg(unix)]
mod last_sends;
mod loop_endings;
mod loop_sending;
mod memory;
mod mounted;
mod observer;
mod panics;
mod pressure;
mod program_ends;
mod rate_limit;
mod rfc6455_4_handshake;
mod rfc6455_5_messages;
mod rfc6455_7_closing;
mod rfc7692_deflate;
mod rfc8441;
mod secrets;
mod security_endings;
mod security_handshake;
#[cfg(unix)]
mod shared_sinks;
mod shutdown;
mod slow_readers;
mod spin;
mod stacks;
mod stats;
mod streaming;
mod taken_sockets;
mod trust;
mod twins;
mod unused_service;
mod unusual_clients;
mod uploads;
mod websocket_loop;
