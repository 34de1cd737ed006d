//! Limits the log lines about dropped packets. Clients and Phoenix nodes can cause the same error without end, so each
//! reason is logged once a minute. Each reason has its own limit, so that a frequent reason does not hide the others.

use std::time::{Duration, Instant};

use wingbeat_base::LogThrottles;

use super::format::BridgeError;

const WARN_EVERY: Duration = Duration::from_secs(60);

/// The most characters of a topic, an event or a module that a log line shows.
const MAX_SHOWN: usize = 128;

/// A log throttle for each reason to drop a packet. A reason is the text of an error without its digits, together with
/// the struct that the error names.
#[derive(Debug)]
pub(super) struct DropThrottles(LogThrottles<(String, String)>);

impl Default for DropThrottles {
    fn default() -> Self {
        Self(LogThrottles::new(WARN_EVERY))
    }
}

impl DropThrottles {
    /// Returns how often `error` has occurred since it was last logged, this time included. Returns `None` if it must
    /// not be logged now.
    pub(super) fn admit(&self, error: &BridgeError, now: Instant) -> Option<u64> {
        let reason = (error.to_string().replace(char::is_numeric, ""), error.module().unwrap_or_default().to_owned());
        Some(self.0.admit_at(reason, now)? + 1)
    }
}

/// The beginning of a name, for a log line.
pub(super) fn shown(name: &str) -> &str {
    name.char_indices().nth(MAX_SHOWN).map_or(name, |(end, _)| &name[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_one_kind_are_different_reasons_unless_only_a_size_differs() {
        let (drops, now) = (DropThrottles::default(), Instant::now());
        let field = |field: &str| BridgeError::Field { module: "S".into(), field: field.into() };
        for error in [
            BridgeError::NoJson("a tuple"),
            BridgeError::NoJson("a pid"),
            field("a"),
            field("b"),
            BridgeError::LongName(300),
        ] {
            assert_eq!(drops.admit(&error, now), Some(1), "{error}");
        }
        assert_eq!(drops.admit(&BridgeError::LongName(4_000), now), None);
    }

    #[test]
    fn each_reason_is_logged_once_a_minute_and_their_number_has_a_limit() {
        let (drops, start) = (DropThrottles::default(), Instant::now());
        let unknown = |number: usize| BridgeError::UnknownStruct(format!("S{number}"));
        assert_eq!([(); 3].map(|()| drops.admit(&unknown(0), start)), [Some(1), None, None]);
        assert_eq!(drops.admit(&BridgeError::NoPacket, start), Some(1));
        assert_eq!((1..1_000).filter_map(|number| drops.admit(&unknown(number), start)).count(), 64 - 2);
        assert_eq!(drops.admit(&unknown(0), start + WARN_EVERY), Some(3));
        assert_eq!(drops.admit(&unknown(999), start + WARN_EVERY), Some(1));
    }
}
