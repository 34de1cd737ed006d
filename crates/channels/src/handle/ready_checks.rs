//! The conditions that an application adds to the readiness of its node.

use std::fmt;

use parking_lot::Mutex;

/// The checks that have not succeeded yet.
#[derive(Default)]
pub(crate) struct ReadyChecks(Mutex<Vec<Box<dyn Fn() -> bool + Send>>>);

impl ReadyChecks {
    pub(crate) fn add(&self, check: impl Fn() -> bool + Send + 'static) {
        self.0.lock().push(Box::new(check));
    }

    /// Whether each check has succeeded, now or in an earlier call.
    pub(super) fn have_succeeded(&self) -> bool {
        let mut checks = self.0.lock();
        checks.retain(|check| !check());
        checks.is_empty()
    }
}

impl fmt::Debug for ReadyChecks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadyChecks").finish_non_exhaustive()
    }
}
