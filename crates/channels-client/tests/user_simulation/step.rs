//! The steps of a schedule. A step that the manual does not allow at its time does nothing, so every list is valid.

use std::fmt;

use wingbeat_base::SeededRandom;

#[derive(Clone, Copy)]
pub(super) enum Step {
    /// Lets this many milliseconds pass.
    Wait(u64),
    Application(Action),
    World(Event),
}

/// What the application does. The numbers name topics.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    Join(usize),
    /// Joins with a function that needs a while for the payload.
    JoinSlowly(usize),
    /// Joins first, if necessary.
    Push(usize),
    Leave(usize),
    /// Joins with a second channel, without leaving the first.
    JoinTwice(usize),
    /// Replaces the channel's callback with a new one.
    Relisten(usize),
    /// Waits until the socket is open or disconnected.
    AwaitOpen,
    Reauth,
    Disconnect,
    Reconnect,
    /// Leaves all channels, and disconnects.
    LogOut,
    /// After a logout, the other user logs in: `reauth` and `reconnect`, without a wait.
    LogIn,
    /// Leaves all channels, calls `reauth` for the other user, and waits until the socket has the new token.
    Switch,
    /// The same, but keeps the channels unless a future of theirs is pending.
    SwitchAndKeepChannels,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    /// From now on, the backend answers requests for a token in this way.
    Backend(Behaviour),
    /// Whether the token function uses its cache when it may.
    Cache(bool),
    /// The server needs this many milliseconds for a handshake, and for each message.
    Latency(u64),
    Cut,
    ServerDown,
    ServerUp,
    /// The server says that the token expires in this many seconds.
    Expiring(u64),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Behaviour {
    Works,
    /// After this many milliseconds, gives the token of the user who was logged in at the call.
    AnswersLate(u64),
    /// Waits this many milliseconds, and only then looks who is logged in.
    AsksLate(u64),
    /// As `AnswersLate`, but fills the cache even if the client drops the call.
    Detached(u64),
    FailsOnce,
    Fails,
    Hangs,
}

impl Step {
    /// The steps that end all faults.
    pub(super) const REPAIRS: [Self; 3] =
        [Self::World(Event::Backend(Behaviour::Works)), Self::World(Event::Latency(3)), Self::World(Event::ServerUp)];

    pub(super) fn random(random: &mut SeededRandom) -> Self {
        match random.index(10) {
            0..3 => Self::Wait(pick(random, &[1, 17, 17, 130, 130, 1_100, 1_100, 6_100, 12_700, 23_000])),
            3..8 => Self::Application(Action::random(random)),
            _ => Self::World(Event::random(random)),
        }
    }
}

impl Action {
    fn random(random: &mut SeededRandom) -> Self {
        let topic = random.index(2);
        match random.index(24) {
            0 => Self::Join(topic),
            1..3 => Self::JoinSlowly(topic),
            3..8 => Self::Push(topic),
            8 => Self::Leave(topic),
            9 => Self::Reauth,
            10 => Self::Disconnect,
            11 => Self::Reconnect,
            12..14 => Self::LogOut,
            14..18 => Self::LogIn,
            18 => Self::Switch,
            19 => Self::SwitchAndKeepChannels,
            20 => Self::JoinTwice(topic),
            21 => Self::Relisten(topic),
            _ => Self::AwaitOpen,
        }
    }
}

impl Event {
    fn random(random: &mut SeededRandom) -> Self {
        use Behaviour::{AnswersLate, AsksLate, Detached, Fails, FailsOnce, Hangs, Works};

        let millis = pick(random, &[47, 1_900, 14_300]);
        match random.index(14) {
            0..2 => Self::Backend(Works),
            2..6 => Self::Backend(pick(
                random,
                &[AnswersLate(millis), AsksLate(millis), Detached(millis), FailsOnce, Fails, Hangs],
            )),
            6 => Self::Cache(random.chance(70)),
            7 => Self::Latency(pick(random, &[3, 71, 830])),
            8..10 => Self::Cut,
            10 => pick(random, &[Self::ServerDown, Self::ServerUp]),
            11 => Self::ServerUp,
            _ => Self::Expiring(pick(random, &[150, 10])),
        }
    }
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wait(millis) => write!(f, "Wait({millis})"),
            Self::Application(action) => action.fmt(f),
            Self::World(event) => event.fmt(f),
        }
    }
}

fn pick<T: Copy>(random: &mut SeededRandom, choices: &[T]) -> T {
    choices[random.index(choices.len())]
}
