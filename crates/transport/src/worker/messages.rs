//! Decodes the input of an open connection, and delivers each message to its handler. A *run* is a series of messages
//! that the handler gets without a break, and its *answers* are the messages that it sends to its own connection
//! meanwhile. Answers may refer to payloads in the input until `end_answers` is called, so that call must happen before
//! the input changes, even after a panic.
//!
//! `take_messages` starts one run after the other, and does the worker's other work between them. Within a run,
//! `deliver_whole` is the fast path for messages in one frame, and `deliver_next` decodes all other frames. The *cork*
//! is the write buffer that all connections share during one turn of the worker's loop.

use std::borrow::Cow;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use wingbeat_websocket::hooks::DirectInput;
use wingbeat_websocket::{
    CloseFrame, Fragment, Message, MessageKind, OwnedMessage, ProtocolError, Received, ReceivedFragment,
};

use crate::clock;
use crate::connection::InputVolume;
use crate::connection::life::{EndAction, InputEnd, PING_PAYLOAD, Recipient};
use crate::context::Context;
use crate::handler::Handler;
use crate::worker::callbacks::Panicked;
use crate::worker::turn_queue::has_commands;
use crate::worker::watchdog::WorkerActivity;

/// The bit in the first byte of a frame that marks a compressed message (RFC 7692 §6).
const RSV1: u8 = 0x40;

/// Why the worker has stopped delivering the messages of the current input.
enum RunEnd {
    /// No further message can be delivered now.
    Over,
    /// The worker must do other work before it delivers the next message, such as executing a command or checking the
    /// rate limit.
    Interrupted,
    Closed(Option<CloseFrame>),
    Failed(ProtocolError),
}

/// Why the fast path for messages in one frame has ended.
enum FastPathEnd {
    /// The next frame needs the general decoder: for example, it is incomplete, a fragment or a control frame.
    NotWhole,
    /// The handler has done more than send messages to its own connection, or has sent so much that the worker should
    /// write it now.
    Interrupted,
    Failed(ProtocolError),
}

/// Stands in for the handler of a connection whose messages are no longer delivered.
struct InputDropper;

impl Handler for InputDropper {
    fn handle_message(&mut self, _: Message<'_>, cx: &mut Context<'_>) {
        cx.connection().change_life(|life| life.note_dropped_input());
    }

    fn handle_fragment(&mut self, _: Fragment<'_>, cx: &mut Context<'_>) {
        cx.connection().change_life(|life| life.note_dropped_input());
    }

    fn handle_unchecked_text(&mut self, _: &[u8], cx: &mut Context<'_>) {
        cx.connection().change_life(|life| life.note_dropped_input());
    }
}

impl Context<'_> {
    /// Decodes `input` and delivers its messages, while the connection receives messages. Returns how many bytes were
    /// used, or `None` if none were.
    pub(crate) fn take_input(&mut self, input: &mut [u8]) -> Option<usize> {
        if self.turn.state.watcher.is_on() { self.take_watched(input) } else { self.take_messages(input) }
    }

    /// Delivers the messages in `input`, with one run in each pass of the loop. Returns how many bytes were used, or
    /// `None` if none were.
    fn take_messages(&mut self, input: &mut [u8]) -> Option<usize> {
        let mut used = 0;
        let takes_parts = self.connection_ref().takes_parts;
        // A metered connection has a rate limit. Its runs are interrupted, so that the loop can check the limit.
        let is_metered = self.connection_ref().life.is_metered();
        let drops_input = self.connection_ref().life.drops_input(self.turn.state.deadlines.now);
        loop {
            let used_before_run = used;
            if is_metered && used < input.len() && !self.is_within_rate() {
                // If the rate limit has ended the connection, discard the remaining input. If it has only paused the
                // connection, keep that input for later.
                let has_ended = self.slot().is_none_or(|slot| slot.connection.life.is_lingering());
                if has_ended {
                    return Some(input.len());
                }
                return (used > 0).then_some(used);
            }

            self.turn.watchdog.note_activity(WorkerActivity::Message, self.index);
            let behind_bytes = self.behind_bytes();
            let run = self.catch(|handler, cx| {
                let handler = if drops_input { &mut InputDropper } else { handler };
                if takes_parts {
                    cx.deliver_fragments(handler, input, &mut used)
                } else {
                    cx.deliver_messages(handler, input, &mut used)
                }
            });
            if is_metered {
                self.connection().count_input(used - used_before_run);
            }

            // `run` is `None` if the connection has no handler, and an error if the handler has panicked.
            match run {
                Some(Ok(RunEnd::Over)) | None => break,
                Some(Ok(RunEnd::Interrupted)) => {
                    // Execute the pending commands and callbacks before the next run.
                    self.turn.carry_out();
                    self.count_answers(behind_bytes);
                    // Return `None` if the commands have removed the connection.
                    self.slot()?;
                }
                Some(Ok(RunEnd::Closed(frame))) => {
                    let closed = self.connection().life.handle_peer_close(frame);
                    self.finish(closed);
                }
                Some(Ok(RunEnd::Failed(error))) => {
                    let closed = self.connection().fail(&error);
                    self.finish(closed);
                    // Nothing after a protocol error can be decoded, so discard it.
                    used = input.len();
                }
                Some(Err(Panicked)) => {
                    // Queue the messages that the handler has sent before its panic, so that they precede the Close.
                    self.connection().end_answers(input);
                    self.handle_panic();
                    break;
                }
            }
        }

        // Execute the pending commands. If one of them resumes a paused connection, deliver its input now, because no
        // event would report this input again.
        let was_paused = used == 0 && self.slot().is_some_and(|slot| slot.connection.life.is_paused());
        self.turn.carry_out();
        if was_paused && self.slot().is_some_and(|slot| slot.connection.receives_messages()) {
            return self.take_messages(input);
        }
        (used > 0).then_some(used)
    }

    /// Handles `count` bytes that were read directly into the memory of a large message, and delivers it if it is
    /// complete.
    pub(crate) fn take_payload(&mut self, count: usize) {
        self.turn.watchdog.note_activity(WorkerActivity::Message, self.index);
        let behind_bytes = self.behind_bytes();
        let delivered = self.catch(|handler, cx| -> Result<(), ProtocolError> {
            let complete_message = cx.connection().protocol.handle_payload(count)?;
            if let Some(message) = complete_message {
                cx.deliver_received(handler, message);
            }
            Ok(())
        });
        // `delivered` is `None` if the connection has no handler.
        match delivered {
            Some(Ok(Ok(()))) | None => {}
            Some(Ok(Err(protocol_error))) => {
                let closed = self.connection().fail(&protocol_error);
                self.finish(closed);
            }
            Some(Err(Panicked)) => self.handle_panic(),
        }
        self.turn.carry_out();
        self.count_answers(behind_bytes);
    }

    /// The size of the output, if the peer is behind with reading it.
    #[inline]
    fn behind_bytes(&self) -> Option<usize> {
        let output = &self.slot()?.connection.output;
        output.is_blocked.then(|| output.undroppable_bytes())
    }

    /// Call this after one frame was delivered. Counts the output beyond `behind_bytes` as the answer to that frame.
    #[inline]
    fn count_answers(&mut self, behind_bytes: Option<usize>) {
        if let Some(before) = behind_bytes
            && let Some(mut connection) = self.turn.connection(self.index)
        {
            connection.output.count_answers(before);
        }
    }

    /// Whether `input` begins with a Close that must wait, because the application receives this connection's messages
    /// in a loop of its own, and not in callbacks.
    fn holds_close(&mut self, input: &[u8]) -> bool {
        let mut connection = self.connection();
        connection.life.recipient() == Recipient::Loop
            && connection.protocol.is_close_next(input)
            && connection.change_life(|life| life.hold_end(InputEnd::Close))
    }

    /// Whether `input` begins or continues a compressed message that must wait until its loop asks for it. Only
    /// inflating it would show how much memory it takes.
    #[inline]
    fn holds_compressed(&mut self, input: &[u8]) -> bool {
        let connection = self.connection_ref();
        let begins_compressed = input.first().is_some_and(|first| first & RSV1 != 0);
        let may_inflate = connection.pool.is_some() && (connection.protocol.is_receiving() || begins_compressed);
        if !may_inflate || connection.life.recipient() != Recipient::Loop || !self.pause_unless_asked() {
            return false;
        }
        // Many loops may ask at once. As uploads, only a few of their messages are inflated in one turn, so the loops
        // can take them before the budget overflows.
        self.connection().volume = InputVolume::Bulk;
        true
    }

    /// As [`take_messages`](Self::take_messages), but only for the next frame, which is first reported to the observer.
    #[cold]
    fn take_watched(&mut self, input: &mut [u8]) -> Option<usize> {
        // If the turn's shared write buffer is too large, empty it before the observer sees the frame. That writes, and
        // may find the socket full. The connection then stops receiving messages, and the observer must not see the
        // frame yet. No test covers this: it would need 1 MiB in the buffer, and a socket that becomes full between two
        // frames of one read.
        self.turn.relieve_cork();
        let index = self.index;
        // Report the frame only if it is decoded now. Otherwise it stays in the input, and is reported in a later call.
        let is_taken = self.slot().is_some_and(|slot| slot.connection.receives_messages() && slot.handler.is_some());
        let end = if is_taken { self.turn.state.watcher.find_received(index, input) } else { input.len() };
        let taken = self.take_messages(&mut input[..end]);
        if taken.is_some() {
            self.turn.state.watcher.note_taken(index);
        }
        taken
    }

    /// Whether the rate limit allows the next message. If not, reading pauses or the connection ends.
    fn is_within_rate(&mut self) -> bool {
        if !self.connection_ref().life.exceeds_rate(self.turn.state.deadlines.now) {
            return true;
        }
        if self.connection().change_life(|life| life.handle_excess()) == Some(EndAction::Finish) {
            self.finish_unanswered();
        }
        false
    }

    /// Delivers messages to the handler until all input is used, or the worker has other work to do first, such as a
    /// command.
    fn deliver_messages(&mut self, handler: &mut dyn Handler, input: &mut [u8], used: &mut usize) -> RunEnd {
        while *used < input.len() {
            self.turn.relieve_cork();
            let mut connection = self.connection();
            if !connection.receives_messages() {
                break;
            }
            connection.begin_answers();
            let fast_path_end = self.deliver_whole(handler, input, used);
            self.connection().end_answers(input);
            match fast_path_end {
                FastPathEnd::NotWhole if *used == input.len() => break,
                FastPathEnd::NotWhole => {
                    if let ControlFlow::Break(run_end) = self.deliver_next(handler, &mut input[*used..], used) {
                        return run_end;
                    }
                }
                FastPathEnd::Interrupted => {}
                FastPathEnd::Failed(error) => return RunEnd::Failed(error),
            }
            if self.must_pause() {
                return RunEnd::Interrupted;
            }
        }
        RunEnd::Over
    }

    /// Writes the output if it is large. Returns whether the worker must check the rate limit, count answers, or
    /// execute pending commands and callbacks, before it delivers the next message.
    fn must_pause(&mut self) -> bool {
        let mut connection = self.connection();
        connection.write_early();
        connection.life.is_metered() || connection.output.is_blocked || self.turn.has_pending()
    }

    /// The fast path: delivers messages that consist of one frame, as nearly all do. It stops at any other frame, and
    /// when the worker has to write or to execute a command.
    #[inline]
    fn deliver_whole(&mut self, handler: &mut dyn Handler, input: &mut [u8], used: &mut usize) -> FastPathEnd {
        if self.connection_ref().pool.is_some() {
            return FastPathEnd::NotWhole;
        }
        loop {
            let protocol = &mut self.turn.slots[self.index as usize].connection.protocol;
            let (message, end, input) = match protocol.handle_whole(input, *used) {
                Ok(Some(taken)) => taken,
                Ok(None) => return FastPathEnd::NotWhole,
                Err(error) => return FastPathEnd::Failed(error),
            };
            *used = end;
            self.turn.state.stats.messages_received += 1;
            handler.handle_message(message, &mut Context { turn: self.turn, index: self.index, input });
            if !self.turn.state.answers.have_space() || has_commands() {
                return FastPathEnd::Interrupted;
            }
        }
    }

    /// Decodes the next frame of any kind, or as much of it as has arrived, and delivers a message that is then
    /// complete. Returns `Break` if the delivery must stop: after a Close or an error, or if more input is needed.
    #[inline(never)]
    fn deliver_next(&mut self, handler: &mut dyn Handler, input: &mut [u8], used: &mut usize) -> ControlFlow<RunEnd> {
        if self.holds_close(input) || self.holds_compressed(input) {
            return ControlFlow::Break(RunEnd::Over);
        }
        let connection = &mut self.turn.slots[self.index as usize].connection;
        let state = &mut self.turn.state;
        let start = state.cork.len();
        let taken = match connection.pool {
            None => {
                let buffers = &mut state.large_buffers;
                connection.protocol.handle_input_lending(input, &mut state.cork, &mut |bytes| buffers.take(bytes))
            }
            Some(pool) => connection.protocol.handle_input_with(state.pools.get(pool), input, &mut state.cork),
        };
        let (step, received) = match taken {
            Ok((0, _)) => return ControlFlow::Break(RunEnd::Over),
            Ok(taken) => taken,
            Err(error) => return ControlFlow::Break(RunEnd::Failed(error)),
        };
        *used += step;
        if let Some(Received::Close(Some(frame))) = &received {
            self.connection().repeat_close_reason(start, frame);
        }
        // Add the protocol's own output, if there is any: a Pong, or the answer to a Close.
        self.connection().take_corked(start, 0);
        match received {
            Some(Received::Close(frame)) => return ControlFlow::Break(RunEnd::Closed(frame)),
            Some(received) => self.deliver_received(handler, received),
            None => {}
        }
        ControlFlow::Continue(())
    }

    /// Delivers a message, Ping or Pong. The memory of a large message is kept for later ones, unless memory is short.
    fn deliver_received(&mut self, handler: &mut dyn Handler, received: Received<'_>) {
        let is_loop = self.connection_ref().life.recipient() == Recipient::Loop;
        let buffer = match received {
            Received::Text(Cow::Owned(text)) if is_loop => return self.deliver_owned(handler, text.into()),
            Received::Binary(Cow::Owned(bytes)) if is_loop => return self.deliver_owned(handler, bytes.into()),
            Received::Text(text) => {
                self.deliver_gathered(handler, Message::Text(&text));
                if let Cow::Owned(text) = text { text.into_bytes() } else { return }
            }
            Received::Binary(bytes) => {
                self.deliver_gathered(handler, Message::Binary(&bytes));
                if let Cow::Owned(bytes) = bytes { bytes } else { return }
            }
            control => return self.deliver_control(handler, &control),
        };
        if !self.turn.state.input_budget.is_short() {
            self.turn.state.large_buffers.give(buffer);
        }
    }

    fn deliver_owned(&mut self, handler: &mut dyn Handler, message: OwnedMessage) {
        if self.admit(message.as_message().as_bytes().len()) {
            self.turn.state.stats.messages_received += 1;
            handler.handle_owned_message(message, self);
        }
    }

    /// Delivers one message. Its payload becomes the context's `input`, so that the handler can send it back without a
    /// copy.
    fn deliver_gathered(&mut self, handler: &mut dyn Handler, message: Message<'_>) {
        let input = message.as_bytes();
        if !self.admit(input.len()) {
            return;
        }
        self.turn.state.stats.messages_received += 1;
        self.connection().begin_answers();
        let cx = &mut Context { turn: self.turn, index: self.index, input };
        let outcome = catch_unwind(AssertUnwindSafe(|| handler.handle_message(message, cx)));
        self.connection().end_answers(input);
        if let Err(panic) = outcome {
            resume_unwind(panic);
        }
    }

    fn deliver_control(&mut self, handler: &mut dyn Handler, control: &Received<'_>) {
        match control {
            Received::Ping(payload) => handler.handle_ping(payload, self),
            Received::Pong(payload) if **payload == *PING_PAYLOAD => {}
            Received::Pong(payload) => {
                let mut connection = self.connection();
                let keep_alive = connection.life.keep_alive_mut();
                let is_for_keep_alive = keep_alive.is_some_and(|state| state.take_pong(payload, clock::now()));
                if !is_for_keep_alive {
                    handler.handle_pong(payload, self);
                }
            }
            Received::Text(_) | Received::Binary(_) | Received::Close(_) => {}
        }
    }
}

/// Methods for connections that get the parts of a message as they arrive, or text without the UTF-8 check.
impl Context<'_> {
    /// As [`deliver_messages`](Self::deliver_messages), for connections whose options ask for fragments or unchecked
    /// text.
    fn deliver_fragments(&mut self, handler: &mut dyn Handler, input: &mut [u8], used: &mut usize) -> RunEnd {
        let options = self.connection_ref().options.clone();
        while *used < input.len() {
            self.turn.relieve_cork();
            let rest = &input[*used..];
            if !self.connection_ref().receives_messages() || self.holds_close(rest) || self.holds_compressed(rest) {
                break;
            }
            let connection = &mut self.turn.slots[self.index as usize].connection;
            let state = &mut self.turn.state;
            let start = state.cork.len();
            let rest = &mut input[*used..];
            let taken = match connection.pool {
                None => connection.protocol.handle_fragment(options.checks_text, rest, &mut state.cork),
                Some(pool) => {
                    let pool = state.pools.get(pool);
                    connection.protocol.handle_fragment_with(pool, options.checks_text, rest, &mut state.cork)
                }
            };
            let (step, received) = match taken {
                Ok((0, _)) => break,
                Ok(taken) => taken,
                Err(error) => return RunEnd::Failed(error),
            };
            *used += step;
            self.connection().take_corked(start, 0);
            match received {
                Some(ReceivedFragment::Fragment(fragment)) => {
                    self.turn.state.stats.messages_received += u64::from(fragment.is_final);
                    if options.has_fragments {
                        self.connection().is_asked_for = false;
                        handler.handle_fragment(fragment, self);
                    } else {
                        self.join_fragment(&fragment, handler);
                    }
                }
                Some(ReceivedFragment::Control(Received::Close(frame))) => return RunEnd::Closed(frame),
                Some(ReceivedFragment::Control(control)) => self.deliver_control(handler, &control),
                None => {}
            }
            if self.must_pause() {
                return RunEnd::Interrupted;
            }
        }
        RunEnd::Over
    }

    /// Collects the fragments of a message if text is not checked. The protocol has already applied its limits.
    fn join_fragment(&mut self, fragment: &Fragment<'_>, handler: &mut dyn Handler) {
        if fragment.is_first && fragment.is_final {
            return self.deliver_unchecked(fragment.kind, fragment.bytes(), handler);
        }
        let mut connection = self.connection();
        let rare = connection.rare_mut();
        rare.gathered.extend_from_slice(fragment.bytes());
        if fragment.is_final {
            let message = std::mem::take(&mut rare.gathered);
            connection.life.end_message_timeout();
            self.deliver_unchecked(fragment.kind, &message, handler);
        }
    }

    fn deliver_unchecked(&mut self, kind: MessageKind, bytes: &[u8], handler: &mut dyn Handler) {
        if !self.admit(bytes.len()) {
            return;
        }
        match kind {
            MessageKind::Text => handler.handle_unchecked_text(bytes, self),
            MessageKind::Binary => handler.handle_message(Message::Binary(bytes), self),
        }
    }
}
