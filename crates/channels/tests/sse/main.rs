//! Tests server-sent events, with a reader that follows the HTML Standard and shares no code with the server.

#[path = "../support/mod.rs"]
mod support;

mod endings;
mod events;
mod own_streams;
mod reader;
mod refusals;
mod resuming;
mod site;
mod slow_clients;
