//! Tests with a real `nats-server`. Each test starts its own.

mod access;
mod cluster;
mod credentials;
mod distance;
mod leases;
mod limits;
mod node;
mod routing;
mod servers;
mod stream;
