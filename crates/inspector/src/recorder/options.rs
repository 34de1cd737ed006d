//! The limits of a recorder.

use wingbeat_transport::observer::Redaction;

/// What a [`Recorder`](super::Recorder) stores, and which secrets it masks. At a limit, the oldest frames are removed
/// and [counted](crate::record::Connection::forgotten_frames).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RecorderOptions {
    /// The memory for all frames and handshakes together, in bytes. Handshakes may take half of it, or 1 MiB if that is
    /// more; beyond it, the same happens as at [`max_connections`](Self::max_connections). Default: 64 MiB.
    ///
    /// An open connection also needs memory for a message that has not ended, and for context takeover.
    pub max_bytes: usize,
    /// The memory for the frames of one connection, in bytes. Default: 8 MiB.
    pub max_connection_bytes: usize,
    /// The number of frames per connection. Default: 100,000.
    pub max_connection_frames: usize,
    /// The largest stored payload, in bytes. Longer ones are cut. Default: 256 KiB.
    pub max_payload_bytes: usize,
    /// The largest message that is joined from fragments or inflated, in bytes. For longer ones only the frames are
    /// shown. Default: 8 MiB.
    pub max_message_bytes: usize,
    /// The number of connections, including closed ones. At the limit the oldest closed connection is removed. If all
    /// are open, new ones are [not recorded](super::Recorder::unrecorded). Default: 10,000.
    pub max_connections: usize,
    /// Records only one of this many connections. Default: 1, all connections.
    pub sample: u32,
    /// Which secrets to mask in handshakes and payloads; `None` shows everything. Default: the usual names, such as
    /// `token` and `password`. [`Inspector::of_server`](crate::Inspector::of_server) adds those of the application.
    pub redaction: Option<Redaction>,
}

impl RecorderOptions {
    /// Sets the memory for all frames and handshakes together, in bytes.
    #[must_use]
    pub fn with_max_bytes(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    /// Sets the memory for the frames of one connection, in bytes.
    #[must_use]
    pub fn with_max_connection_bytes(self, max_connection_bytes: usize) -> Self {
        Self { max_connection_bytes, ..self }
    }

    /// Sets the number of frames per connection.
    #[must_use]
    pub fn with_max_connection_frames(self, max_connection_frames: usize) -> Self {
        Self { max_connection_frames, ..self }
    }

    /// Sets the largest stored payload, in bytes.
    #[must_use]
    pub fn with_max_payload_bytes(self, max_payload_bytes: usize) -> Self {
        Self { max_payload_bytes, ..self }
    }

    /// Sets the number of connections, including closed ones.
    #[must_use]
    pub fn with_max_connections(self, max_connections: usize) -> Self {
        Self { max_connections, ..self }
    }

    /// Records only one of `sample` connections.
    #[must_use]
    pub fn with_sample(self, sample: u32) -> Self {
        Self { sample, ..self }
    }

    /// Sets which secrets to mask; `None` shows everything.
    #[must_use]
    pub fn with_redaction(self, redaction: Option<Redaction>) -> Self {
        Self { redaction, ..self }
    }
}

impl Default for RecorderOptions {
    fn default() -> Self {
        Self {
            max_bytes: 64 << 20,
            max_connection_bytes: 8 << 20,
            max_connection_frames: 100_000,
            max_payload_bytes: 256 << 10,
            max_message_bytes: 8 << 20,
            max_connections: 10_000,
            sample: 1,
            redaction: Some(Redaction::default()),
        }
    }
}
