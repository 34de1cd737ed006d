//! What the application's current call waits for, and who reads the input between its calls.

use super::deadlines::InputUse;

/// What a call waits for. Except for `OneWrite`, the wait is also over when input waits to be taken, or when the
/// connection has ended.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    /// Input for the application.
    Input,
    /// The operating system has the output up to this position.
    Written { until: u64 },
    /// The end of the connection. The caller discards the input.
    End,
    /// Nothing: the call writes what the stream accepts now, and does not read.
    OneWrite,
}

impl Goal {
    #[inline]
    pub(crate) const fn input_use(self) -> InputUse {
        match self {
            Self::End => InputUse::Discarded,
            Self::Input | Self::Written { .. } | Self::OneWrite => InputUse::Received,
        }
    }
}

/// The state of the input buffer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Backlog {
    /// At most a part of a frame. Only now does the client read, and only now can it tell that the server is silent.
    Empty,
    /// Bytes that the parser has not seen. The application or a flush must take them before the next read.
    Unparsed,
}

/// Who reads the input, and so finds and answers the server's Pings.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reader {
    /// The application has asked for input since the last flush, so the next flush saves the system call for a read.
    Application,
    /// The application may only be sending. The next flush also reads the input that has arrived.
    Flush,
}

impl Reader {
    /// A flush has written its output. Returns whether it must read, too.
    #[inline]
    pub(crate) fn handle_flushed(&mut self) -> bool {
        std::mem::replace(self, Self::Flush) == Self::Flush
    }
}
