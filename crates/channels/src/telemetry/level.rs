//! Logs at levels that the application configures at run time. The macros of `tracing` need a level that is known at
//! compile time. Callers check [`enabled`] first, so that they neither measure times nor copy data if nothing is
//! logged.

use tracing::Level;

/// Logs at a level that is known only at run time.
macro_rules! log_at {
    ($level:expr, $($fields:tt)+) => {
        match $level {
            tracing::Level::ERROR => tracing::error!($($fields)+),
            tracing::Level::WARN => tracing::warn!($($fields)+),
            tracing::Level::INFO => tracing::info!($($fields)+),
            tracing::Level::DEBUG => tracing::debug!($($fields)+),
            tracing::Level::TRACE => tracing::trace!($($fields)+),
        }
    };
}

/// Opens a span at a level that is known only at run time.
macro_rules! span_at {
    ($level:expr, $($fields:tt)+) => {
        match $level {
            tracing::Level::ERROR => tracing::error_span!($($fields)+),
            tracing::Level::WARN => tracing::warn_span!($($fields)+),
            tracing::Level::INFO => tracing::info_span!($($fields)+),
            tracing::Level::DEBUG => tracing::debug_span!($($fields)+),
            tracing::Level::TRACE => tracing::trace_span!($($fields)+),
        }
    };
}

pub(crate) use {log_at, span_at};

/// Returns `level` if the `tracing` subscriber logs lines of that level; otherwise `None`.
#[inline]
pub(crate) fn enabled(level: Option<Level>) -> Option<Level> {
    let level = level?;
    let is_enabled = match level {
        Level::ERROR => tracing::enabled!(Level::ERROR),
        Level::WARN => tracing::enabled!(Level::WARN),
        Level::INFO => tracing::enabled!(Level::INFO),
        Level::DEBUG => tracing::enabled!(Level::DEBUG),
        Level::TRACE => tracing::enabled!(Level::TRACE),
    };
    is_enabled.then_some(level)
}

#[cfg(test)]
mod tests {
    use tracing::subscriber::{NoSubscriber, with_default};

    use super::*;

    /// Callers check `enabled` first, so that they neither measure times nor copy data if nothing is logged.
    #[test]
    fn ch_a26_nobody_listens() {
        with_default(NoSubscriber::default(), || {
            for level in [Level::ERROR, Level::WARN, Level::INFO, Level::DEBUG, Level::TRACE] {
                assert_eq!(enabled(Some(level)), None);
            }
        });
        assert_eq!(enabled(None), None);
    }
}
