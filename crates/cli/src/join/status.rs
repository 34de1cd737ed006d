//! Collects changes of the connection and the channel from the client's callbacks. The callbacks run in the socket's
//! task, so they must never wait for space in the queue.

use tokio::sync::mpsc;
use wingbeat::channels_client::{
    Channel, ChannelError, CloseCode, ConnectionEnd, HistoryState, PushError, Socket, SocketError,
};
use wingbeat::client::ConnectError;
use wingbeat::phoenix::events;
use wingbeat_base::escaped::Escaped;

use super::transcript::text;
use crate::exit::{Failure, is_good, reason_suffix};

/// Capacity of the queue of status changes. If the queue is full, new changes are dropped. A `StatusChange::Remark`,
/// which is only a text for the user, is already dropped if the queue is half full.
const MAX_STATUS_CHANGES: usize = 64;

/// The close codes of a server that restarts or is busy. The last two stand for the HTTP statuses 429 and 503.
const COME_BACK_CODES: [u16; 4] = [1012, 1013, 4429, 4503];

#[derive(Debug)]
pub(super) enum StatusChange {
    /// The connection is open.
    Open,
    /// The channel is joined.
    Joined,
    /// The channel has crashed on the server. This is for the exit status, and is also sent for a crash during the
    /// leave. The text for the user comes separately, as a `Remark` from the channel's `on_error`, which is no longer
    /// called once `phx_leave` is sent.
    Crashed,
    /// The connection is lost, or the server has asked the client to come back. The client reconnects.
    Lost(Failure),
    /// The server closed the connection with an error. The client reconnects.
    ErrorClose(Failure),
    /// A join failed. The client tries again.
    JoinFailed { failure: Failure, is_refusal: bool },
    /// An attempt to connect failed. `is_refusal` is set for HTTP 401 and 403, not for a server that is only busy or
    /// down.
    ConnectFailed { failure: Failure, is_refusal: bool },
    /// Information for the user, which does not change the exit status.
    Remark(String),
    /// The server closed the connection with 1000. The command ends.
    Closed,
}

/// Registers the callbacks. Their changes arrive at the returned receiver. `prints_gaps` says that the output has a line
/// for each gap, which then needs no remark.
pub(super) fn subscribe(
    socket: &Socket,
    channel: &Channel,
    is_long_poll: bool,
    prints_gaps: bool,
) -> mpsc::Receiver<StatusChange> {
    let (sender, status) = mpsc::channel(MAX_STATUS_CHANGES);
    let new_sender = || {
        let sender = sender.clone();
        move |status| {
            if !matches!(status, StatusChange::Remark(_)) || sender.capacity() > MAX_STATUS_CHANGES / 2 {
                let _ = sender.try_send(status);
            }
        }
    };
    let send = new_sender();
    socket.on_open(move || send(StatusChange::Open));
    let send = new_sender();
    socket.on_close(move |end| send(of_close(end, is_long_poll)));
    let send = new_sender();
    socket.on_error(move |error| send(of_error(error)));
    let send = new_sender();
    let topic = channel.topic().to_owned();
    socket.on_message(move |message| {
        if message.event == events::ERROR && message.topic == topic {
            send(StatusChange::Crashed);
        }
    });
    let send = new_sender();
    channel.on_join(move |answer| {
        send(match answer {
            Ok(_) => StatusChange::Joined,
            Err(error) => {
                StatusChange::JoinFailed { failure: join_failure(error), is_refusal: error.response().is_some() }
            }
        });
    });
    let send = new_sender();
    channel.on_error(move |error| {
        send(StatusChange::Remark(match error {
            ChannelError::Server(why) => format!("the channel crashed: {}; joining it again", text(why)),
            error => format!("{error}; joining the channel again"),
        }));
    });
    let send = new_sender();
    channel.on_history(move |state| {
        if !prints_gaps && matches!(state, HistoryState::Gap { .. }) {
            send(StatusChange::Remark("messages may be missing here, and the server cannot replay them".into()));
        }
    });
    status
}

fn of_error(error: &SocketError) -> StatusChange {
    let SocketError::Connect(cause) = error else { return StatusChange::Remark(Escaped(error).to_string()) };
    let is_refused_poll = error.status().is_some() && !cause.is::<ConnectError>();
    let failure = if is_refused_poll { Failure::refused(cause.to_string()) } else { Failure::unconnected(&**cause) };
    // Only 401 and 403 are refusals. Other statuses, such as 404 and 502, can come from a proxy while the server is
    // being deployed.
    StatusChange::ConnectFailed { failure, is_refusal: matches!(error.status(), Some(401 | 403)) }
}

fn of_close(end: &ConnectionEnd, is_long_poll: bool) -> StatusChange {
    let ConnectionEnd { code, reason } = end;
    // Long polling has no Close frames, so the client library makes up a close code, even if it has only lost the
    // server. Every such code except 1009 therefore counts as a lost connection.
    let is_lost = *code == CloseCode::ABNORMAL || (is_long_poll && *code != CloseCode::TOO_BIG);
    match *code {
        CloseCode::NORMAL => StatusChange::Closed,
        code if is_lost || is_good(code) => {
            StatusChange::Lost(Failure::lost(format!("the connection was closed with {code}{}", reason_suffix(reason))))
        }
        code if COME_BACK_CODES.contains(&code.value()) => StatusChange::Lost(Failure::closed(code, reason)),
        code => StatusChange::ErrorClose(Failure::closed(code, reason)),
    }
}

/// The reason why a join failed.
pub(super) fn join_failure(error: &PushError) -> Failure {
    match error.response() {
        Some(response) => Failure::refused(format!("the server refused the join: {}", text(response))),
        None => Failure::lost(format!("cannot join the channel: {error}")),
    }
}
