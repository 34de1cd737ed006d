//! Counts the input of a connection in the server's budget. Reading pauses while a large message waits for memory, and
//! the connection is closed if the budget refuses the message.
//!
//! An `InputCharge` is an amount of memory that is counted in the budget. A connection has one for the input that it
//! keeps while reading is paused. Its `arrival` has another, for the large message that it is receiving.

use wingbeat_websocket::hooks::IncompleteMessage;

use crate::budget::{ArrivingMessage, InputBudget, InputCharge, MAX_WAIT, MessageProgress, MessageState};
use crate::closed::EndLimit;
use crate::connection::Connection;
use crate::connection::deadlines::{PackedTick, duration};
use crate::connection::life::{PauseReason, Recipient};
use crate::context::Context;
use crate::stream::Stream;
use crate::worker::command::Command;
use crate::worker::turn::Turn;

impl Turn {
    /// Counts the input that waits in the connection's HTTP/2 stream, and closes the connection if the budget has
    /// refused that input. Call this after each attempt to read, even if reading is paused.
    #[inline]
    pub(crate) fn count_waiting_input(&mut self, index: u32) {
        if self.slots.get(index as usize).is_some_and(|slot| matches!(slot.connection.stream, Stream::Polled(_))) {
            self.count_polled_input(index);
        }
    }

    #[inline(never)]
    fn count_polled_input(&mut self, index: u32) {
        let connection = &mut self.slots[index as usize].connection;
        let is_paused = connection.readable && (!connection.may_read() || connection.waits_for_memory());
        let reads_ahead = is_paused && !connection.saves_memory(&self.state.input_budget);
        if let Stream::Polled(stream) = &mut connection.stream
            && !stream.count_waiting_input(&self.state.input_budget, reads_ahead)
            && let Some(mut cx) = self.context(index)
        {
            cx.refuse_input();
        }
    }
}

impl Context<'_> {
    /// Counts the input that the connection has read and not delivered, and carries out what the budget has decided.
    #[cold]
    pub(crate) fn count_kept_input(&mut self) {
        let connection = self.connection_ref();
        let progress = connection.message_progress();
        let reserved_bytes = connection.arrival().map_or(0, ArrivingMessage::reserved_bytes);
        if progress.announced_bytes > reserved_bytes.max(InputCharge::UNCOUNTED_BYTES) {
            self.pause_unless_asked();
        }

        let connection = self.connection_ref();
        let is_unasked = connection.life.waits_until_asked();
        // The input that was kept at a pause, and the arriving message, count only if they are large enough.
        let rest_bytes = connection.rest.capacity();
        let counts_rest = connection.left_over && rest_bytes > InputCharge::UNCOUNTED_BYTES;
        let counts_message = progress.buffer_bytes > InputCharge::UNCOUNTED_BYTES;
        let has_charge = connection.rare.as_ref().is_some_and(|rare| rare.input.is_some());
        if !counts_message && !counts_rest && !has_charge && !is_unasked {
            return;
        }

        let is_long_poll = connection.stream.is_long_poll();
        // Forget a message that is complete, so that the next one gets a record of its own.
        self.connection().rare_mut().arrival.take_if(|message| message.state() == MessageState::Complete);
        let charged_bytes = if counts_rest { rest_bytes } else { 0 };
        let is_granted = self.own_charge().set(charged_bytes);
        if !is_granted {
            return self.refuse_input();
        }

        if is_unasked {
            // The message reserves nothing more, but its checks notice when the budget has recovered.
            self.arriving_message();
        } else if !counts_message {
            self.stop_counting_message();
        } else if is_long_poll {
            self.change_arrival(|message| message.count(progress.buffer_bytes));
        } else {
            self.change_arrival(|message| message.handle_progress(progress));
        }
    }

    /// Call this before a message takes memory of the budget. Returns whether that must wait until the loop asks for it.
    #[cold]
    pub(crate) fn pause_unless_asked(&mut self) -> bool {
        let mut connection = self.connection();
        let must_wait = connection.saves_memory(&connection.turn.input_budget)
            && !connection.is_asked_for
            && !connection.life.drops_input(connection.turn.deadlines.now);
        if must_wait {
            connection.change_life(|life| life.wait_until_asked());
        }
        must_wait
    }

    /// Drops the record of the arriving message, and also the connection's charge if that is no longer used.
    #[inline]
    fn stop_counting_message(&mut self) {
        let mut connection = self.connection();
        connection.rare_mut().arrival = None;
        connection.rare_mut().input.take_if(|charge| charge.is_unused());
        connection.trim_rare();
    }

    /// Tells the budget that a message of `bytes` is complete. Returns `false` if this message and all later ones must
    /// be dropped.
    #[inline]
    pub(crate) fn admit(&mut self, bytes: usize) -> bool {
        self.connection().is_asked_for = false;
        // A message that has come in one read was never counted. Only decompression can make it large.
        let is_counted = self.connection_ref().arrival().is_some();
        let needs_budget = is_counted || (bytes > InputCharge::UNCOUNTED_BYTES && self.is_compressed());
        if needs_budget { self.complete_message(bytes) } else { true }
    }

    #[cold]
    fn complete_message(&mut self, bytes: usize) -> bool {
        let is_compressed = self.is_compressed();
        let is_admitted = self.arriving_message().complete(bytes, is_compressed) == MessageState::Complete;
        if !is_admitted {
            self.refuse_input();
        }
        is_admitted
    }

    /// Checks the wait or the pace of the arriving message, if that is due.
    pub(crate) fn check_arrival(&mut self) {
        let now = self.turn.state.deadlines.now;
        let next = self.turn.state.deadlines.after(ArrivingMessage::CHECK_INTERVAL);
        let mut connection = self.connection();
        let is_due = connection.rare.as_ref().is_some_and(|rare| rare.arrival.is_some() && rare.check_at.get() <= now);
        if !is_due {
            return;
        }
        connection.rare_mut().check_at = PackedTick::new(next);
        if connection.life.waits_until_asked() {
            if connection.turn.input_budget.is_short() {
                return self.change_arrival(ArrivingMessage::check_unasked);
            }
            connection.change_life(|life| life.resume(PauseReason::NotAsked));
            return self.count_kept_input();
        }
        let received_bytes = connection.protocol.received_bytes() + connection.rare_mut().gathered.len();
        let is_paused = connection.life.is_paused() || (connection.readable && connection.may_read());
        // A message waits for memory for at most a sixth of the idle timeout, which is `MAX_WAIT` by default. The
        // client's heartbeats wait behind it, and a client with a shorter timeout gives up on them sooner.
        let max_wait = MAX_WAIT.min(duration(connection.life.max_silence()) / 6);
        self.change_arrival(|message| message.check(received_bytes, is_paused, max_wait));
    }

    /// Applies `change` to the arriving message, and acts on its new state: closes the connection, logs the wait for
    /// memory, or resumes reading.
    fn change_arrival(&mut self, change: impl FnOnce(&mut ArrivingMessage) -> MessageState) {
        let message = self.arriving_message();
        let was_waiting = message.state() == MessageState::Waiting;
        match change(message) {
            MessageState::Refused => self.refuse_input(),
            MessageState::Waiting if !was_waiting => self.connection().note_limit("input_wait"),
            MessageState::Admitted if was_waiting => self.connection().end_wait_for_memory(),
            _ => {}
        }
    }

    /// Closes the connection, and delivers nothing more. The handler may be in use, so it learns of that later.
    fn refuse_input(&mut self) {
        if self.connection_ref().life.is_lingering() {
            return;
        }
        self.connection().note_end_limit(EndLimit::InputBudget);
        self.connection().close_for_input();
        let id = self.id();
        self.turn.run_later(move |turn| {
            if let Some(mut cx) = turn.context_of(id) {
                cx.finish_unanswered();
            }
        });
    }

    /// The budget's record of the arriving message. If there is none, this creates it and schedules its first check.
    fn arriving_message(&mut self) -> &mut ArrivingMessage {
        if self.connection_ref().arrival().is_none() {
            let copies = 1;
            let mut message = Box::new(ArrivingMessage::new(self.own_charge(), copies));
            if self.connection_ref().life.recipient() == Recipient::Loop {
                message.wait_while_queue_moves();
            }
            let mut connection = self.connection();
            connection.rare_mut().check_at =
                PackedTick::new(connection.turn.deadlines.after(ArrivingMessage::CHECK_INTERVAL));
            connection.rare_mut().arrival = Some(message);
            connection.schedule_timers();
        }
        self.turn.slots[self.index as usize].connection.rare_mut().arrival.as_mut().expect("it is set")
    }

    /// The connection's charge in the input budget. The first call registers the connection there, so that each
    /// decision of the budget makes the worker count the connection's input again.
    pub(crate) fn own_charge(&mut self) -> &mut InputCharge {
        let id = self.id();
        let Turn { slots, workers, .. } = &mut *self.turn;
        slots[self.index as usize].connection.rare_mut().input.get_or_insert_with(|| {
            let inbox = workers.inbox(id.worker).clone();
            let count = move |turn: &mut Turn| {
                if let Some(mut cx) = turn.context_of(id) {
                    cx.count_kept_input();
                }
            };
            workers.budgets().clients.add_holder(move || {
                let _ = inbox.post_even_if_full(Command::RunLater(Box::new(count)));
            })
        })
    }
}

impl Connection {
    /// Whether the server reads no further ahead of the connection's loop than the budget leaves uncounted. The input of
    /// stalled loops would otherwise fill the budget, and healthy clients would be closed.
    fn saves_memory(&self, budget: &InputBudget) -> bool {
        self.life.recipient() == Recipient::Loop && budget.is_short()
    }

    fn message_progress(&self) -> MessageProgress {
        let gathered = self.rare.as_ref().map(|rare| &rare.gathered);
        MessageProgress {
            buffer_bytes: self.protocol.buffer_bytes() + gathered.map_or(0, Vec::capacity),
            announced_bytes: self.protocol.announced_bytes() + gathered.map_or(0, Vec::len),
            max_bytes: self.protocol.possible_bytes(),
        }
    }
}
