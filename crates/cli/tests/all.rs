//! All tests of this folder in one binary, so that dependencies are linked only once.

mod bench;
mod connect;
mod connect_terminal;
mod inspect;
mod inspect_tui;
mod join;
mod listen;
mod metrics;
mod new;
mod nodes;
mod rolling;
mod serve;
mod support;
mod token;
