//! The limits of a recorder.

use wingbeat_transport::observer::Redaction;

/// Options for how much traffic the inspector records and which secrets it masks.
///
/// When the inspector reaches a limit, it drops the oldest frames and counts them.
#[derive(Clone, Debug)]
pub struct RecorderOptions {
    pub(crate) max_bytes: usize,
    pub(crate) max_connection_bytes: usize,
    pub(crate) max_connection_frames: usize,
    pub(crate) max_payload_bytes: usize,
    pub(crate) max_message_bytes: usize,
    pub(crate) max_connections: usize,
    pub(crate) sample: u32,
    pub(crate) redaction: Option<Redaction>,
}

impl RecorderOptions {
    /// Sets the total memory limit for all frames and handshakes, in bytes. Default: 64 MiB.
    ///
    /// Handshakes may take half of it, or 1 MiB if that is more. Above that, the inspector acts as it does at the
    /// [connection limit](Self::with_max_connections). Each open connection needs additional memory for any unfinished
    /// message and for compression context takeover.
    #[must_use]
    pub fn with_max_bytes(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    /// Sets the memory limit for the frames of one connection, in bytes. Default: 8 MiB.
    #[must_use]
    pub fn with_max_connection_bytes(self, max_connection_bytes: usize) -> Self {
        Self { max_connection_bytes, ..self }
    }

    /// Sets how many frames are stored for each connection. Default: 100,000.
    #[must_use]
    pub fn with_max_connection_frames(self, max_connection_frames: usize) -> Self {
        Self { max_connection_frames, ..self }
    }

    /// Sets the largest stored payload, in bytes. Default: 256 KiB. The inspector truncates longer payloads.
    #[must_use]
    pub fn with_max_payload_bytes(self, max_payload_bytes: usize) -> Self {
        Self { max_payload_bytes, ..self }
    }

    /// Sets the largest message that the inspector reassembles from fragments or decompresses, in bytes. Default: 8
    /// MiB. For a longer message, it shows only the frames.
    #[must_use]
    pub fn with_max_message_bytes(self, max_message_bytes: usize) -> Self {
        Self { max_message_bytes, ..self }
    }

    /// Sets how many connections are stored, including closed ones. Default: 10,000. At the limit, the inspector
    /// removes the oldest closed connection. If all are open, it does not record new ones.
    #[must_use]
    pub fn with_max_connections(self, max_connections: usize) -> Self {
        Self { max_connections, ..self }
    }

    /// Records only one of every `sample` connections. Default: 1, which records all.
    #[must_use]
    pub fn with_sample(self, sample: u32) -> Self {
        Self { sample, ..self }
    }

    /// Sets which secrets to mask in handshakes and payloads. Default: common names such as `token` and `password`.
    /// [`Inspector::of_server`](crate::Inspector::of_server) adds your application's own names. Pass `None` to show
    /// everything.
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
