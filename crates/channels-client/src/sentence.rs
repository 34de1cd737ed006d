//! The `Debug` form of errors as a sentence.

/// Implements `Debug` as the error message with its causes, because `fn main() -> Result<(), E>` prints `Debug`.
macro_rules! debug_as_sentence {
    ($($error:ty),+) => {$(
        impl std::fmt::Debug for $error {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                wingbeat_phoenix::write_sentence(self, f)
            }
        }
    )+};
}

pub(crate) use debug_as_sentence;
