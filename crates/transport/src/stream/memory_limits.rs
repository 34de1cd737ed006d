//! The limits of an in-memory connection.

/// Limits on how much an in-memory connection can queue in each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimits {
    pub(crate) max_bytes: usize,
    pub(crate) max_messages: usize,
    pub(crate) max_unread_bytes: usize,
}

impl Default for MemoryLimits {
    fn default() -> Self {
        Self { max_bytes: 64 << 10, max_messages: 1024, max_unread_bytes: 64 << 10 }
    }
}

impl MemoryLimits {
    setters! {
        /// Sets how many bytes and messages may wait for the client. Default: 64 KiB and 1,024 messages. Further
        /// messages wait in the connection's [output queue](crate::SocketOptions::with_max_output).
        ///
        /// The last write of the worker may exceed `max_bytes` by up to 16 KiB, or by the message that it completes.
        fn with_max_waiting(max_bytes: usize, max_messages: usize);
        /// Sets how many bytes from the client can wait for the worker.
        ///
        /// Default: 64 KiB. The last message can exceed the limit by any amount. After that, sending fails with
        /// [`SendError::NoRoom`](crate::SendError::NoRoom).
        fn with_max_unread_bytes(max_unread_bytes: usize);
    }
}
