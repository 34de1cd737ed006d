//! Errors for cargo features that a build has left out. The options and commands of such a feature still exist, and
//! fail with the feature's name. If an option were removed, the program would silently ignore its environment variable.

use crate::exit::Failure;

/// The error for an option or a command that needs `feature`.
#[allow(dead_code, reason = "a build with all features misses none")]
pub(crate) fn missing(what: &str, feature: &str) -> Failure {
    Failure::input(format!(
        "{what} is not available: this program was built without the feature {feature}; \
         build it with --features {feature}"
    ))
}
