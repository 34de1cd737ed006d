//! Splits the input of a connection into frames. DATA goes to its stream, and all other frames go on to `h2`.
//!
//! `h2` is hyper's HTTP/2 implementation. The `Intake` calls `sort` in a loop, and performs the `NextStep` that it
//! returns. A *burst* is the input that is read in one go, until the socket is empty or a size limit is reached. A
//! reset is *early* if it comes in the same burst that opened its stream. Too many early resets end the connection.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes, BytesMut};
use h2::Reason;

use super::frame::{
    ACK, CONTINUATION, DATA, END_HEADERS, END_STREAM, FrameHead, HEAD_BYTES, HEADERS, MAX_PAYLOAD_BYTES, RST_STREAM,
    SETTINGS,
};
use super::streams::{DataOutcome, EndOutcome, StreamTable};
use crate::http::config::PREFACE;

/// The input on its way from the socket to `h2`. An idle connection has none.
#[derive(Debug, Default)]
pub(super) struct Transit {
    pub(super) unsorted: BytesMut,
    pub(super) for_h2: VecDeque<Bytes>,
}

#[derive(Debug, Default)]
pub(super) struct FrameSorter {
    position: InputPosition,
    /// The newest stream that the client has opened.
    pub(super) last_stream: u32,
    /// The newest stream before the current burst of input.
    settled_stream: u32,
    /// How many streams the current burst has both opened and reset.
    early_resets: u16,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum InputPosition {
    #[default]
    Preface,
    BetweenFrames,
    /// No other frame may come between a HEADERS and its last CONTINUATION (RFC 9113 §4.3).
    InFields,
    AfterFields,
    /// A DATA frame has ended this stream, and `h2` does not know that yet.
    AfterLastData(u32),
}

/// The step that must happen before the next call of [`FrameSorter::sort`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextStep {
    /// `h2` must read [`Transit::for_h2`].
    Deliver,
    /// hyper must get the chance to accept a request.
    Accept,
    ReadSocket,
    /// The client has ended this stream, but `h2` has no window yet for the rest of its body.
    ReadAhead(u32),
}

impl FrameSorter {
    /// Sorts frames until another step is needed.
    ///
    /// # Errors
    /// The client has broken the protocol or a limit, so the connection must end.
    pub(super) fn sort(&mut self, transit: &mut Transit, streams: &mut StreamTable) -> Result<NextStep, Reason> {
        match self.position {
            InputPosition::Preface if transit.unsorted.len() < PREFACE.len() => return Ok(NextStep::ReadSocket),
            InputPosition::Preface => {
                transit.pass_on(PREFACE.len());
                self.position = InputPosition::BetweenFrames;
            }
            InputPosition::AfterFields => {
                self.position = InputPosition::BetweenFrames;
                return Ok(NextStep::Accept);
            }
            InputPosition::BetweenFrames | InputPosition::InFields | InputPosition::AfterLastData(_) => {}
        }
        let next = self.sort_frames(transit, streams)?;
        if matches!(self.position, InputPosition::BetweenFrames | InputPosition::AfterLastData(_)) {
            streams.feed(&mut transit.for_h2);
        }
        Ok(if transit.for_h2.is_empty() { next } else { NextStep::Deliver })
    }

    /// Ends a burst of input. A later reset of the streams so far is not early.
    pub(super) fn settle(&mut self) {
        self.settled_stream = self.last_stream;
        self.early_resets = 0;
    }

    fn sort_frames(&mut self, transit: &mut Transit, streams: &mut StreamTable) -> Result<NextStep, Reason> {
        loop {
            if let InputPosition::AfterLastData(id) = self.position {
                if streams.handle_end(id, &mut transit.for_h2)? == EndOutcome::WaitForWindow {
                    return Ok(NextStep::ReadAhead(id));
                }
                self.position = InputPosition::BetweenFrames;
            }
            let Some(head) = FrameHead::parse(&transit.unsorted) else { break };
            if head.payload_bytes > MAX_PAYLOAD_BYTES {
                return Err(Reason::FRAME_SIZE_ERROR);
            }
            let expects_continuation = self.position == InputPosition::InFields;
            let is_continuation = head.kind == CONTINUATION;
            if is_continuation != expects_continuation {
                return Err(Reason::PROTOCOL_ERROR);
            }
            let frame_bytes = HEAD_BYTES + head.payload_bytes;
            let Some(payload) = transit.unsorted.get(HEAD_BYTES..frame_bytes) else { break };
            match head.kind {
                // `h2` keeps nothing of an empty frame, and limits their number.
                DATA if payload.is_empty() && !head.has(END_STREAM) => {}
                DATA => {
                    let outcome = streams.handle_data(head, payload)?;
                    if outcome == DataOutcome::Taken {
                        transit.unsorted.advance(frame_bytes);
                        if head.has(END_STREAM) {
                            self.position = InputPosition::AfterLastData(head.stream);
                        }
                        continue;
                    }
                }
                HEADERS if head.stream > self.last_stream => {
                    self.last_stream = head.stream;
                    streams.arriving = Some(head.stream);
                }
                // HEADERS on an earlier stream are trailers.
                HEADERS => {
                    let outcome = streams.handle_end(head.stream, &mut transit.for_h2)?;
                    if outcome == EndOutcome::WaitForWindow {
                        return Ok(NextStep::ReadAhead(head.stream));
                    }
                }
                RST_STREAM => {
                    if head.stream > self.settled_stream {
                        self.early_resets += 1;
                    }
                    if self.early_resets > streams.limits.max_early_resets {
                        return Err(Reason::ENHANCE_YOUR_CALM);
                    }
                    streams.handle_reset(head.stream, &mut transit.for_h2);
                }
                SETTINGS if head.has(ACK) => streams.handle_settings_ack(&mut transit.for_h2),
                _ => {}
            }

            transit.pass_on(frame_bytes);
            if matches!(head.kind, HEADERS | CONTINUATION) {
                if head.has(END_HEADERS) {
                    self.position = InputPosition::AfterFields;
                    return Ok(NextStep::Deliver);
                }
                self.position = InputPosition::InFields;
            }
        }
        Ok(NextStep::ReadSocket)
    }
}

impl Transit {
    fn pass_on(&mut self, bytes: usize) {
        self.for_h2.push_back(self.unsorted.split_to(bytes).freeze());
    }
}
