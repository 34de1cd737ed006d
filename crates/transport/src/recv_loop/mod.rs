//! A connection as a loop in a task: `while let Some(message) = socket.recv().await`.

#[cfg(feature = "axum-ws")]
pub(crate) mod axum_socket;
pub(crate) mod direct_send;
mod duplex;
pub(crate) mod queue;
pub(crate) mod task;
pub(crate) mod websocket;
