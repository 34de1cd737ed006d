//! How the process exits on each operating system.

/// Whether [`std::process::exit`] ends the process without calling the handlers of `at_exit`. The end of `main` always
/// calls them.
pub(super) const EXIT_SKIPS_HANDLERS: bool = cfg!(windows);
