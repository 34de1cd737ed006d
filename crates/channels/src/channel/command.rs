//! Commands to the handler of a connection, for one of its channels. They come from other code of the application, from
//! timers, and from callbacks that ran as tasks.

use std::time::SystemTime;

use wingbeat_phoenix::RefBuf;

use super::alarm::FiredAlarm;
use super::info::Info;
use super::question::Question;
use super::task::Finished;
use crate::refusal::Refusal;

/// A command to the handler of a connection, for one of its channels.
pub(crate) enum ChannelCommand {
    /// Passes an info to the channel with this instance number.
    HandleInfo(u32, Info),
    /// Tells a channel that its alarm went off.
    HandleAlarm(FiredAlarm),
    /// Tells the socket that it has expired, or must ask its client to renew.
    HandleExpiryAlarm,
    /// Returns a channel whose callback ran as a task.
    Finish(Box<Finished>),
    /// Returns the result of a task that has checked new credentials of the socket.
    Checked(Box<Checked>),
    /// Sends a question to the client.
    Ask(Box<Question>),
    /// Frees the questions for whose answers nobody waits any more.
    ForgetQuestions,
}

/// The answer to the `reauth` with this ref.
pub(crate) struct Checked {
    pub(crate) message_ref: RefBuf,
    pub(crate) expires_at: Result<Option<SystemTime>, Refusal>,
}
