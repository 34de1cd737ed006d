//! Commands to the handler of a connection, for one of its channels. They come from other code of the application, from
//! timers, and from callbacks that ran as tasks.

use std::sync::Weak;

use wingbeat_phoenix::RefBuf;

use super::alarm::FiredAlarm;
use super::expiry::ChannelExpiry;
use super::forwarder::PushForwarder;
use super::question::Question;
use super::task::TaskReport;
use crate::access::renewal::Renewed;
use crate::delivery::ListSize;
use crate::info::Info;
use crate::presence::Presences;
use crate::refusal::Refusal;

/// A command to the handler of a connection, for one of its channels.
pub(crate) enum ChannelCommand {
    /// Passes an info to a channel. The number identifies the channel among the joins of this connection.
    HandleInfo(u32, Info),
    /// Reports that a timer of the channel with this number has fired.
    HandleAlarm(u32, FiredAlarm),
    /// Sets the first alarm of a channel's new expiry.
    WatchExpiry(Weak<ChannelExpiry>),
    /// Reports that a channel's expiry timer has fired: the channel has expired, or its client must be asked for new
    /// credentials.
    HandleChannelExpiryAlarm(Weak<ChannelExpiry>),
    /// Reports that the socket's expiry timer has fired: the socket has expired, or must ask its client for new
    /// credentials.
    HandleExpiryAlarm,
    /// Reports that a callback which ran as a task has ended, and hands its channel back to the connection's handler.
    Finish(Box<TaskReport>),
    /// Reports the result of a task that has checked new credentials of the socket.
    Checked(Box<RenewalResult>),
    /// Sends a question to the client.
    Ask(Box<Question>),
    /// Removes the open questions whose askers no longer wait for an answer.
    ForgetQuestions,
    /// Gives the channel with this number a forwarder for its waiting pushes.
    AddForwarder(u32, Weak<dyn PushForwarder>),
    /// Reports that the channel with this number has pushed a presence list, which a newer one may replace.
    NoteList(u32, ListSize),
    /// Brings the new presence list for the channel with this number, whose client has skipped diffs.
    ReplaceList(u32, Presences),
}

/// The result of checking a socket's new credentials, and the ref of the `reauth` message that carried them.
pub(crate) struct RenewalResult {
    pub(crate) message_ref: RefBuf,
    pub(crate) renewed: Result<Renewed, Refusal>,
}
