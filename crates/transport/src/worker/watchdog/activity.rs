//! The activities of a worker, and their names in the log and in metrics.

/// The work that a worker is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum WorkerActivity {
    /// The worker's own work in a turn, such as TLS and writing.
    Other,
    /// A mount answers a request.
    Request,
    Open,
    Message,
    Info,
    Drained,
    Close,
    /// A job from `Workers::run`.
    Job,
    /// A task continues a callback after an `await`.
    AfterAwait,
    /// Any other task runs, for example that of an HTTP request.
    Task,
}

impl WorkerActivity {
    /// All activities, in the order of their discriminants, because [`ConnectionActivity::unpack`] uses a discriminant
    /// as the index.
    const ALL: [Self; 10] = [
        Self::Other,
        Self::Request,
        Self::Open,
        Self::Message,
        Self::Info,
        Self::Drained,
        Self::Close,
        Self::Job,
        Self::AfterAwait,
        Self::Task,
    ];

    /// Whether this is a callback of a handler.
    pub(super) const fn is_of_handler(self) -> bool {
        !matches!(self, Self::Other | Self::Request | Self::Job | Self::Task)
    }

    /// The name of the callback in the log, and in the metric `wingbeat_slow_turns_total`, on which users' dashboards
    /// depend.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Other => "no callback",
            Self::Request => "handle_request",
            Self::Open => "handle_open",
            Self::Message => "handle_message",
            Self::Info => "handle_info",
            Self::Drained => "handle_drained",
            Self::Close => "handle_close",
            Self::Job => "a job",
            Self::AfterAwait => "code after an await in a callback",
            Self::Task => "a task",
        }
    }
}

/// An activity, and the index of its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionActivity {
    pub(super) activity: WorkerActivity,
    pub(super) index: u32,
}

impl ConnectionActivity {
    /// Packs both fields into one number, so that one atomic store can publish them.
    #[inline]
    pub(super) fn pack(self) -> u64 {
        (self.activity as u64) << 32 | u64::from(self.index)
    }

    pub(super) fn unpack(packed: u64) -> Self {
        Self { activity: WorkerActivity::ALL[(packed >> 32) as usize], index: packed as u32 }
    }
}

/// The name of each connection's handler. The watchdog thread needs this copy, because it cannot access the handlers of
/// a stuck worker.
#[derive(Debug, Default)]
pub(super) struct HandlerNames {
    names: Vec<&'static str>,
    /// For each connection, its index in `names`. Handlers beyond the first 255 names have no name here.
    of_connections: Vec<u8>,
}

impl HandlerNames {
    pub(super) fn set(&mut self, index: u32, name: &'static str) {
        let number = self.names.iter().position(|known| *known == name).unwrap_or(self.names.len());
        if number == self.names.len() && number < usize::from(u8::MAX) {
            self.names.push(name);
        }
        if self.of_connections.len() <= index as usize {
            self.of_connections.resize(index as usize + 1, u8::MAX);
        }
        self.of_connections[index as usize] = number as u8;
    }

    /// The callback with its handler, such as `handle_message of Echo`.
    pub(super) fn describe(&self, ConnectionActivity { activity, index }: ConnectionActivity) -> String {
        if activity.is_of_handler()
            && let Some(&number) = self.of_connections.get(index as usize)
            && let Some(handler) = self.names.get(usize::from(number))
        {
            return format!("{} of {handler}", activity.name());
        }
        activity.name().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_callback_is_named_with_the_present_handler_of_its_connection() {
        let mut names = HandlerNames::default();
        [(3, "Echo"), (1, "Echo"), (3, "Chat")].into_iter().for_each(|(index, name)| names.set(index, name));
        for (activity, index, expected) in [
            (WorkerActivity::Message, 1, "handle_message of Echo"),
            (WorkerActivity::Close, 3, "handle_close of Chat"),
            (WorkerActivity::Request, 3, "handle_request"),
            (WorkerActivity::Info, 2, "handle_info"),
            (WorkerActivity::Task, 1, "a task"),
        ] {
            assert_eq!(
                names.describe(ConnectionActivity::unpack(ConnectionActivity { activity, index }.pack())),
                expected
            );
        }
    }
}
