//! Gives a [`Life`] the events of one row, lets the time pass, and writes down what it decides.

use std::io::ErrorKind;
use std::time::Duration;

use wingbeat_websocket::{CloseCode, CloseFrame, ProtocolError};

use crate::closed::{Cause, Closed};
use crate::connection::deadlines::{TICKS_PER_SECOND, Tick, duration};
use crate::connection::life::*;
use crate::options::{KeepAlive, RateLimit, RateLimitAction};
use crate::system::{DeliveryProgress, SentBytes};

/// The size of "much output".
const WAITING_BYTES: u32 = 1 << 20;

/// The phase in which a row begins. The options are the defaults, unless the name says otherwise.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Start {
    Opening,
    Open,
    OpenChannel,
    OpenAxumSocket,
    /// The idle timeout is set to this number of seconds, or to no limit.
    OpenWithIdleTimeout(Option<u64>),
    /// Pings are off, and the idle timeout is set to 200 s.
    OpenWithoutPings,
    OpenWithKeepAlive,
    /// The close timeout is set to 20 s.
    OpenWithCloseTimeout,
    OpenWithRateLimit(RateLimitAction),
    /// A loop has the connection, and has neither received nor sent.
    OpenLoop,
    /// The peer's Close waits for a loop.
    HoldingClose,
    /// The application has closed with this code.
    Closing(u16),
    /// A write has failed while input was waiting for the application.
    CutOff,
    /// The server has answered the peer's Close.
    Lingering,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Event {
    /// The peer sends nothing, and its system acknowledges everything.
    Silence,
    PeerClose,
    PeerFin,
    Violation,
    ReadError,
    WriteError,
    Close(u16),
    /// The connection's batch of a drain is due.
    Drain,
    /// Half of the drain's time is over.
    HalfDrain,
    /// Three quarters of the drain's time are over.
    OverdueDrain,
    /// The output budget gives the connection up.
    NoMemory,
    /// From now on much output waits, and no packet arrives.
    LostLink,
    /// From now on no packet arrives, but only the server's later Pings and Closes wait.
    IdleLinkLost,
    /// From now on much output waits, and the peer's system answers that it has no space.
    ClosedWindow,
    /// From now on much output waits, and the peer reads a little of it.
    SlowReader,
    /// The peer takes all output that has waited.
    WindowOpens,
    /// A stream that does not tell what has arrived accepts this number of bytes.
    BlindWrite(u16),
    /// From now on the peer sends a few bytes all the time.
    Chatter,
    BeginMessage,
    /// The peer has sent a message, and the next one is there.
    Message,
    /// The server reads a few bytes after its own Close.
    LateInput,
    /// The application pauses while input waits.
    Pause,
    /// The application pauses, and no input waits.
    IdlePause,
    /// The loop's queue is full, and more input waits in the socket.
    LoopFull,
    /// The loop has emptied its full queue, and the rest of the socket's input brings this number of messages.
    LoopReadsOn(usize),
    Resume,
    /// So many messages wait for a loop that has never taken one.
    LoopIgnores(usize),
    /// The loop takes a message, and leaves so many.
    LoopTakes(usize),
    LoopSends,
    LoopReachesEnd,
    LoopDropsInput,
    SenderWaits,
    Space,
    /// So many seconds pass.
    Wait(u64),
}

/// What the peer's system does with output.
#[derive(Clone, Copy)]
enum Network {
    Acknowledges,
    /// The server cannot ask the system. It has written `written` bytes since the peer's last input.
    Unknown {
        written: u16,
    },
    Lost {
        since: Tick,
    },
    ClosedWindow,
    SlowReader,
}

pub(super) struct Case {
    life: Life,
    options: SocketOptions,
    now: Tick,
    is_shutting_down: bool,
    queues: Queues,
    progress: LoopProgress,
    network: Network,
    /// The output that the peer's system has acknowledged, and the server's own frames that a lost link has swallowed.
    acknowledged_bytes: u32,
    swallowed_bytes: u32,
    is_chattering: bool,
    /// The peer's Close or FIN, if that is the next input.
    next_end: Option<InputEnd>,
    is_dropped: bool,
    /// Each decision, with its second.
    log: Vec<(u64, String)>,
}

impl Case {
    /// Returns the decisions during `events` and the next 20 minutes.
    pub(super) fn run(start: Start, events: &[Event]) -> String {
        let mut case = Self::new(start);
        for event in events.iter().chain([&Event::Wait(1200)]) {
            case.handle(*event);
        }
        case.log.dedup_by(|later, earlier| later.1 == earlier.1);
        let seconds = case.log.chunk_by(|one, other| one.0 == other.0).map(|entries| {
            let texts: Vec<&str> = entries.iter().map(|(_, text)| &**text).collect();
            format!("{} s: {}", entries[0].0, texts.join(", "))
        });
        seconds.collect::<Vec<_>>().join("; ")
    }

    fn new(start: Start) -> Self {
        let mut case = Self {
            life: Life::new(),
            options: options(start),
            now: 0,
            is_shutting_down: false,
            queues: Queues::default(),
            progress: LoopProgress::default(),
            network: Network::Acknowledges,
            acknowledged_bytes: 0,
            swallowed_bytes: 0,
            is_chattering: false,
            next_end: None,
            is_dropped: false,
            log: Vec::new(),
        };
        case.change(|life| life.begin_handshake(OpeningStep::Head, Duration::from_secs(10)));
        if start != Start::Opening {
            case.change(|life| life.open());
        }
        match start {
            Start::OpenLoop => case.life.begin_loop(),
            Start::HoldingClose => {
                case.life.begin_loop();
                case.handle(Event::PeerClose);
            }
            Start::OpenAxumSocket => case.life.close_style = CloseStyle::Axum,
            Start::Closing(code) => case.handle(Event::Close(code)),
            Start::CutOff => {
                case.handle(Event::Pause);
                case.handle(Event::WriteError);
            }
            Start::Lingering => case.handle(Event::PeerClose),
            _ => {}
        }
        case.log.clear();
        case
    }

    fn handle(&mut self, event: Event) {
        let mut end = None;
        match event {
            Event::Silence => {}
            Event::PeerClose => {
                self.next_end = Some(InputEnd::Close);
                self.queues.has_unread_input = true;
            }
            Event::PeerFin => _ = self.next_end.get_or_insert(InputEnd::Fin),
            Event::Violation => {
                let closed = self.change(|life| life.handle_violation(&ProtocolError::MessageTooBig { limit: 1 }));
                self.finish(&closed);
            }
            Event::ReadError => end = Some(self.life.handle_read_error(ErrorKind::ConnectionReset)),
            Event::WriteError => end = self.change(|life| life.handle_write_error(ErrorKind::BrokenPipe)),
            Event::Close(code) => self.change(|life| life.close(Cause::Local, close_code(code), "")),
            Event::Drain => {
                self.is_shutting_down = true;
                let input = EarlierInput::find(self.queues.has_unread_input, self.queues.has_undelivered_input);
                self.change(|life| life.handle_drain(CloseCode::SERVICE_RESTART, "", input));
            }
            Event::HalfDrain => self.change(|life| life.end_sparing()),
            Event::OverdueDrain => end = self.change(|life| life.handle_overdue_shutdown()),
            Event::NoMemory => {
                self.change(|life| life.handle_no_output_memory());
                end = Some(EndAction::Lose);
            }
            Event::LostLink => self.block(Network::Lost { since: self.now }),
            Event::IdleLinkLost => self.network = Network::Lost { since: self.now },
            Event::ClosedWindow => self.block(Network::ClosedWindow),
            Event::SlowReader => self.block(Network::SlowReader),
            Event::WindowOpens => self.unblock(),
            Event::BlindWrite(written) => self.network = Network::Unknown { written },
            Event::LateInput => self.change(|life| life.handle_late_input()),
            Event::Chatter => self.is_chattering = true,
            Event::BeginMessage => self.change(|life| life.start_message_timeout()),
            Event::Message => {
                self.life.count_input(1, 1, self.now);
                if self.life.exceeds_rate(self.now) {
                    end = self.change(|life| life.handle_excess());
                }
            }
            Event::Pause => {
                self.life.pause(PauseReason::Application);
                self.queues.has_unread_input = true;
            }
            Event::Resume => self.change(|life| life.resume(PauseReason::Application)),
            Event::IdlePause => self.life.pause(PauseReason::Application),
            Event::LoopFull => {
                self.life.pause(PauseReason::LoopFull);
                self.queues.has_unread_input = true;
            }
            Event::LoopReadsOn(queued) => {
                self.progress = LoopProgress { queued, has_taken: true, waiting_since: self.now };
                self.life.count_earlier_input(queued, true);
                self.change(|life| life.resume(PauseReason::LoopFull));
                self.change(|life| life.handle_decoded_input());
            }
            Event::LoopIgnores(queued) | Event::LoopTakes(queued) => {
                let has_taken = matches!(event, Event::LoopTakes(_));
                self.progress = LoopProgress { queued, has_taken, waiting_since: self.now };
                self.tell_progress();
            }
            Event::LoopSends => self.change(|life| life.handle_sent_message()),
            Event::LoopReachesEnd => self.change(|life| life.handle_empty_queue()),
            Event::LoopDropsInput => self.change(|life| life.finish_loop()),
            Event::SenderWaits => self.queues.has_waiting_sender = true,
            Event::Space => self.change(|life| life.handle_space()),
            Event::Wait(seconds) => self.wait(self.now + seconds * TICKS_PER_SECOND),
        }
        self.end(end);
        self.read();
    }

    fn block(&mut self, network: Network) {
        self.network = network;
        self.queues.has_output = true;
        self.queues.is_blocked = true;
        if !matches!(network, Network::SlowReader) {
            self.queues.stalled = Some(StalledOutput { since: self.now, is_burst: false });
        }
    }

    fn unblock(&mut self) {
        self.network = Network::Acknowledges;
        self.acknowledged_bytes += WAITING_BYTES;
        self.queues = Queues { has_output: false, is_blocked: false, stalled: None, ..self.queues };
        self.change(|life| life.handle_progress());
    }

    fn tell_progress(&mut self) {
        let progress = self.progress;
        self.change(|life| life.handle_loop_progress(progress));
    }

    fn wait(&mut self, until: Tick) {
        while !self.is_dropped {
            if self.life.owes_fin() && !self.queues.has_output {
                self.life.note_fin_sent();
            }
            let next = self.life.next_timer().min(self.life.stalls_at(self.queues.stalled));
            assert!(next > self.now, "a timer stays due: {:?}", self.life);
            self.now = next.min(until);
            if next > until {
                return;
            }
            if self.is_chattering {
                self.life.restart_silence(self.now);
                self.life.end_silence();
            }
            for &timer in self.life.timers() {
                let queues = self.queues;
                if self.life.is_due(timer, &queues, self.now) {
                    let peer = self.peer();
                    let end = self.change(|life| life.handle_timer(timer, &queues, &peer));
                    if end.is_some() {
                        self.end(end);
                        break;
                    }
                }
            }
            self.read();
        }
    }

    fn peer(&self) -> PeerProgress {
        let waiting = if self.queues.has_output { WAITING_BYTES } else { self.swallowed_bytes };
        let waiting =
            DeliveryProgress { waiting, acknowledged: self.acknowledged_bytes.into(), ..DeliveryProgress::default() };
        let delivery = match self.network {
            Network::Acknowledges => DeliveryProgress { waiting: 0, ..waiting },
            Network::Unknown { written } => {
                let sent = SentBytes { written: written.into(), ..SentBytes::default() };
                return PeerProgress { sent, written_since_input: written, ..PeerProgress::default() };
            }
            Network::Lost { since } => {
                let silence = duration(self.now - since);
                DeliveryProgress { silence, input_silence: silence, is_window_open: true, ..waiting }
            }
            Network::ClosedWindow => waiting,
            Network::SlowReader => DeliveryProgress { acknowledged: self.now, ..waiting },
        };
        let written = delivery.acknowledged as u32 + delivery.waiting;
        let sent = SentBytes { written, unacknowledged: delivery.waiting, has_acknowledgements: true };
        PeerProgress { sent, delivery: self.life.needs_delivery(sent).then_some(delivery), ..PeerProgress::default() }
    }

    /// Takes the input that waits, unless reading is paused.
    fn read(&mut self) {
        if self.is_dropped || self.life.is_paused() {
            return;
        }
        if let Some(end) = self.next_end
            && self.change(|life| life.hold_end(end))
        {
            return;
        }
        self.queues.has_unread_input = false;
        match self.next_end.take() {
            Some(InputEnd::Close) => {
                let closed = self.life.handle_peer_close(Some(CloseFrame::new(CloseCode::NORMAL, "")));
                self.finish(&closed);
            }
            Some(InputEnd::Fin) => return self.end(Some(self.life.handle_fin(&self.queues))),
            Some(InputEnd::Drain) | None => {}
        }
        if self.life.is_output_lost() {
            self.end(Some(EndAction::Lose));
        }
    }

    fn end(&mut self, end: Option<EndAction>) {
        let Some(end) = end else { return };
        self.finish(&self.life.unanswered());
        if end == EndAction::Lose {
            self.is_dropped = true;
            self.note_decision("drop".to_owned());
        }
    }

    fn finish(&mut self, closed: &Closed) {
        let has_handler = self.life.opening_step().is_none();
        if self.change(|life| life.linger()) && has_handler {
            let cause = if let Cause::Io(_) = closed.cause { "Io".to_owned() } else { format!("{:?}", closed.cause) };
            let text = format!("{cause} {} {}", closed.code.value(), closed.limit().unwrap_or_default());
            self.note_decision(format!("end({})", text.trim_end()));
        }
    }

    fn change<R>(&mut self, change: impl FnOnce(&mut LifeMut<'_>) -> R) -> R {
        let Self { life, options, now, is_shutting_down, .. } = self;
        let mut life = LifeMut { life, options, now: *now, is_shutting_down: *is_shutting_down, actions: Vec::new() };
        let result = change(&mut life);
        for action in life.actions {
            match action {
                Action::SendPing | Action::SendKeepAlivePing => self.send("Ping".to_owned()),
                Action::SendClose(frame) => self.send(format!("Close {}", frame.code().value())),
                Action::DiscardOutput => self.note_decision("discard".to_owned()),
                Action::ReportLimit(_) => self.note_decision("warn".to_owned()),
                Action::TellLoop => self.tell_progress(),
                Action::EndCongestion => {}
            }
        }
        result
    }

    fn send(&mut self, frame: String) {
        if let Network::Lost { .. } = self.network {
            self.swallowed_bytes += 10;
        }
        self.note_decision(frame);
    }

    fn note_decision(&mut self, text: String) {
        self.log.push((duration(self.now).as_secs(), text));
    }
}

fn options(start: Start) -> SocketOptions {
    let options = SocketOptions::default();
    match start {
        Start::OpenChannel => options.for_channels().with_keep_alive(None),
        Start::OpenWithIdleTimeout(seconds) => options.with_idle_timeout(seconds.map(Duration::from_secs)),
        Start::OpenWithoutPings => options.with_keep_alive(None).with_idle_timeout(Duration::from_secs(200)),
        Start::OpenWithKeepAlive => options.with_keep_alive(KeepAlive::default()),
        Start::OpenWithCloseTimeout => options.with_close_timeout(Duration::from_secs(20)),
        Start::OpenWithRateLimit(action) => {
            options.with_rate_limit(RateLimit::default().with_messages(1, 1).with_action(action))
        }
        _ => options,
    }
}

fn close_code(code: u16) -> CloseCode {
    CloseCode::new(code).expect("a valid code")
}
