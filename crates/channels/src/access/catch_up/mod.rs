//! Finds the logouts and kicks that this node has missed, and keeps those that other nodes may ask for.
//! `cluster/catch_up` describes the protocol, and sends its messages. This folder does no IO.

mod cut;
mod journal;
mod message;
mod series;

pub(crate) use journal::Journal;
#[cfg(test)]
pub(crate) use journal::MissCause;
#[cfg(test)]
pub(crate) use message::Offer;
pub(crate) use message::{AgedNumber, CatchUpMessage, NodeRunId, RemovalId, RemovalRecord};
pub(crate) use series::Time;
