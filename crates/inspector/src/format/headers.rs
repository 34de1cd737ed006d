//! Finds the connections of a file whose frame headers were not recorded.

use std::collections::HashMap;

use crate::record::{Entry, Side};

/// Sets [`lacks_headers`](crate::record::Connection::lacks_headers) for each connection without frame headers.
///
/// The client's first frame decides, because it must have a masking key. A file without the `header` field does not
/// tell whether the headers of the server's frames are real, so those follow the client's.
pub(super) fn mark_missing(entries: &mut [Entry]) {
    let mut lacks_headers = HashMap::new();
    for side in [Side::Client, Side::Server] {
        for entry in &*entries {
            if let Entry::Frame(frame) = entry
                && frame.from == side
            {
                lacks_headers.entry(frame.connection).or_insert(!frame.has_header());
            }
        }
    }
    for entry in entries {
        if lacks_headers.get(&entry.connection()) != Some(&true) {
            continue;
        }
        match entry {
            Entry::Open(connection) => connection.lacks_headers = true,
            Entry::Frame(frame) if frame.mask.is_none() && frame.reserved == 0 => {
                if let Some(message) = &mut frame.message {
                    message.wire_bytes = message.wire_bytes.saturating_sub(frame.header_bytes.into());
                }
                frame.header_bytes = 0;
            }
            Entry::Frame(_) | Entry::Violation { .. } | Entry::End { .. } => {}
        }
    }
}
