//! The table of phase, event and result. A phase is given by the events that lead to it, at second 0. The event of a
//! row happens at second 1. After it, only time passes.

use std::io::ErrorKind::ConnectionReset;
use std::time::Duration;

use wingbeat_base::link::DeliveryProgress;
use wingbeat_websocket::{CloseCode, CloseFrame, ProtocolError};

use self::Event::{
    Abandon, Block, Close, CloseFrameArrives, Discard, EndOfStream, Feed, Garbage, LoseLink, Nothing, PingAndPong,
    ReadError, Send, Unblock, WriteError,
};
use super::{CloseAnswer, Deadlines, Due, Ending, InputUse, OutputState, Phase};
use crate::websocket::end::EndCause::{self, Local, Lost, Peer, Silent, Stalled};
use crate::websocket::options::{PingOptions, WebSocketOptions};
use crate::websocket::timer::Instant;

#[derive(Clone, Copy, Debug)]
enum Event {
    Nothing,
    /// The application sends this many messages.
    Send(u32),
    /// The server answers an automatic Ping.
    PingAndPong,
    /// The application discards all input from now on.
    Discard,
    /// The application closes with this code.
    Close(u16),
    /// The application drops the connection.
    Abandon,
    /// The server sends a Close frame with 4000.
    CloseFrameArrives,
    /// The server breaks the protocol.
    Garbage,
    /// The server sends a message each second from now on.
    Feed,
    /// The stream stops accepting a message.
    Block,
    /// The stream accepts all output again.
    Unblock,
    /// The server's system acknowledges nothing from now on, and its window is open.
    LoseLink,
    WriteError,
    ReadError,
    EndOfStream,
}

/// The second of the end, and the outcome's `cause`, `code` and `timeout`. `None` if the connection lasts an hour.
type Expected = Option<(u64, EndCause, u16, Option<&'static str>)>;
type Row = (Event, Expected);

const SECOND: Duration = Duration::from_secs(1);
const RESET: EndCause = EndCause::Io(ConnectionReset);
const BROKEN: EndCause = EndCause::Protocol(ProtocolError::Masked);
const KEEP_ALIVE: Option<&str> = Some("keep_alive");
const WRITE: Option<&str> = Some("write_timeout");
const CLOSE: Option<&str> = Some("close_timeout");
const NORMAL_CLOSE: Option<&str> = Some("normal_close_timeout");
const DELIVERY: Option<&str> = Some("delivery_timeout");

#[rustfmt::skip]
const TABLE: &[(&[Event], &[Row])] = &[
    // Open.
    (&[], &[
        (Nothing,           Some((300, Silent, 1006, KEEP_ALIVE))),
        (LoseLink,          Some((76, Silent, 1006, KEEP_ALIVE))),
        (Feed,              None),
        (Close(1000),       Some((301, Local, 1006, KEEP_ALIVE))),
        (Close(1001),       Some((6, Local, 1006, CLOSE))),
        (CloseFrameArrives, Some((6, Peer, 4000, None))),
        (Garbage,           Some((6, BROKEN, 1002, None))),
        (WriteError,        Some((6, RESET, 1006, CLOSE))),
        (ReadError,         Some((1, RESET, 1006, None))),
        (EndOfStream,       Some((1, Lost, 1006, None))),
        (Abandon,           Some((1, Local, 1006, None))),
    ]),
    // Open, with blocked output.
    (&[Block], &[
        (Nothing,           Some((300, Stalled, 1006, KEEP_ALIVE))),
        (LoseLink,          Some((76, Stalled, 1006, KEEP_ALIVE))),
        (Feed,              Some((600, Stalled, 1006, WRITE))),
        (Close(1000),       Some((300, Local, 1006, KEEP_ALIVE))),
        (Close(1001),       Some((15, Local, 1006, WRITE))),
        (CloseFrameArrives, Some((301, Peer, 4000, KEEP_ALIVE))),
        (Garbage,           Some((15, BROKEN, 1002, WRITE))),
        (WriteError,        Some((6, RESET, 1006, CLOSE))),
        (ReadError,         Some((1, RESET, 1006, None))),
        (EndOfStream,       Some((1, Lost, 1006, None))),
        (Abandon,           Some((1, Local, 1006, None))),
        (Unblock,           Some((301, Silent, 1006, KEEP_ALIVE))),
    ]),
    // Closing in order.
    (&[Close(1000)], &[
        (Nothing,           Some((300, Local, 1006, KEEP_ALIVE))),
        (LoseLink,          Some((76, Local, 1006, KEEP_ALIVE))),
        (Feed,              Some((600, Local, 1006, DELIVERY))),
        (Close(1000),       Some((300, Local, 1006, KEEP_ALIVE))),
        (Close(1001),       Some((5, Local, 1006, CLOSE))),
        (CloseFrameArrives, Some((6, Local, 4000, None))),
        (Garbage,           Some((6, Local, 1006, None))),
        (WriteError,        Some((300, Local, 1006, KEEP_ALIVE))),
        (ReadError,         Some((1, Local, 1006, None))),
        (EndOfStream,       Some((1, Local, 1006, None))),
        (Abandon,           Some((1, Local, 1006, None))),
    ]),
    // Closing in order, with blocked output.
    (&[Block, Close(1000)], &[
        (Nothing,           Some((300, Local, 1006, KEEP_ALIVE))),
        (LoseLink,          Some((76, Local, 1006, KEEP_ALIVE))),
        (Feed,              Some((600, Local, 1006, WRITE))),
        (Close(1000),       Some((300, Local, 1006, KEEP_ALIVE))),
        (Close(1001),       Some((15, Local, 1006, WRITE))),
        (CloseFrameArrives, Some((301, Local, 4000, KEEP_ALIVE))),
        (Garbage,           Some((301, Local, 1006, KEEP_ALIVE))),
        (WriteError,        Some((300, Local, 1006, KEEP_ALIVE))),
        (ReadError,         Some((1, Local, 1006, None))),
        (EndOfStream,       Some((1, Local, 1006, None))),
        (Abandon,           Some((1, Local, 1006, None))),
        (Unblock,           Some((301, Local, 1006, KEEP_ALIVE))),
    ]),
    // Closing after a dismissal.
    (&[Close(1001)], &[
        (Nothing,           Some((5, Local, 1006, CLOSE))),
        (LoseLink,          Some((5, Local, 1006, CLOSE))),
        (Feed,              Some((5, Local, 1006, CLOSE))),
        (Close(1000),       Some((5, Local, 1006, CLOSE))),
        (Close(1001),       Some((5, Local, 1006, CLOSE))),
        (CloseFrameArrives, Some((6, Local, 4000, None))),
        (Garbage,           Some((6, Local, 1006, None))),
        (WriteError,        Some((5, Local, 1006, CLOSE))),
        (ReadError,         Some((1, Local, 1006, None))),
        (EndOfStream,       Some((1, Local, 1006, None))),
        (Abandon,           Some((1, Local, 1006, None))),
    ]),
    // Closing after a dismissal, with blocked output.
    (&[Block, Close(1001)], &[
        (Nothing,           Some((15, Local, 1006, WRITE))),
        (LoseLink,          Some((15, Local, 1006, WRITE))),
        (Feed,              Some((15, Local, 1006, WRITE))),
        (Close(1000),       Some((15, Local, 1006, WRITE))),
        (Close(1001),       Some((15, Local, 1006, WRITE))),
        (CloseFrameArrives, Some((15, Local, 4000, WRITE))),
        (Garbage,           Some((15, Local, 1006, WRITE))),
        (WriteError,        Some((5, Local, 1006, CLOSE))),
        (ReadError,         Some((1, Local, 1006, None))),
        (EndOfStream,       Some((1, Local, 1006, None))),
        (Abandon,           Some((1, Local, 1006, None))),
        (Unblock,           Some((6, Local, 1006, CLOSE))),
    ]),
    // The server has closed first. The client parses no further frames.
    (&[CloseFrameArrives], &[
        (Nothing,           Some((5, Peer, 4000, None))),
        (LoseLink,          Some((5, Peer, 4000, None))),
        (Feed,              Some((5, Peer, 4000, None))),
        (Close(1000),       Some((5, Peer, 4000, None))),
        (Close(1001),       Some((5, Peer, 4000, None))),
        (WriteError,        Some((5, Peer, 4000, None))),
        (ReadError,         Some((1, Peer, 4000, None))),
        (EndOfStream,       Some((1, Peer, 4000, None))),
        (Abandon,           Some((1, Peer, 4000, None))),
    ]),
    // The server has closed first, with blocked output.
    (&[Block, CloseFrameArrives], &[
        (Nothing,           Some((300, Peer, 4000, KEEP_ALIVE))),
        (LoseLink,          Some((76, Peer, 4000, KEEP_ALIVE))),
        (Feed,              Some((600, Peer, 4000, WRITE))),
        (Close(1000),       Some((300, Peer, 4000, KEEP_ALIVE))),
        (Close(1001),       Some((15, Peer, 4000, WRITE))),
        (WriteError,        Some((5, Peer, 4000, CLOSE))),
        (ReadError,         Some((1, Peer, 4000, None))),
        (EndOfStream,       Some((300, Peer, 4000, KEEP_ALIVE))),
        (Abandon,           Some((1, Peer, 4000, None))),
        (Unblock,           Some((6, Peer, 4000, None))),
    ]),
    // The server has broken the protocol. The client parses no further frames.
    (&[Garbage], &[
        (Nothing,           Some((5, BROKEN, 1002, None))),
        (LoseLink,          Some((5, BROKEN, 1002, None))),
        (Feed,              Some((5, BROKEN, 1002, None))),
        (Close(1000),       Some((5, BROKEN, 1002, None))),
        (Close(1001),       Some((5, BROKEN, 1002, None))),
        (WriteError,        Some((5, BROKEN, 1002, None))),
        (ReadError,         Some((1, BROKEN, 1002, None))),
        (EndOfStream,       Some((1, BROKEN, 1002, None))),
        (Abandon,           Some((1, BROKEN, 1002, None))),
    ]),
    // A write has failed.
    (&[WriteError], &[
        (Nothing,           Some((5, RESET, 1006, CLOSE))),
        (LoseLink,          Some((5, RESET, 1006, CLOSE))),
        (Feed,              Some((600, RESET, 1006, DELIVERY))),
        (Close(1000),       Some((5, Local, 1006, CLOSE))),
        (Close(1001),       Some((5, Local, 1006, CLOSE))),
        (CloseFrameArrives, Some((6, Peer, 4000, None))),
        (Garbage,           Some((6, BROKEN, 1002, None))),
        (ReadError,         Some((1, RESET, 1006, None))),
        (EndOfStream,       Some((1, RESET, 1006, None))),
        (Abandon,           Some((1, Local, 1006, None))),
    ]),
    // Ended: no event changes the outcome.
    (&[EndOfStream], &[
        (Close(1000),       Some((1, Lost, 1006, None))),
        (Close(1001),       Some((1, Lost, 1006, None))),
        (CloseFrameArrives, Some((1, Lost, 1006, None))),
        (Garbage,           Some((1, Lost, 1006, None))),
        (Abandon,           Some((1, Lost, 1006, None))),
    ]),
];

#[test]
fn each_event_in_each_phase_has_its_result_whether_the_timeouts_are_set_or_defaulted() {
    let defaulted = WebSocketOptions::default();
    let set = WebSocketOptions::default()
        .with_keep_alive(defaulted.keep_alive)
        .with_close_timeout(defaulted.close_timeout)
        .with_normal_close_timeout(None)
        .with_write_timeout(defaulted.write_timeout)
        .with_delivery_timeout(defaulted.delivery_timeout);
    for (phase, rows) in TABLE {
        for (event, expected) in *rows {
            assert_eq!(run(&defaulted, phase, *event), *expected, "{event:?} after {phase:?}");
            assert_eq!(run(&set, phase, *event), *expected, "with setters: {event:?} after {phase:?}");
        }
    }
}

#[test]
fn a_feed_prolongs_a_close_only_for_a_receiver_or_for_unconfirmed_messages() {
    let default = WebSocketOptions::default();
    let own = WebSocketOptions::default().with_close_timeout(20 * SECOND);
    for (options, phase, expected) in [
        (&default, &[Discard][..], None),
        (&default, &[Send(9), Close(1001)], Some((5, Local, 1006, CLOSE))),
        (&default, &[Send(9), Close(1000), Close(4000)], Some((5, Local, 1006, CLOSE))),
        (&default, &[WriteError, Close(1001)], Some((5, Local, 1006, CLOSE))),
        (&default, &[WriteError, Discard], Some((6, RESET, 1006, CLOSE))),
        (&default, &[Close(1001), Discard], Some((5, Local, 1006, CLOSE))),
        (&default, &[Close(1000), Discard], Some((6, Local, 1006, CLOSE))),
        (&default, &[Send(9), PingAndPong, Close(1000), Discard], Some((6, Local, 1006, CLOSE))),
        (&default, &[Send(9), PingAndPong, Send(2), Close(1000), Discard], Some((600, Local, 1006, DELIVERY))),
        (&default, &[Send(1), Block, Close(1000), Discard], Some((600, Local, 1006, WRITE))),
        (&own, &[Send(1), Close(1000), Discard], Some((600, Local, 1006, DELIVERY))),
        (&own, &[Close(1000), Discard], Some((21, Local, 1006, CLOSE))),
        (&own, &[Close(1000)], Some((600, Local, 1006, DELIVERY))),
    ] {
        assert_eq!(run(options, phase, Feed), expected, "{phase:?}");
    }
}

#[test]
fn each_timeout_limits_its_own_wait() {
    let pings = WebSocketOptions::default().with_keep_alive(Some(PingOptions::new(10 * SECOND, 190 * SECOND)));
    let no_pings = WebSocketOptions::default().with_keep_alive(None);
    let short_write = WebSocketOptions::default().with_write_timeout(10 * SECOND);
    let long_write = no_pings.clone().with_write_timeout(400 * SECOND);
    let close = no_pings.clone().with_close_timeout(50 * SECOND);
    let normal_close = WebSocketOptions::default().with_normal_close_timeout(100 * SECOND);
    for (options, phase, expected) in [
        (&pings, &[][..], Some((200, Silent, 1006, KEEP_ALIVE))),
        (&pings, &[Block], Some((200, Stalled, 1006, KEEP_ALIVE))),
        (&pings, &[Close(1000)], Some((200, Local, 1006, KEEP_ALIVE))),
        (&no_pings, &[], None),
        (&no_pings, &[Block], Some((600, Stalled, 1006, WRITE))),
        (&no_pings, &[Close(1000)], Some((600, Local, 1006, DELIVERY))),
        (&short_write, &[Block], Some((10, Stalled, 1006, WRITE))),
        (&short_write, &[Block, Close(1000)], Some((10, Local, 1006, WRITE))),
        (&short_write, &[Block, Close(1001)], Some((10, Local, 1006, WRITE))),
        (&long_write, &[Block], Some((400, Stalled, 1006, WRITE))),
        (&long_write, &[Block, Close(1001)], Some((15, Local, 1006, WRITE))),
        (&close, &[Close(1001)], Some((50, Local, 1006, CLOSE))),
        (&close, &[Close(1000)], Some((600, Local, 1006, DELIVERY))),
        (&normal_close, &[Close(1000)], Some((100, Local, 1006, NORMAL_CLOSE))),
        (&normal_close, &[Block, Close(1000)], Some((100, Local, 1006, NORMAL_CLOSE))),
        (&normal_close, &[Close(1001)], Some((5, Local, 1006, CLOSE))),
    ] {
        for event in [Nothing, LoseLink] {
            assert_eq!(run(options, phase, event), expected, "{event:?} after {phase:?}");
        }
    }
}

#[test]
fn a_flush_holds_the_close_frame_for_a_second_after_the_application_has_received() {
    let begin = Instant::now();
    let mut phase = Phase::Open(CloseAnswer::ByFlush);
    assert!(!phase.holds_close());
    phase.handle_received();
    for (after, holds) in [(Duration::ZERO, true), (SECOND / 2, true), (SECOND, false)] {
        phase.handle_held_close(begin + after);
        assert_eq!(phase.holds_close(), holds, "{after:?}");
    }
}

fn run(options: &WebSocketOptions, phase: &[Event], event: Event) -> Expected {
    let now = Instant::now();
    let mut case = Case {
        phase: Phase::Open(CloseAnswer::ByFlush),
        deadlines: Deadlines::new(options, now),
        output: OutputState { has_written_messages: true, write_error: None },
        has_feed: false,
        usage: InputUse::Received,
        lost_at: None,
        now,
    };
    case.deadlines.watch_link(now);
    for event in phase {
        case.handle_event(*event);
    }
    for second in 1..3600 {
        case.now += SECOND;
        if second == 1 {
            case.handle_event(event);
        }
        case.handle_second();
        if let Some(end) = case.phase.outcome() {
            return Some((second, end.cause, end.code.value(), end.timeout));
        }
    }
    None
}

struct Case {
    phase: Phase,
    deadlines: Deadlines,
    output: OutputState,
    has_feed: bool,
    usage: InputUse,
    lost_at: Option<Instant>,
    now: Instant,
}

impl Case {
    fn handle_event(&mut self, event: Event) {
        let now = self.now;
        let Self { phase, deadlines, output, .. } = self;
        match event {
            Nothing => {}
            Send(count) => (0..count).for_each(|_| deadlines.handle_message()),
            PingAndPong => {
                let payload = deadlines.ping(now);
                deadlines.handle_pong(&payload);
            }
            Discard => self.usage = InputUse::Discarded,
            Close(code) => _ = phase.close(CloseCode::new(code).unwrap(), now),
            Abandon => phase.end(Ending::Abandoned, *output),
            CloseFrameArrives => {
                deadlines.handle_input(phase, self.usage, now);
                let frame = CloseFrame::new(CloseCode::new(4000).unwrap(), "");
                phase.handle_close_frame(Some(frame), output.has_written_messages, now);
            }
            Garbage => {
                deadlines.handle_input(phase, self.usage, now);
                phase.handle_protocol_error(ProtocolError::Masked, now);
            }
            LoseLink => self.lost_at = Some(now),
            Feed => self.has_feed = true,
            Block => {
                output.has_written_messages = false;
                deadlines.handle_blocked(false, now);
            }
            Unblock => {
                output.has_written_messages = true;
                deadlines.handle_progress(phase, now);
                deadlines.handle_written();
            }
            WriteError => {
                output.write_error = Some(ConnectionReset);
                deadlines.handle_write_error(phase, now);
            }
            ReadError => phase.end(Ending::ReadError(ConnectionReset), *output),
            EndOfStream => {
                // Without blocked output, the client's shutdown follows at once.
                if phase.handle_end_of_input().is_some() || (phase.has_input_ended() && !deadlines.is_blocked()) {
                    phase.end(Ending::EndOfStream, *output);
                }
            }
        }
    }

    /// The system of a server that is only silent acknowledges all output, or closes its window.
    fn kernel_report(&self) -> DeliveryProgress {
        let is_lost = self.lost_at.is_some();
        let is_blocked = self.deadlines.is_blocked();
        let silence = self.lost_at.map_or(100 * SECOND, |lost_at| self.now - lost_at);
        DeliveryProgress {
            waiting: u32::from(is_lost || is_blocked),
            acknowledged: 0,
            silence,
            input_silence: silence,
            is_window_open: is_lost || !is_blocked,
        }
    }

    fn handle_second(&mut self) {
        if self.has_feed {
            self.deadlines.handle_input(&mut self.phase, self.usage, self.now);
        }
        while let Some(deadline) = self.deadlines.next(&self.phase)
            && deadline.at <= self.now
        {
            match deadline.due {
                Due::Ping => _ = self.deadlines.ping(self.now),
                Due::LinkCheck => {
                    if let Some(timeout) = self.deadlines.check_link(Some(self.kernel_report()), self.now) {
                        self.phase.end(Ending::Timeout(timeout), self.output);
                    }
                }
                Due::Timeout(timeout) => self.phase.end(Ending::Timeout(timeout), self.output),
            }
        }
    }
}
