//! All tests of this folder in one binary, so that dependencies are linked only once. They need the signals and
//! the terminals of Unix; `conformance/windows` tests the program for Windows.
#![cfg(unix)]

mod base64_secret;
mod bench;
mod client;
mod completions;
mod connect;
mod connect_terminal;
mod hints;
mod inspect;
mod inspect_tui;
mod join;
mod listen;
mod memory;
mod metrics;
mod new;
mod nodes;
mod outgoing_tls;
mod output;
mod rolling;
mod secrets;
mod serve;
mod serve_help;
mod supabase;
mod support;
mod token;
mod training;
