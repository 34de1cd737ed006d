//! The end of a session: when to give up on a server, how to leave the channel, and the exit status.

use std::future::ready;
use std::pin::pin;

use tokio::sync::mpsc::Receiver;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;
use wingbeat::channels_client::{Channel, Events, Presence, Socket};
use wingbeat_base::grace::{Grace, deadline_after};

use super::JoinSession;
use crate::console::ConsoleInput;
use crate::exit::{Failure, QUIT_TIMEOUT};
use crate::join::status::StatusChange;
use crate::seconds::until;

impl JoinSession {
    /// Returns the time at which to give up on the server, and starts or stops the timer for a rejoin.
    ///
    /// Without `--rejoin-timeout`, a rejoin may take any time, with two exceptions in which `--timeout` applies: piped
    /// input or the leave waits to be sent, or the command runs in a pipe and the server refuses the connection or the
    /// join.
    pub(super) fn update_deadline(&mut self, is_joined: bool) -> Option<Instant> {
        let is_waiting = self.wants_to_leave || self.console.has_waiting_input();
        if is_joined {
            self.rejoin_deadline = None;
            return if is_waiting { self.flow.read_deadline() } else { None };
        }
        let is_refused_in_pipe = self.outcome.is_refused() && !self.console.is_terminal();
        let is_stuck = is_waiting || is_refused_in_pipe;
        let limit = match self.rejoin_timeout {
            Some(limit) => limit,
            None if is_stuck => self.timeout,
            None => {
                self.rejoin_deadline = None;
                return None;
            }
        };
        if self.rejoin_deadline.is_none() {
            self.rejoin_deadline = Some(deadline_after(Instant::now(), limit));
        }
        self.rejoin_deadline
    }

    /// The failure with which the command ends when the deadline from [`update_deadline`](Self::update_deadline) has
    /// passed.
    pub(super) fn give_up(&mut self) -> Failure {
        if self.rejoin_deadline.is_none() {
            return self.silence();
        }
        let limit = self.rejoin_timeout.unwrap_or(self.timeout);
        self.remark(&format!("cannot join the channel again within {limit:?}; --rejoin-timeout TIME tries longer"));
        self.outcome.take_failure().unwrap_or_else(|| Failure::lost("the channel was lost"))
    }

    /// The failure for a server that has answered nothing within `--timeout`.
    pub(super) fn silence(&self) -> Failure {
        Failure::lost(format!(
            "the server has answered nothing for {:?}, and answers may be missing; --timeout SECONDS waits longer",
            self.timeout
        ))
    }

    /// Prints the events that have already arrived, such as those just before the server's close.
    pub(super) async fn show_arrived(&mut self, events: &mut Events, presence: &Presence) -> Result<(), Failure> {
        loop {
            tokio::select! {
                biased;
                Some(event) = unconstrained(events.recv()) => {
                    self.handle_event(event, events, presence)?;
                }
                () = ready(()) => return self.console.flush(),
            }
        }
    }

    /// Leaves the channel, and prints the replies that come before the reply to the leave: the server answers in order.
    pub(super) async fn leave(
        &mut self,
        channel: &Channel,
        status: &mut Receiver<StatusChange>,
    ) -> Result<(), Failure> {
        while let Ok(status) = status.try_recv() {
            self.handle_status(status, channel);
        }
        let mut leaving = channel.leave();
        let mut has_left = false;
        let mut is_unanswered = false;
        let mut heard = Instant::now();
        let mut silence = Grace::default();
        while !has_left || !self.pending.is_empty() {
            tokio::select! {
                biased;
                Some(answered) = self.pending.join_next() => {
                    if let Ok(answered) = &answered
                        && let Err(error) = &answered.result
                        && error.response().is_none()
                    {
                        is_unanswered = true;
                    }
                    self.handle_answer(answered.ok())?;
                    self.console.flush()?;
                    heard = Instant::now();
                }
                _ = &mut leaving, if !has_left => has_left = true,
                input = self.console.next(false) => if input? == ConsoleInput::Interrupted {
                    return Err(Failure::interrupted());
                },
                () = silence.until(heard.checked_add(self.timeout)) => return Err(self.silence()),
            }
        }
        // The leave also completes if the connection is lost. Count that loss as a failure only if some pushes got no
        // reply.
        while let Ok(status) = status.try_recv() {
            if is_unanswered || matches!(status, StatusChange::ErrorClose(_)) {
                self.outcome.handle_status(&status);
            }
        }
        self.console.flush()
    }

    /// Closes the connection of a session that has `ended` with this result. Ctrl-C limits the wait for the server, and a
    /// second Ctrl-C ends it.
    pub(crate) async fn disconnect(&mut self, socket: &Socket, mut ended: Result<(), Failure>) -> Result<(), Failure> {
        let mut disconnecting = pin!(socket.disconnect());
        let mut quit_at = None;
        let mut has_input = true;
        loop {
            let is_interrupted = ended.as_ref().is_err_and(Failure::is_interrupted);
            if is_interrupted || !self.console.has_reader() {
                quit_at.get_or_insert_with(|| Instant::now() + QUIT_TIMEOUT);
            }
            tokio::select! {
                () = &mut disconnecting => return ended,
                () = until(quit_at) => return ended,
                input = self.console.next(false), if has_input => match input {
                    Ok(ConsoleInput::Interrupted) if is_interrupted => return ended,
                    Ok(ConsoleInput::Interrupted) => ended = Err(Failure::interrupted()),
                    Ok(ConsoleInput::Line(_) | ConsoleInput::End) => {}
                    Err(_) => has_input = false,
                },
            }
        }
    }

    /// Checks that the server has accepted the whole input of a pipe, and that the channel lasted until the end.
    pub(super) async fn check_end(&mut self) -> Result<(), Failure> {
        if self.console.is_terminal() {
            return Ok(());
        }
        if let Some(failure) = self.outcome.take_failure() {
            return Err(failure);
        }
        if self.console.has_reader() && self.console.has_more().await {
            return Err(Failure::lost("the server has ended the channel before all of the input was sent"));
        }
        match self.outcome.take_error_reply() {
            Some(failure) => Err(failure),
            None => Ok(()),
        }
    }
}
