//! Tests of nodes beside Phoenix, without a running Phoenix. They publish packets that real Phoenix nodes have sent
//! (`packets.json`), and give the packets of Wingbeat nodes to a real Erlang.

mod app;
mod cluster;
mod erlang;
mod presence;
mod published;
mod recorded;
