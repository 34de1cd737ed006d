//! Inflates a message while it arrives (RFC 7692 §7.2.2). The limits on size and ratio count all parts of the message
//! so far. The end of the inflated data is kept, because the next part may refer to it.

use alloc::vec::Vec;

use super::codec::{END, InflateError, Inflater};
use super::contexts::remember;
use super::{DeflateConfig, DeflatePool};
use crate::error::ProtocolError;

/// A compressed message that is incomplete.
#[derive(Debug)]
pub(crate) struct InflateStream {
    inflater: Inflater,
    /// The last inflated data, at most `window_bytes`; with context takeover also that of earlier messages. zlib drops
    /// its own copy at a final block, but the next part may still refer to this data (RFC 7692 §7.2.3.5).
    window: Vec<u8>,
    window_bytes: usize,
    deflated_bytes: usize,
    inflated_bytes: usize,
    /// Whether the input so far ends exactly at the end of a DEFLATE block that is marked as final.
    is_whole: bool,
}

impl InflateStream {
    /// Begins to inflate a message that may refer to `history`, with a decompressor from the pool.
    pub(crate) fn new(pool: &mut DeflatePool, history: Vec<u8>, window_bytes: usize) -> Result<Self, ProtocolError> {
        let mut inflater = pool.take_inflater();
        inflater.restart(&history, &[]).map_err(|_| ProtocolError::InvalidDeflate)?;
        Ok(Self { inflater, window: history, window_bytes, deflated_bytes: 0, inflated_bytes: 0, is_whole: false })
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
        let ratio_bytes = config.ratio_limit(self.deflated_bytes);
        let too_big = if max_message_bytes <= ratio_bytes {
            ProtocolError::MessageTooBig { limit: max_message_bytes }
        } else {
            ProtocolError::RatioTooHigh { limit: config.max_ratio() }
        };
        let space = max_message_bytes.min(ratio_bytes).checked_sub(self.inflated_bytes).ok_or(too_big)?;
        let inflated = self.inflate(part, is_final, space).map_err(|error| match error {
            InflateError::Invalid => ProtocolError::InvalidDeflate,
            InflateError::TooBig => too_big,
        })?;
        self.inflated_bytes = self.inflated_bytes.saturating_add(inflated.len());
        remember(&mut self.window, &inflated, self.window_bytes);
        Ok(inflated)
    }

    fn inflate(&mut self, part: &[u8], is_final: bool, space: usize) -> Result<Vec<u8>, InflateError> {
        let mut inflated = Vec::new();
        if !part.is_empty() {
            if self.is_whole {
                self.inflater.restart(&self.window, &[])?;
            }
            self.is_whole = self.inflater.inflate_part(&self.window, part, space, &mut inflated)?;
        }
        // A message without any compressed bytes counts as empty, as in [`Inflater::inflate`], so it needs no `END`.
        if is_final && !self.is_whole && self.deflated_bytes > 0 {
            self.is_whole = self.inflater.inflate_part(&self.window, &END, space, &mut inflated)?;
            if !self.is_whole {
                return Err(InflateError::Invalid);
            }
        }
        if inflated.len() > space {
            return Err(InflateError::TooBig);
        }
        Ok(inflated)
    }

    /// Gives the decompressor back to the pool. Returns the end of the inflated data, to which later messages may
    /// refer.
    pub(crate) fn finish(self, pool: &mut DeflatePool) -> Vec<u8> {
        pool.give_inflater(self.inflater);
        self.window
    }
}
