//! The end of a session with `--last` or `--since`: prints the rest of the missed messages, and the position for the
//! next run of the command.

use std::pin::pin;
use std::sync::atomic::Ordering;

use tokio::time::Instant;
use wingbeat::channels_client::{Events, Presence, Socket};
use wingbeat_base::grace::Grace;

use super::JoinSession;
use crate::console::ConsoleInput;
use crate::exit::Failure;
use crate::join::transcript::TranscriptEntry;

impl JoinSession {
    /// Prints the messages from the topic's history that have not arrived yet. A server sends them in parts if the
    /// client reads slowly. So the client sends one heartbeat after another, until all messages have arrived, or none
    /// arrives before a heartbeat's reply.
    pub(super) async fn catch_up(
        &mut self,
        socket: &Socket,
        events: &mut Events,
        presence: &Presence,
    ) -> Result<(), Failure> {
        let mut expects_more = true;
        while expects_more {
            expects_more = false;
            let mut heartbeat = pin!(socket.ping());
            let mut silence = Grace::default();
            let mut last_progress = Instant::now();
            loop {
                // `biased`: handle all events that have arrived before looking at the heartbeat's reply, which ends
                // this loop.
                tokio::select! {
                    biased;
                    event = events.recv() => match event {
                        Some(event) => {
                            self.handle_event(event, events, presence)?;
                        }
                        None => return Ok(()),
                    },
                    answer = &mut heartbeat => match answer {
                        Ok(_) => break,
                        Err(_) => return Ok(()),
                    },
                    input = self.console.next(false) => if input? == ConsoleInput::Interrupted {
                        return Err(Failure::interrupted());
                    },
                    () = silence.until(last_progress.checked_add(self.timeout)) => return Err(self.silence()),
                }
                // An event has arrived. Send another heartbeat after this one if messages from the history are still
                // missing.
                expects_more = self.shown < self.missed.load(Ordering::Relaxed);
                if expects_more {
                    last_progress = Instant::now();
                }
            }
        }
        self.console.flush()
    }

    /// Prints the position in the history, which the next run of the command can pass to `--since`.
    pub(super) fn show_position(&mut self, events: &Events) -> Result<(), Failure> {
        match events.position() {
            Some(at) => self.show(TranscriptEntry::Position(&at))?,
            None => self.remark("the server keeps no history of this topic"),
        }
        self.console.flush()
    }
}
