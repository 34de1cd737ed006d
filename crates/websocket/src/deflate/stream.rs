//! Inflates a message while it arrives (RFC 7692 §7.2.2). The limits on size and ratio count all parts of the message
//! so far.

use alloc::vec::Vec;

use super::contexts::remember;
use super::inflater::Inflater;
use super::{DeflateConfig, DeflatePool};
use crate::error::ProtocolError;

/// A compressed message that is incomplete.
#[derive(Debug)]
pub(crate) struct InflateStream {
    inflater: Inflater,
    /// The size of the peer's window.
    window_bytes: usize,
    deflated_bytes: usize,
    inflated_bytes: usize,
}

impl InflateStream {
    /// Begins to inflate a message that may refer to `history`, with a decompressor from the pool.
    pub(crate) fn new(pool: &mut DeflatePool, history: Vec<u8>, window_bytes: usize) -> Result<Self, ProtocolError> {
        let mut inflater = pool.take_inflater();
        inflater.begin(&history).map_err(|_| ProtocolError::InvalidDeflate)?;
        Ok(Self { inflater, window_bytes, deflated_bytes: 0, inflated_bytes: 0 })
    }

    /// Inflates the next `part` of the message.
    pub(crate) fn push(
        &mut self,
        part: &[u8],
        is_final: bool,
        max_message_bytes: usize,
        config: &DeflateConfig,
    ) -> Result<Vec<u8>, ProtocolError> {
        self.deflated_bytes = self.deflated_bytes.saturating_add(part.len());
        let (max_bytes, too_big) = config.inflation_limit(self.deflated_bytes, max_message_bytes);
        let space = max_bytes.checked_sub(self.inflated_bytes).ok_or(too_big)?;
        let inflated =
            self.inflater.inflate(part, is_final, space).map_err(|error| error.into_protocol_error(too_big))?;
        self.inflated_bytes = self.inflated_bytes.saturating_add(inflated.len());
        Ok(inflated)
    }

    /// Gives the decompressor back to the pool. Returns the end of the inflated data, to which later messages may
    /// refer.
    pub(crate) fn finish(self, pool: &mut DeflatePool) -> Vec<u8> {
        let mut history = Vec::new();
        remember(&mut history, self.inflater.window(), self.window_bytes);
        pool.give_inflater(self.inflater);
        history
    }
}
