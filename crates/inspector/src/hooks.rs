//! Items for Wingbeat's other crates. They may change in any release.

use wingbeat_transport::observer::Redaction;

use crate::format::{self, ReadError, Recording};
use crate::masking::SecretNames;
use crate::record::Entry;
use crate::recorder;

/// Masks the usual secrets in the entries of a file, as a recorder would. Connections and frames keep their numbers.
pub fn mask(entries: &mut [Entry]) {
    recorder::mask_entries(entries, &SecretNames::new(Redaction::default()));
}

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
