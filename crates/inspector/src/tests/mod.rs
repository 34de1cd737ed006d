//! Tests that span several modules. `tests/page.rs` tests the public API.

mod decode;
mod figures;
mod format;
mod har;
mod masking;
mod proxy;
mod query;
mod recorder;
mod recordings;
mod replay;
mod tap;

use crate::format::har::no_folder;
use crate::format::{ReadError, read_recording};
use crate::record::Entry;

/// The entries of a recording that has no attached files.
pub(crate) fn read_entries(file: impl AsRef<[u8]>) -> Result<Vec<Entry>, ReadError> {
    read_recording(file.as_ref(), &mut no_folder).map(|recording| recording.entries)
}
