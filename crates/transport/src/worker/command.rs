//! The commands that a worker executes for other threads, tasks and callbacks.

use std::sync::Arc;

use wingbeat_websocket::CloseCode;

use crate::connection::SpaceNotifier;
use crate::handler::Info;
use crate::id::ConnectionId;
use crate::message::EncodedMessage;
use crate::worker::inbox::StreamWaker;
use crate::worker::turn::Turn;

/// A function that runs in a turn of a worker.
pub(crate) type Job = Box<dyn FnOnce(&mut Turn) + Send>;

pub(crate) enum Command {
    /// Sends `message`. `written` gets the result once there is space for another message.
    Send {
        to: ConnectionId,
        message: EncodedMessage,
        written: Option<SpaceNotifier>,
    },
    /// As `Send`, for a message that must not be dropped.
    Reply {
        to: ConnectionId,
        message: EncodedMessage,
    },
    Close {
        to: ConnectionId,
        code: CloseCode,
        reason: Box<str>,
    },
    Info {
        to: ConnectionId,
        info: Info,
    },
    /// A polled stream is ready.
    Wake(Arc<StreamWaker>),
    Run(Job),
    /// A job that calls handlers, so it must wait until the current callback has returned.
    RunLater(Job),
    /// A job that runs no code of the application, so it may also run between two turns, inside a task's `send`.
    RunAnytime(Job),
    /// A marker in the inbox. `catch_up` executes all commands before it, and then stops.
    Mark,
    /// Once this is among the commands of a turn, the worker executes those before it however long they take.
    Barrier,
}

/// Every message between threads is a command, so it must be small.
const _: () = assert!(size_of::<Command>() <= 40);
