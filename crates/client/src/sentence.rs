//! `Debug` output of errors as a sentence.

/// Implements `Debug` as the error message with its causes, because `fn main() -> Result<(), E>` prints `Debug`.
#[doc(hidden)]
#[macro_export]
macro_rules! debug_as_sentence {
    ($($error:ty),+ $(,)?) => {$(
        impl std::fmt::Debug for $error {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                $crate::sentence::write(f, self)
            }
        }
    )+};
}

/// Writes the error message, then the messages of its sources that it does not contain already.
///
/// # Errors
/// Errors of the formatter.
pub fn write(f: &mut std::fmt::Formatter<'_>, error: &dyn std::error::Error) -> std::fmt::Result {
    let mut message = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        let cause = error.to_string();
        if !message.contains(&cause) {
            message = format!("{message}: {cause}");
        }
        source = error.source();
    }
    f.write_str(&message)
}
