//! Tests with a real `redis-server`. Each test starts its own.

mod access;
mod appends;
mod balancer;
mod cluster;
mod distance;
mod leases;
mod lost_log;
mod node;
mod phoenix;
mod replicas;
mod routing;
mod sentinel;
mod slots;
