//! Each way to end a connection, in each phase.
//!
//! A result lists what the server does, and after how many seconds. `end` is the handler's `handle_close`, with the
//! cause, the code and the limit. `discard` frees the output, `warn` writes to the log, and `drop` drops the socket. Of
//! several Pings in a row, only the first is listed. After the events, the peer sends nothing, not even a FIN.

mod case;

use self::case::Event::*;
use self::case::Start::*;
use self::case::{Case, Event, Start};
use crate::options::RateLimitAction;

#[rustfmt::skip]
const TABLE: &[(Start, &[Event], &str)] = &[
    (Opening, &[Silence], "10 s: drop"),
    (Opening, &[Chatter], "10 s: drop"),
    (Opening, &[LostLink], "10 s: drop"),
    (Opening, &[PeerFin], "0 s: drop"),
    (Opening, &[ReadError], "0 s: drop"),
    (Opening, &[WriteError], "0 s: drop"),
    (Opening, &[NoMemory], "0 s: warn, drop"),

    (Open, &[Silence], "30 s: Ping; 60 s: Close 1001, end(Idle 1006 idle_timeout); 65 s: drop"),
    (Open, &[Chatter], ""),
    (Open, &[PeerClose], "0 s: end(Peer 1000); 5 s: drop"),
    (Open, &[PeerFin], "0 s: end(Lost 1006), drop"),
    (Open, &[SlowReader, PeerFin], "0 s: end(Lost 1006); 605 s: warn, drop"),
    (Open, &[Violation], "0 s: warn, end(TooBig 1009 message_size); 5 s: drop"),
    (Open, &[ReadError], "0 s: end(Io 1006), drop"),
    (Open, &[WriteError], "0 s: discard, end(Io 1006), drop"),
    (Open, &[Close(1000), PeerClose], "0 s: Close 1000, end(Local 1000); 5 s: drop"),
    (Open, &[Drain], "0 s: Close 1012; 5 s: end(Shutdown 1006 close_timeout); 6 s: drop"),
    (Open, &[NoMemory], "0 s: warn, end(SlowConsumer 1013 output_budget), drop"),
    (Open, &[LostLink], "30 s: Ping; 75 s: discard, end(Idle 1006 idle_timeout), drop"),
    (Open, &[IdleLinkLost], "30 s: Ping; 60 s: Close 1001, end(Idle 1006 idle_timeout); 65 s: drop"),
    (Open, &[ClosedWindow, Wait(100), WindowOpens], "30 s: Ping; 430 s: Close 1001, end(Idle 1006 idle_timeout); 435 s: drop"),
    (Open, &[BlindWrite(16_000)], "30 s: Ping; 60 s: Close 1001, end(Idle 1006 idle_timeout); 65 s: drop"),
    (Open, &[BlindWrite(17_000)], "30 s: Ping; 300 s: Close 1001, end(Idle 1006 idle_timeout); 305 s: drop"),
    (Open, &[ClosedWindow], "30 s: Ping; 330 s: Close 1001, end(Idle 1006 idle_timeout); 340 s: drop"),
    (Open, &[ClosedWindow, Chatter], "600 s: warn, Close 1013; 610 s: end(SlowConsumer 1013 output_stall); 615 s: drop"),
    (Open, &[SlowReader], "30 s: Ping"),
    (Open, &[BeginMessage, Chatter], "900 s: warn, Close 1008; 905 s: end(Protocol 1008 message_timeout); 910 s: drop"),
    (Open, &[BeginMessage, Pause], "240 s: Ping"),
    (Open, &[IdlePause], "30 s: Ping; 60 s: Close 1001, end(Idle 1006 idle_timeout); 65 s: drop"),
    (Open, &[IdlePause, Wait(10), PeerClose, Wait(100), Resume], "110 s: end(Peer 1000); 115 s: drop"),
    (Open, &[Drain, Wait(4), LateInput], "0 s: Close 1012; 9 s: end(Shutdown 1006 close_timeout); 10 s: drop"),
    (Open, &[Pause, PeerClose, Wait(100), Resume], "100 s: end(Peer 1000); 105 s: drop"),
    (Open, &[Pause, PeerClose, Close(1000)], "0 s: Close 1000, end(Local 1000); 5 s: drop"),
    (Open, &[Pause, LostLink, Wait(100), Resume], "75 s: discard; 100 s: end(Idle 1006 idle_timeout), drop"),

    (OpenChannel, &[Silence], "60 s: Close 1001; 65 s: end(Idle 1006 idle_timeout); 70 s: drop"),
    (OpenChannel, &[Wait(1), LostLink], "61 s: Close 1001; 66 s: end(Idle 1006 idle_timeout); 71 s: drop"),
    (OpenChannel, &[Wait(29), LostLink], "89 s: Close 1001; 94 s: end(Idle 1006 idle_timeout); 99 s: drop"),
    (OpenChannel, &[SlowReader], ""),
    (OpenChannel, &[ClosedWindow], "120 s: Close 1001; 125 s: end(Idle 1006 idle_timeout); 130 s: drop"),
    (OpenChannel, &[ClosedWindow, Wait(100), WindowOpens], "220 s: Close 1001; 225 s: end(Idle 1006 idle_timeout); 230 s: drop"),
    (OpenChannel, &[Drain], "0 s: Close 1012; 5 s: end(Shutdown 1006 close_timeout); 6 s: drop"),
    (OpenChannel, &[Drain, PeerClose], "0 s: Close 1012, end(Shutdown 1000); 1 s: drop"),
    // An upload does not prolong the drain of a channel.
    (OpenChannel, &[Drain, Wait(4), LateInput], "0 s: Close 1012; 5 s: end(Shutdown 1006 close_timeout); 6 s: drop"),
    (OpenChannel, &[Pause, PeerClose, Drain], "0 s: Close 1012, end(Shutdown 1000); 1 s: drop"),
    (OpenAxumSocket, &[ClosedWindow, Close(4000)],
        "0 s: Close 4000; 306 s: warn, end(Local 1006 idle_timeout); 311 s: drop"),
    (OpenWithIdleTimeout(Some(60)), &[Silence], "30 s: Ping; 60 s: Close 1001, end(Idle 1006 idle_timeout); 65 s: drop"),
    (OpenWithIdleTimeout(Some(60)), &[LostLink], "30 s: Ping; 75 s: discard, end(Idle 1006 idle_timeout), drop"),
    (OpenWithIdleTimeout(Some(10)), &[Silence], "5 s: Ping; 10 s: Close 1001, end(Idle 1006 idle_timeout); 15 s: drop"),
    (OpenWithIdleTimeout(Some(10)), &[ClosedWindow], "5 s: Ping; 55 s: Close 1001, end(Idle 1006 idle_timeout); 65 s: drop"),
    (OpenWithIdleTimeout(Some(100)), &[Silence], "25 s: Ping; 100 s: Close 1001, end(Idle 1006 idle_timeout); 105 s: drop"),
    (OpenWithIdleTimeout(Some(400)), &[LostLink], "28 s: Ping; 429 s: Close 1001, end(Idle 1006 idle_timeout); 434 s: drop"),
    (OpenWithIdleTimeout(None), &[Silence], "30 s: Ping"),
    (OpenWithoutPings, &[Silence], "200 s: Close 1001; 205 s: end(Idle 1006 idle_timeout); 210 s: drop"),
    (OpenWithoutPings, &[Wait(1), LostLink], "201 s: Close 1001; 206 s: end(Idle 1006 idle_timeout); 211 s: drop"),
    (OpenWithoutPings, &[SlowReader], ""),
    (OpenWithoutPings, &[Pause], ""),
    (OpenWithKeepAlive, &[Silence], "30 s: Ping; 50 s: Close 1001, end(Idle 1006 idle_timeout); 55 s: drop"),
    (OpenWithKeepAlive, &[LostLink], "50 s: Close 1001, end(Idle 1006 idle_timeout); 55 s: drop"),
    (OpenWithKeepAlive, &[SlowReader], ""),
    (OpenWithCloseTimeout, &[Close(1000)], "0 s: Close 1000; 60 s: end(Local 1006 idle_timeout); 80 s: drop"),
    (OpenWithCloseTimeout, &[Close(4000)], "0 s: Close 4000; 20 s: end(Local 1006 close_timeout); 40 s: drop"),
    (OpenWithRateLimit(RateLimitAction::Close), &[Message], "0 s: warn, Close 1008, end(Protocol 1008 rate); 5 s: drop"),
    // The end of one pause does not end another.
    (OpenWithRateLimit(RateLimitAction::Pause), &[Message, Pause, PeerClose, Resume],
        "0 s: warn; 1 s: end(Peer 1000); 6 s: drop"),
    (OpenWithRateLimit(RateLimitAction::Pause), &[Message, Pause, PeerClose, Wait(3), Resume],
        "0 s: warn; 3 s: end(Peer 1000); 8 s: drop"),

    // A drain closes a loop with its batch if no input waits, or the loop is not taking it.
    (OpenLoop, &[Drain, PeerClose], "0 s: Close 1012, end(Shutdown 1000); 1 s: drop"),
    (OpenLoop, &[LoopTakes(0), Wait(2), Drain, PeerClose], "2 s: Close 1012, end(Shutdown 1000); 3 s: drop"),
    (OpenLoop, &[LoopIgnores(3), Drain, PeerClose], "0 s: Close 1012, end(Shutdown 1000); 1 s: drop"),
    (OpenLoop, &[Chatter, LoopTakes(3), Wait(61), Drain, PeerClose], "61 s: Close 1012, end(Shutdown 1000); 62 s: drop"),
    // Otherwise it spares the loop. That includes a message that has only just come.
    (OpenLoop, &[LoopTakes(0), Drain, PeerClose], "1 s: Close 1012, end(Shutdown 1000); 2 s: drop"),
    (OpenLoop, &[LoopTakes(1), Drain, Wait(9), LoopTakes(0), Wait(2), LoopReachesEnd, PeerClose],
        "11 s: Close 1012, end(Shutdown 1000); 12 s: drop"),
    (OpenLoop, &[LoopTakes(1), Drain, Wait(2), LoopTakes(0), Wait(9), PeerClose],
        "7 s: Close 1012; 11 s: end(Shutdown 1000); 12 s: drop"),
    (OpenLoop, &[LoopTakes(16), LoopFull, Drain, Wait(5), LoopReadsOn(2), Wait(5), LoopTakes(0), LoopReachesEnd, PeerClose],
        "10 s: Close 1012, end(Shutdown 1000); 11 s: drop"),
    (OpenLoop, &[LoopTakes(3), Drain, Wait(15), HalfDrain, PeerClose],
        "15 s: warn, Close 1012, end(Shutdown 1000 shutdown_timeout); 16 s: drop"),
    (OpenLoop, &[LoopTakes(16), LoopFull, Drain, Wait(15), HalfDrain, Wait(7), OverdueDrain],
        "15 s: warn, Close 1012; 22 s: warn, end(Shutdown 1006 shutdown_timeout); 23 s: drop"),
    (OpenLoop, &[LoopTakes(3), Drain, Wait(2), LoopDropsInput, PeerClose], "2 s: Close 1012, end(Shutdown 1000); 3 s: drop"),
    (OpenLoop, &[LoopTakes(3), Drain, Wait(2), Close(4000), PeerClose], "2 s: Close 4000, end(Local 1000); 7 s: drop"),
    // A feed answers a Close after 1 s, and so does a loop that has left its messages alone for a minute.
    (OpenLoop, &[LoopIgnores(3), LoopSends, Wait(5), LoopSends, PeerClose], "6 s: end(Peer 1000); 11 s: drop"),
    (OpenLoop, &[Chatter, LoopIgnores(3), Wait(70), PeerClose], "71 s: end(Peer 1000); 76 s: drop"),
    (OpenLoop, &[PeerFin], "1 s: end(Lost 1006), drop"),
    (OpenLoop, &[PeerFin, LoopTakes(3), Wait(9), LoopReachesEnd], "9 s: end(Lost 1006), drop"),

    (HoldingClose, &[Silence], "1 s: end(Peer 1000); 6 s: drop"),
    (HoldingClose, &[LoopReachesEnd], "0 s: end(Peer 1000); 5 s: drop"),
    (HoldingClose, &[LoopIgnores(3)], "60 s: warn, end(Peer 1000 close_timeout); 65 s: drop"),
    (HoldingClose, &[LoopIgnores(1), LoopSends, Wait(30), LoopTakes(0), LoopReachesEnd], "30 s: end(Peer 1000); 35 s: drop"),
    (HoldingClose, &[LoopIgnores(3), LoopSends, Wait(1), LoopSends], "1 s: end(Peer 1000); 6 s: drop"),
    (HoldingClose, &[LoopIgnores(1), Wait(30), LoopTakes(0)], "31 s: end(Peer 1000); 36 s: drop"),
    (HoldingClose, &[LoopTakes(1), Wait(3), LoopTakes(0)], "10 s: end(Peer 1000); 15 s: drop"),
    (HoldingClose, &[LoopTakes(3)], "60 s: warn, end(Peer 1000 close_timeout); 65 s: drop"),
    (HoldingClose, &[LoopTakes(1), Wait(59), LoopTakes(0)], "119 s: end(Peer 1000); 124 s: drop"),
    (HoldingClose,
        &[LoopTakes(9), Wait(59), LoopTakes(8), Wait(59), LoopTakes(7), Wait(59), LoopTakes(6), Wait(59), LoopTakes(5),
            Wait(59), LoopTakes(4)],
        "240 s: Ping; 300 s: warn, end(Peer 1000 close_timeout); 305 s: drop"),
    (HoldingClose, &[LoopIgnores(3), LoopSends, SenderWaits, Wait(100), LoopSends, Space],
        "101 s: end(Peer 1000); 106 s: drop"),
    (HoldingClose, &[LoopTakes(3), SenderWaits, Wait(100), Space],
        "101 s: warn, end(Peer 1000 close_timeout); 106 s: drop"),
    (HoldingClose, &[LoopTakes(3), Close(1000)], "0 s: end(Peer 1000); 5 s: drop"),
    (HoldingClose, &[LoopTakes(3), Close(4000)], "0 s: Close 4000, end(Local 1000); 5 s: drop"),
    (HoldingClose, &[Drain], "0 s: Close 1012, end(Shutdown 1000); 1 s: drop"),
    (HoldingClose, &[LoopIgnores(3), Drain, Wait(9), LoopReachesEnd], "9 s: end(Peer 1000); 14 s: drop"),
    (HoldingClose, &[LoopTakes(3), Drain, Wait(9), LoopReachesEnd], "9 s: end(Peer 1000); 14 s: drop"),
    (HoldingClose, &[LoopTakes(3), Drain, Wait(15), HalfDrain],
        "15 s: warn, Close 1012, end(Shutdown 1000 shutdown_timeout); 16 s: drop"),
    (HoldingClose, &[LoopTakes(3), WriteError], "0 s: discard, end(Peer 1000), drop"),
    (HoldingClose, &[LoopTakes(3), NoMemory], "0 s: warn, end(SlowConsumer 1013 output_budget), drop"),
    (HoldingClose, &[LoopTakes(3), SenderWaits, LostLink], "75 s: discard, end(Peer 1000 idle_timeout), drop"),

    (Closing(1000), &[Silence], "60 s: end(Local 1006 idle_timeout); 65 s: drop"),
    (Closing(1000), &[Chatter], "605 s: warn, end(Local 1006 delivery_timeout); 610 s: drop"),
    (Closing(1000), &[PeerClose], "0 s: end(Local 1000); 5 s: drop"),
    (Closing(1000), &[Pause, PeerClose], "0 s: end(Local 1000); 5 s: drop"),
    (Closing(1000), &[PeerFin], "0 s: end(Local 1006), drop"),
    (Closing(1000), &[Violation], "0 s: warn, end(Local 1006 message_size); 5 s: drop"),
    (Closing(1000), &[ReadError], "0 s: end(Local 1006), drop"),
    (Closing(1000), &[WriteError], "0 s: discard, end(Local 1006), drop"),
    (Closing(1000), &[Close(4000)], "60 s: end(Local 1006 idle_timeout); 65 s: drop"),
    (Closing(1000), &[Drain], "5 s: end(Local 1006 close_timeout); 10 s: drop"),
    (Closing(1000), &[Drain, OverdueDrain], "0 s: warn, end(Local 1006 shutdown_timeout); 5 s: drop"),
    (Closing(1000), &[NoMemory], "0 s: warn, end(Local 1006 output_budget), drop"),
    (Closing(1000), &[LostLink], "75 s: warn, discard, end(Local 1006 idle_timeout), drop"),
    (Closing(1000), &[ClosedWindow], "306 s: warn, end(Local 1006 idle_timeout); 311 s: drop"),
    (Closing(1000), &[ClosedWindow, Wait(200), WindowOpens, PeerClose], "200 s: end(Local 1000); 205 s: drop"),
    (Closing(1000), &[SlowReader], "605 s: warn, end(Local 1006 delivery_timeout); 610 s: warn, drop"),
    (Closing(4000), &[Silence], "5 s: end(Local 1006 close_timeout); 10 s: drop"),
    (Closing(4000), &[Chatter], "5 s: end(Local 1006 close_timeout); 10 s: drop"),
    (Closing(4000), &[LostLink], "10 s: end(Local 1006 close_timeout); 15 s: drop"),
    (Closing(4000), &[ClosedWindow], "10 s: end(Local 1006 close_timeout); 15 s: drop"),
    (Closing(4000), &[SlowReader], "605 s: warn, end(Local 1006 delivery_timeout); 610 s: warn, drop"),

    (CutOff, &[Silence], "605 s: warn, end(Io 1006 delivery_timeout), drop"),
    (CutOff, &[Wait(70), Resume], "70 s: end(Io 1006), drop"),
    (CutOff, &[PeerClose, Resume], "0 s: end(Peer 1000), drop"),
    (CutOff, &[PeerFin, Wait(9), Resume], "9 s: end(Io 1006), drop"),
    (CutOff, &[Violation], "0 s: warn, end(Io 1006 message_size), drop"),
    (CutOff, &[ReadError], "0 s: end(Io 1006), drop"),
    (CutOff, &[Close(1000)], "0 s: end(Io 1006), drop"),
    (CutOff, &[Drain, Wait(9), Resume], "9 s: end(Io 1006), drop"),
    (CutOff, &[OverdueDrain], "0 s: warn, end(Io 1006 shutdown_timeout), drop"),

    (Lingering, &[Silence], "5 s: drop"),
    (Lingering, &[Chatter], "5 s: drop"),
    (Lingering, &[PeerFin], "0 s: drop"),
    (Lingering, &[ReadError], "0 s: drop"),
    (Lingering, &[WriteError], "0 s: drop"),
    (Lingering, &[Close(4000)], "5 s: drop"),
    (Lingering, &[NoMemory], "0 s: warn, drop"),
    (Lingering, &[LostLink], "75 s: warn, drop"),
    (Lingering, &[ClosedWindow], "306 s: warn, drop"),
    (Lingering, &[ClosedWindow, Wait(200), WindowOpens], "205 s: drop"),
    (Lingering, &[ClosedWindow, Drain, OverdueDrain], "10 s: drop"),
    (Lingering, &[SlowReader], "605 s: warn, drop"),
];

#[test]
fn each_event_in_each_phase_has_the_result_of_the_table() {
    let mut wrong = Vec::new();
    for (start, events, expected) in TABLE {
        let result = Case::run(*start, events);
        if result != *expected {
            wrong.push(format!("{start:?} {events:?}\n  expected: {expected}\n  got:      {result}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
