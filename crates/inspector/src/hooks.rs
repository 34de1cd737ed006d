//! Items for Wingbeat's other crates. They may change in any release.

use crate::format::{self, ReadError, Recording};

/// The same as [`format::read_recording`], but calls `load` with the name of each file in which a HAR keeps messages.
/// The name comes from the HAR, so `load` must check it, and limit the size of the files.
///
/// # Errors
/// The same as [`format::read`], or an attached file cannot be read.
pub fn read_with_attached(
    bytes: &[u8],
    load: &mut dyn FnMut(&str) -> Result<Vec<u8>, String>,
) -> Result<Recording, ReadError> {
    format::read_with_attached(bytes, load)
}
