//! What the program and its clients do. Times count from the start of a run.

use std::fmt;
use std::time::Duration;

use fastrand::Rng;

use crate::{millis, seconds};

/// Sizes of messages. The input budget counts a large one, and a huge one also needs its admission.
pub(crate) const SMALL: usize = 40;
pub(crate) const LARGE: usize = 60_000;
pub(crate) const HUGE: usize = 200_000;

/// So many clients share an input budget of 4 MiB, which one huge message of each exceeds.
pub(crate) const CROWD: usize = 24;
pub(crate) const CROWD_MEMORY_BYTES: usize = 16 << 20;

/// So many answers can wait between the halves of a split socket.
pub(crate) const CHANNEL: usize = 4;

/// So many events are more than tokio's budget lets a task send in one go.
pub(crate) const LONG_FEED: u32 = 300;

/// How long a program with a shutdown of its own waits for its callbacks, before it begins the drain.
pub(crate) const GOODBYE_TIME: Duration = seconds(3);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Plan {
    pub(crate) callback: Callback,
    pub(crate) clients: Clients,
    pub(crate) stream: StreamKind,
    pub(crate) end: End,
    /// Whether Wingbeat has an observer, which shows the `Closed` of each connection.
    pub(crate) is_observed: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Callback {
    pub(crate) greets: bool,
    /// How long the callback waits after its greeting, as for a database.
    pub(crate) start: Duration,
    pub(crate) shape: Shape,
    pub(crate) work: Work,
    pub(crate) answer: Answer,
    pub(crate) leaves_at_failed_send: bool,
    /// How many events the callback sends by itself, unless it is a plain loop.
    pub(crate) events: u32,
    pub(crate) event_bytes: usize,
    pub(crate) event_interval: Duration,
    /// When the callback says goodbye and closes, as at the end of a game.
    pub(crate) goodbye_at: Option<Duration>,
    pub(crate) elsewhere: Elsewhere,
}

/// What runs on other threads than that of the connection's worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Elsewhere {
    Nothing,
    Callback,
    SpawnedTasks,
    Everything,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    Plain,
    Select,
    SpawnedSender,
    SpawnedReceiver,
    Join,
    Feed,
    FirstMessage,
    /// The sink is in a map that all connections share. One task sends the events to all.
    SharedSinks,
}

/// How long it takes to store a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    Fast,
    Slow(Duration),
    /// Only the message with the number `at` takes time.
    Stalled {
        at: u32,
        time: Duration,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Nothing,
    Short,
    Echo,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clients {
    pub(crate) count: usize,
    pub(crate) messages: u32,
    pub(crate) message_bytes: usize,
    pub(crate) interval: Duration,
    pub(crate) reading: Reading,
    pub(crate) leaving: Leaving,
    /// When the client leaves. A Close also waits for the client's last message.
    pub(crate) leave_at: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reading {
    Fast,
    Slow,
    Never,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leaving {
    Close,
    /// The client closes its socket without a Close.
    HangUp,
    Reset,
    /// The client stays, and sends only Pongs.
    Silence,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StreamKind {
    #[default]
    Tcp,
    /// A wrapper around TCP, as with TLS, which Wingbeat cannot take out of axum.
    StaysWithAxum,
    Http2,
}

/// How the program stops, and when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum End {
    #[default]
    Never,
    Signal(Duration),
    /// A future of the application begins the drain.
    OwnFuture(Duration),
    /// The trigger of the drain cancels the program's token, and waits for the callbacks to say goodbye.
    OwnShutdown(Duration),
    /// `main` returns without a drain.
    Return(Duration),
}

impl Plan {
    pub(crate) fn of_seed(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let clients = Clients::generate(random);
        let callback = Callback::generate(random, &clients);
        let at = one_of(random, [millis(250), millis(1_250), millis(4_250), millis(40_250)]);
        let stops = [End::Signal(at), End::OwnFuture(at), End::OwnShutdown(at), End::Return(at)];
        let end = if random.u8(..3) == 0 { End::Never } else { one_of(random, stops) };
        Self { callback, clients, stream: one_of(random, crate::STREAMS), end, is_observed: random.bool() }
    }

    /// From when on the callback wants to say goodbye.
    pub(crate) fn goodbye_time(&self) -> Option<Duration> {
        let cancelled_at = if let End::OwnShutdown(at) = self.end { Some(at) } else { None };
        cancelled_at.into_iter().chain(self.callback.goodbye_at).min()
    }
}

impl Callback {
    fn generate(random: &mut Rng, clients: &Clients) -> Self {
        use Shape::*;
        let slow = Work::Slow(one_of(random, [millis(40), millis(300), seconds(2)]));
        let time = one_of(random, [seconds(3), seconds(20), seconds(90)]);
        let stalled = Work::Stalled { at: random.u32(..=clients.messages.saturating_sub(1)), time };
        let shapes = [Plain, Plain, Select, SpawnedSender, SpawnedReceiver, Join, Feed, FirstMessage, SharedSinks];
        // A crowd is what shares state.
        let shape = if clients.count > 1 && random.u8(..3) == 0 { SharedSinks } else { one_of(random, shapes) };
        let events = one_of(random, [0, 20, LONG_FEED]);
        // A crowd gets only small events in a long feed, so that its plans stay cheap.
        let large_event = if clients.count > 1 && events == LONG_FEED { SMALL } else { 10_000 };
        let goodbye_at = one_of(random, [millis(750), millis(5_750), millis(35_750)]);
        let elsewhere = one_of(random, [Elsewhere::Callback, Elsewhere::SpawnedTasks, Elsewhere::Everything]);
        Self {
            greets: random.bool(),
            start: one_of(random, [Duration::ZERO, Duration::ZERO, millis(200), seconds(3), seconds(20)]),
            shape,
            work: one_of(random, [Work::Fast, slow, stalled]),
            answer: one_of(random, [Answer::Nothing, Answer::Short, Answer::Short, Answer::Echo]),
            leaves_at_failed_send: random.u8(..4) > 0,
            events,
            event_bytes: one_of(random, [SMALL, large_event]),
            event_interval: one_of(random, [Duration::ZERO, millis(110), millis(110), millis(3_100)]),
            goodbye_at: (random.u8(..4) == 0).then_some(goodbye_at),
            elsewhere: if random.bool() { elsewhere } else { Elsewhere::Nothing },
        }
    }

    pub(crate) fn work_for(&self, number: u32) -> Duration {
        match self.work {
            Work::Slow(time) => time,
            Work::Stalled { at, time } if at == number => time,
            Work::Fast | Work::Stalled { .. } => Duration::ZERO,
        }
    }
}

impl Clients {
    fn generate(random: &mut Rng) -> Self {
        use Leaving::*;
        let count = if random.u8(..8) == 0 { CROWD } else { 1 };
        let message_bytes = one_of(random, [SMALL, SMALL, LARGE, HUGE]);
        // A crowd sends fewer large messages, so that its plans stay cheap.
        let most = if count > 1 && message_bytes > SMALL { 8 } else { 50 };
        let few = random.u32(..4);
        let many = random.u32(..=most);
        Self {
            count,
            messages: one_of(random, [few, many, many]),
            message_bytes,
            interval: one_of(random, [Duration::ZERO, millis(5), millis(400)]),
            reading: one_of(random, [Reading::Fast, Reading::Fast, Reading::Slow, Reading::Never]),
            leaving: one_of(random, [Close, Close, HangUp, Reset, Silence, Silence]),
            leave_at: one_of(random, [millis(25), millis(25), millis(2_525), millis(30_525)]),
        }
    }
}

/// A plain loop that answers each message at once.
impl Default for Callback {
    fn default() -> Self {
        Self {
            greets: false,
            start: Duration::ZERO,
            shape: Shape::Plain,
            work: Work::Fast,
            answer: Answer::Short,
            leaves_at_failed_send: true,
            events: 0,
            event_bytes: SMALL,
            event_interval: millis(110),
            goodbye_at: None,
            elsewhere: Elsewhere::Nothing,
        }
    }
}

/// One client that sends five small messages, and stays.
impl Default for Clients {
    fn default() -> Self {
        Self {
            count: 1,
            messages: 5,
            message_bytes: SMALL,
            interval: Duration::ZERO,
            reading: Reading::Fast,
            leaving: Leaving::Silence,
            leave_at: millis(25),
        }
    }
}

fn one_of<T, const N: usize>(random: &mut Rng, choices: [T; N]) -> T {
    random.choice(choices).expect("a choice")
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stream = match self.stream {
            StreamKind::Tcp => "plain TCP",
            StreamKind::StaysWithAxum => "a stream that stays with axum",
            StreamKind::Http2 => "HTTP/2",
        };
        let observer = if self.is_observed { "an" } else { "no" };
        write!(f, "{}\n{}\nThey talk over {stream}, with {observer} observer. ", self.callback, self.clients)?;
        match self.end {
            End::Never => write!(f, "The program does not stop."),
            End::Signal(at) => write!(f, "A signal comes at {at:?}."),
            End::OwnFuture(at) => write!(f, "The program's own future begins a drain at {at:?}."),
            End::OwnShutdown(at) => {
                write!(f, "The program cancels its token at {at:?}, awaits its callbacks, and drains.")
            }
            End::Return(at) => write!(f, "The program returns at {at:?}, without a drain."),
        }
    }
}

impl fmt::Display for Callback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { start, events, event_bytes, event_interval, .. } = self;
        let greets = if self.greets { "greets, " } else { "" };
        let shape = match self.shape {
            Shape::Plain => "receives in a plain loop",
            Shape::Select => "receives in a `select!` with a pattern",
            Shape::SpawnedSender => "receives, while a spawned task sends",
            Shape::SpawnedReceiver => "sends, while a spawned task receives",
            Shape::Join => "receives and sends in a `join!`",
            Shape::Feed => "never receives",
            Shape::FirstMessage => "receives only a first message",
            Shape::SharedSinks => "receives, and sends through a map of all sinks",
        };
        write!(f, "The callback {greets}waits {start:?}, and {shape}. ")?;
        match self.work {
            Work::Fast => write!(f, "It stores each message at once, ")?,
            Work::Slow(time) => write!(f, "It stores each message in {time:?}, ")?,
            Work::Stalled { at, time } => write!(f, "Its store stalls for {time:?} at message {at}, ")?,
        }
        let answer = match self.answer {
            Answer::Nothing => "does not answer",
            Answer::Short => "answers briefly",
            Answer::Echo => "echoes it",
        };
        let failure = if self.leaves_at_failed_send { "leaves at" } else { "goes on after" };
        write!(f, "and it {answer}. It {failure} a failed send.")?;
        if self.shape != Shape::Plain && *events > 0 {
            write!(f, " It sends {events} events of {event_bytes} bytes, one each {event_interval:?}.")?;
        }
        if let Some(at) = self.goodbye_at {
            write!(f, " It says goodbye and closes at {at:?}.")?;
        }
        match self.elsewhere {
            Elsewhere::Nothing => Ok(()),
            Elsewhere::Callback => write!(f, " It runs on other threads."),
            Elsewhere::SpawnedTasks => write!(f, " Its tasks run on other threads."),
            Elsewhere::Everything => write!(f, " It and its tasks run on other threads."),
        }
    }
}

impl fmt::Display for Clients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { count, messages, message_bytes, interval, leave_at, .. } = self;
        let who =
            if *count == 1 { "One client".to_owned() } else { format!("Each of {count} clients in a small budget") };
        let reads = match self.reading {
            Reading::Fast => "reads fast",
            Reading::Slow => "reads slowly",
            Reading::Never => "never reads",
        };
        write!(f, "{who} sends {messages} messages of {message_bytes} bytes, {interval:?} apart, and {reads}. ")?;
        match self.leaving {
            Leaving::Close => write!(f, "It then sends a Close, not before {leave_at:?}."),
            Leaving::HangUp => write!(f, "It closes its socket at {leave_at:?}."),
            Leaving::Reset => write!(f, "It resets its connection at {leave_at:?}."),
            Leaving::Silence => write!(f, "It then stays silent."),
        }
    }
}
