//! The parties of the benchmark of growth: a crowd of clients that act at once, their backend, and a bystander.

mod backend;
mod bystander;
mod client;
mod crowd;

pub(crate) use backend::{Webhook, call, publish};
pub(crate) use bystander::Bystander;
pub(crate) use client::{Client, Login};
pub(crate) use crowd::Crowd;
