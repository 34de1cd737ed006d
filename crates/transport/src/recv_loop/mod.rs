//! A connection as a loop in a task: `while let Some(message) = socket.recv().await`.
//!
//! The worker knows only handlers. So an internal handler puts each message into a queue, and the application's task,
//! the "loop", takes it out. Both run on the worker's thread.
//!
//! ```text
//! A message
//!
//!   worker ─► Accepted ─► Feeder ─► LoopQueue ─► WebSocket::recv ─► the loop
//!     ▲      (a Handler)               │                               │
//!     └── CheckQueue: read again ──────┘                               ▼
//!   output ◄─────── between two turns, or else by a command ─── WebSocket::send
//!
//! The peer's Close or FIN, which waits until the loop has answered the messages before it
//!
//!   step                                     Recipient     HeldEnd  Supply
//!   1. Messages arrive.                      Loop          none     Flowing or AwaitsEmpty
//!   2. The end is next: reading pauses.      Loop          held     unchanged     (hold_end)
//!   3. The handler looks at the queue.       Loop          held     Held          (check_queue)
//!   4. The loop takes a message: back to 3.  Loop          held     Held          (note_attempt)
//!   5. The loop finds the queue empty.       Loop          held     Asked         (note_attempt)
//!   6. The worker reads the end and answers. FinishedLoop  none     Flowing       (release_end)
//!   7. `recv` returns `None`.                FinishedLoop  none     Ended         (Feeder::end)
//! ```
//!
//! `Recipient` and `HeldEnd` are the connection's side, in `connection/life`. `Supply` is the queue's side.
//! Each side makes the handler compare them by sending it the info `CheckQueue`. If the loop takes too long, or drops
//! its socket, step 6 follows at once. A drain and a short input budget hold input back by the same steps.
//!
//! - `websocket.rs`: the public `WebSocket`, and its handler `Accepted`.
//! - `queue.rs`: the queue, and the handler's end of it, `Feeder`. A full queue pauses reading.
//! - `direct_send.rs`: adds the loop's messages to the output without a command.
//! - `posted_send.rs`: passes them to the worker from another thread, usually without waiting.
//! - `last_writes.rs`: writes those messages before the program ends.
//! - `fair_share.rs`: when a task that sends must let other tasks run.
//! - `duplex.rs`: `Stream` and `Sink` for a `WebSocket`.
//! - `task.rs`: the loop's task, and the rule for when a shutdown waits for it.
//! - `axum_socket.rs`: a `WebSocket` with the methods and messages of axum's.

#[cfg(feature = "axum-ws")]
pub(crate) mod axum_socket;
pub(crate) mod direct_send;
mod duplex;
mod fair_share;
pub(crate) mod last_writes;
mod posted_send;
pub(crate) mod queue;
pub(crate) mod task;
pub(crate) mod websocket;
