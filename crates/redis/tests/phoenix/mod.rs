//! Nodes beside Phoenix. The tests play its part: they publish packets that real nodes have sent (`packets.json`), and
//! give the packets of our nodes to a real Erlang.

mod app;
mod cluster;
mod erlang;
mod presence;
mod published;
mod recorded;
