//! The compression state of a connection with context takeover (RFC 7692 §7.1.1): the compressor of this side, and the
//! end of the data from the peer. Each inflated message must be added to this history, because the next one may refer
//! to it.

use alloc::vec::Vec;

use super::budget::DeflateGrant;
use super::deflater::Deflater;

/// The compression state of one connection. It exists only with context takeover.
#[derive(Debug, Default)]
pub(crate) struct TakeoverState {
    /// The compressor of this side; `None` until the first compressed message.
    pub(crate) deflater: Option<Deflater>,
    /// The end of the inflated data from the peer, at most its window. This is all that the next message may refer to,
    /// so the decompressor itself can be shared.
    pub(crate) history: Vec<u8>,
    /// Returns the reserved memory to the budget when this state is dropped.
    _grant: Option<DeflateGrant>,
}

impl TakeoverState {
    pub(crate) fn new(grant: Option<DeflateGrant>) -> Self {
        Self { deflater: None, history: Vec::new(), _grant: grant }
    }

    /// Appends `message` to the history, of which at most the last `window_bytes` are kept.
    pub(crate) fn remember(&mut self, message: &[u8], window_bytes: usize) {
        remember(&mut self.history, message, window_bytes);
    }
}

/// Appends the end of `message` to `history`, of which at most the last `window_bytes` are kept.
pub(crate) fn remember(history: &mut Vec<u8>, message: &[u8], window_bytes: usize) {
    let message = &message[message.len().saturating_sub(window_bytes)..];
    let excess = (history.len() + message.len()).saturating_sub(window_bytes);
    history.drain(..excess);
    if history.capacity() < history.len() + message.len() {
        // Double the capacity, but never beyond the window size: the budget has reserved no more memory than that.
        let wanted = (history.len() + message.len()).max(history.capacity() * 2).min(window_bytes);
        history.reserve_exact(wanted - history.len());
    }
    history.extend_from_slice(message);
}
