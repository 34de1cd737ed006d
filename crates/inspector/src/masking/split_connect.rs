//! Masks the credentials of an MQTT CONNECT that spans several messages. In Node, MQTT.js sends each field of a packet
//! as a separate message, so the password arrives with nothing that identifies it.

use std::ops::Range;

use super::mqtt::{self, CONNECT};
use super::{STAR, union};
use crate::decode::ByteCursor;

/// The search ends after this many bytes, even if the packet is longer.
const MAX_BYTES: usize = 16 << 10;

/// The beginning of a client's binary messages, for as long as it may be an incomplete CONNECT.
#[derive(Default)]
pub(crate) struct SplitConnect {
    received: Vec<u8>,
    is_over: bool,
}

impl SplitConnect {
    /// Takes the client's next binary message, and returns the parts of it that are credentials.
    pub(crate) fn handle_message(&mut self, message: &[u8]) -> Vec<Range<usize>> {
        if self.is_over || message.is_empty() {
            return Vec::new();
        }
        let offset = self.received.len();
        if offset == 0 && message[0] != CONNECT {
            self.is_over = true;
            return Vec::new();
        }
        self.received.extend_from_slice(message);
        let mut secrets = Vec::new();
        mqtt::find_credentials(&self.received, &mut secrets);
        if self.is_complete() || self.received.len() > MAX_BYTES {
            *self = Self { received: Vec::new(), is_over: true };
        }
        let ranges = secrets.into_iter().map(|secret| secret.range);
        let parts = ranges.map(|range| range.start.saturating_sub(offset)..range.end.saturating_sub(offset));
        parts.filter(|range| !range.is_empty()).collect()
    }

    /// Masks the credentials in the client's next binary message. Returns their parts, combined with `masked`.
    pub(crate) fn mask(&mut self, message: &mut [u8], masked: &[Range<usize>]) -> Vec<Range<usize>> {
        let credentials = self.handle_message(message);
        fill_with_stars(message, &credentials);
        union(credentials, masked)
    }

    fn is_complete(&self) -> bool {
        let mut input = ByteCursor(&self.received[1..]);
        let length = input.varint(4);
        length.is_some_and(|length| input.0.len() as u64 >= length)
    }
}

/// Overwrites these parts of `payload`.
pub(crate) fn fill_with_stars(payload: &mut [u8], ranges: &[Range<usize>]) {
    for range in ranges {
        payload[range.clone()].fill(STAR);
    }
}
