//! Finds out how much NATS lets a stream reserve. The permissions in docs/guide/nats.md do not let a node read the
//! limits of its account, and those of the server are hidden from all accounts. So the node asks for less and less,
//! until NATS agrees. A refused request changes nothing.

use std::error::Error;
use std::iter;

use async_nats::jetstream::{self, ErrorCode};

/// The sizes to ask for: `most`, and then four sizes in each power of two while they are above `least`. Nodes with
/// different histories thus find the same size.
///
/// Limits are usually round numbers, and NATS creates no stream while all is reserved. So each size leaves one byte.
pub(crate) fn sizes(most: i64, least: i64) -> impl Iterator<Item = i64> {
    let next = |size: &i64| {
        let shift = (size - 1).checked_ilog2()?.checked_sub(2)?;
        Some((size - 1) >> shift << shift)
    };
    iter::successors(Some(most), next).map(|size| size - 1).take_while(move |size| *size > least)
}

/// Whether NATS has refused a stream or a message for lack of space.
pub(crate) fn is_exceeded(error: &(dyn Error + 'static)) -> bool {
    let codes = [
        ErrorCode::ACCOUNT_RESOURCES_EXCEEDED,
        ErrorCode::CLUSTER_NO_PEERS,
        ErrorCode::INSUFFICIENT_RESOURCES,
        ErrorCode::MEMORY_RESOURCES_EXCEEDED,
        ErrorCode::STORAGE_RESOURCES_EXCEEDED,
        ErrorCode::STREAM_MAX_STREAM_BYTES_EXCEEDED,
    ];
    // A full stream that discards new messages has no code of its own.
    let is_full = |text: &str| text.contains("maximum bytes exceeded") || text.contains("maximum messages exceeded");
    iter::successors(Some(error), |&error| error.source())
        .filter_map(|error| error.downcast_ref::<jetstream::Error>())
        .any(|error| codes.contains(&error.error_code()) || is_full(&error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sizes_fall_in_the_same_steps_from_any_start() {
        assert_eq!(Vec::from_iter(sizes(100, 39)), [99, 95, 79, 63, 55, 47]);
        assert_eq!(Vec::from_iter(sizes(64, 40)), [63, 55, 47]);
        assert_eq!(sizes(i64::MAX, -1).last(), Some(3));
    }
}
