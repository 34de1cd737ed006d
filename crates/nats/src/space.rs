//! How much NATS lets a stream reserve. A user may be allowed to read the limits of its account. Those of the server
//! show only when NATS refuses a size.

use std::error::Error;
use std::iter;

use async_nats::jetstream::stream::StorageType;
use async_nats::jetstream::{self, ErrorCode};
use serde_json::Value;

/// After a refusal, a node leaves the stream at least this size, in bytes.
const MIN_BYTES: i64 = 128 << 10;

/// A size that even a small account has for each replica, in bytes.
const SAFE_BYTES: i64 = 8 << 20;

/// The storage that an account has for each replica of a stream. `None` stands for no limit, or an unknown one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Space {
    /// The largest size of the stream, if the account had no other streams.
    pub(crate) max_bytes: Option<i64>,
    /// The bytes that no stream has reserved yet. Only set where NATS may [overbook](may_overbook) the account.
    pub(crate) free_bytes: Option<i64>,
}

impl Space {
    /// Reads `account`, the answer to `$JS.API.INFO`.
    pub(crate) fn new(account: &Value, storage: StorageType, replicas: usize) -> Self {
        let replicas = replicas.max(1);
        // The limits of a tier are for one replica. Without tiers, each replica counts.
        let (tier, copies) = match account["tiers"].get(format!("R{replicas}")) {
            Some(tier) => (tier, 1),
            None => (account, i64::try_from(replicas).unwrap_or(i64::MAX)),
        };
        let [total, of_stream, reserved] = match storage {
            StorageType::File => ["max_storage", "storage_max_stream_bytes", "reserved_storage"],
            StorageType::Memory => ["max_memory", "memory_max_stream_bytes", "reserved_memory"],
        };
        // One byte stays free, because NATS creates no other stream while all is reserved.
        let limit = |name| tier["limits"][name].as_i64().filter(|bytes| *bytes > 0).map(|bytes| (bytes - 1) / copies);
        // NATS reports the reserved bytes without replicas. This assumes that all streams have the same number of
        // replicas, unless they would then not fit into the account.
        let total_bytes = limit(total);
        let free_bytes = match (total_bytes, tier[reserved].as_i64()) {
            (Some(total), Some(reserved)) if copies > 1 && total >= reserved => Some(total - reserved),
            _ => None,
        };
        let lowest_limit = [total_bytes, limit(of_stream)].into_iter().flatten().min();
        Self {
            // Half of a multiple of 10 converts to a share of the log and back without rounding.
            max_bytes: lowest_limit.map(|bytes| bytes / 10 * 10),
            free_bytes,
        }
    }
}

/// Whether NATS may grant a size that the account has for only one of the replicas. It then refuses all new streams,
/// and every change of this one, even a smaller size.
pub(crate) fn may_overbook(nats: &async_nats::Client, replicas: usize) -> bool {
    replicas > 1 && nats.is_server_compatible(2, 10, 0) && !nats.is_server_compatible(2, 15, 0)
}

/// The size to ask for after NATS has refused `refused`. The node keeps half of it, so this returns `None` if that half
/// is no more than the `current` size. A restart therefore leaves the stream as it is.
///
/// With `may_overbook`, the first half that NATS granted would always be too large, so the size drops to a safe one.
pub(crate) fn smaller(refused: i64, current: i64, may_overbook: bool) -> Option<i64> {
    // Another node may just have got `refused`, and kept half. NATS confirms a request to create a stream that exists
    // with the same size, so without the added byte, this node would halve that stream a second time.
    let half = refused / 2 + 1;
    let size = if may_overbook { SAFE_BYTES.min(half) } else { half };
    (size / 2 > current.max(MIN_BYTES)).then_some(size)
}

/// Whether NATS has refused a stream or a message for lack of space.
pub(crate) fn is_exceeded(error: &(dyn Error + 'static)) -> bool {
    iter::successors(Some(error), |&error| error.source()).filter_map(|error| error.downcast_ref()).any(names_space)
}

fn names_space(error: &jetstream::Error) -> bool {
    let text = error.to_string();
    match error.error_code() {
        ErrorCode::ACCOUNT_RESOURCES_EXCEEDED
        | ErrorCode::INSUFFICIENT_RESOURCES
        | ErrorCode::MEMORY_RESOURCES_EXCEEDED
        | ErrorCode::STORAGE_RESOURCES_EXCEEDED
        | ErrorCode::STREAM_MAX_STREAM_BYTES_EXCEEDED => true,
        // A NATS cluster has this one code for each stream that it cannot place, also if a server is offline.
        ErrorCode::CLUSTER_NO_PEERS => text.contains("insufficient storage"),
        // A full stream that discards new messages has no code of its own.
        _ => text.contains("maximum bytes exceeded") || text.contains("maximum messages exceeded"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_with_several_causes_is_a_lack_of_space_only_if_its_text_says_so() {
        for (code, text, expected) in [
            (10005, "no suitable peers for placement, insufficient storage", true),
            (10005, "no suitable peers for placement, peer offline, insufficient storage", true),
            (10005, "no suitable peers for placement, peer offline", false),
            (10005, "no suitable peers for placement, tags not matched ['ssd']", false),
            (10005, "no suitable peers for placement", false),
            (10077, "maximum bytes exceeded", true),
            (10077, "too many open files", false),
            (10047, "insufficient storage resources available", true),
        ] {
            let answer = json!({ "code": 400, "err_code": code, "description": text });
            let error: jetstream::Error = serde_json::from_value(answer).unwrap();
            assert_eq!(is_exceeded(&error), expected, "{text}");
        }
    }

    #[test]
    fn replicas_count_unless_the_account_has_tiers() {
        let flat = json!({ "limits": { "max_storage": 901, "max_memory": 91 }, "reserved_storage": 200 });
        let tiers = json!({ "limits": { "max_storage": 0 }, "tiers": { "R3": flat } });
        let unlimited = json!({ "limits": { "max_storage": -1, "storage_max_stream_bytes": -1 } });
        for (account, storage, replicas, max_bytes, free_bytes) in [
            (&flat, StorageType::File, 1, Some(900), None),
            (&flat, StorageType::File, 3, Some(300), Some(100)),
            (&flat, StorageType::File, 5, Some(180), None),
            (&flat, StorageType::Memory, 3, Some(30), None),
            (&tiers, StorageType::File, 3, Some(900), None),
            (&tiers, StorageType::File, 1, None, None),
            (&unlimited, StorageType::File, 3, None, None),
            (&Value::Null, StorageType::File, 3, None, None),
        ] {
            assert_eq!(Space::new(account, storage, replicas), Space { max_bytes, free_bytes }, "{account}");
        }
    }
}
