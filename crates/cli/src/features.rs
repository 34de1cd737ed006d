//! Cargo features that a build has left out. Their options and commands stay, and fail with the name of the feature:
//! the program would ignore the variable of an option that it does not know.

use crate::exit::Failure;

/// The error for an option or a command that needs `feature`.
#[allow(dead_code, reason = "a build with all features misses none")]
pub(crate) fn missing(what: &str, feature: &str) -> Failure {
    Failure::input(format!(
        "{what} is not available: this program was built without the feature {feature}; \
         build it with --features {feature}"
    ))
}
