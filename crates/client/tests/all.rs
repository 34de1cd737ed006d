//! All tests of this folder in one binary, so that dependencies are linked only once. A file that is not named here
//! does not run.

mod callback;
mod certificates;
mod closing;
mod compression;
mod connection;
mod dialing;
mod hostile;
mod one_way;
mod pauses;
mod persistent;
mod reconnecting;
mod secrets;
mod support;
mod tables;
mod uplink;
mod websocket;
