//! Generates TypeScript types for a socket's channels from its Rust types.
//!
//! ```text
//! schema     reads the JSON Schema of a Rust type as a `shape`
//! catalog    the shapes of all routes, by event
//! source     writes them as TypeScript, with the `names` of the types
//! mismatch   checks a value against a shape, for the testing kit
//! ```
//!
//! Derive [`JsonSchema`](schemars::JsonSchema) for your messages, declare them in [`ChannelTypes`], and call
//! [`write()`]. In the page, create the socket with `new Socket<Routes>("/socket")`. For the guide, see
//! `docs/guide/types.md`.
//!
//! # Serde attributes that need special handling
//! - `#[serde(flatten)]` on an `Option` of an enum generates a union with one object type for each variant and another
//!   for `None`. Use TypeScript's `in` operator to tell these object types apart.
//! - `#[serde(with)]` on a field needs a matching `#[schemars(with)]` that specifies the serialized type.
//! - `#[serde(tag)]` on a struct is ignored by `schemars`. Use an enum with a single variant instead.

pub(crate) mod catalog;
mod error;
#[cfg(feature = "testing")]
pub(crate) mod mismatch;
mod names;
mod schema;
pub(crate) mod shape;
mod source;

use std::any::type_name;
use std::fs;
use std::path::Path;

use catalog::Catalog;
pub use error::TypesError;
use error::TypesFault;

pub use crate::socket::declared_types::ChannelTypes;
use crate::socket::{Routes, Socket};

/// Writes the types for all of the channels of `S` to a TypeScript file, creating its directory if necessary.
///
/// If the file is already up to date, it's left untouched so that a development server doesn't reload the page.
///
/// # Errors
/// Returns an error if a type can't be used where [`ChannelTypes`] declares it, if the file can't be written, or if
/// this would overwrite a file that this function didn't generate.
pub fn write<S: Socket>(path: impl AsRef<Path>) -> Result<(), TypesError> {
    let path = path.as_ref();
    let wanted = source::print(&catalog::<S>()?);
    let failed = |error| TypesError::from(TypesFault::Write(path.to_owned(), error));
    match read(path) {
        Ok(found) if found == wanted => return Ok(()),
        Ok(found) if !found.trim().is_empty() && !found.contains(source::MARK) => {
            return Err(TypesFault::Foreign(path.to_owned()).into());
        }
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(failed(error)),
        Ok(_) | Err(_) => {}
    }
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder).map_err(failed)?;
    }
    fs::write(path, wanted).map_err(failed)
}

/// Asserts that the file matches what [`write()`] would generate. Call this from a test.
///
/// Line endings and a byte order mark are ignored.
///
/// # Panics
/// Panics if the file is missing or out of date. The message shows the first line that differs.
#[track_caller]
pub fn assert_current<S: Socket>(path: impl AsRef<Path>) {
    let path = path.as_ref();
    let socket = type_name::<S>();
    let wanted = match catalog::<S>() {
        Ok(catalog) => source::print(&catalog),
        Err(error) => panic!("{error}"),
    };
    let fault = match read(path) {
        Ok(found) if found == wanted => return,
        Ok(found) => {
            let same = found.lines().zip(wanted.lines()).take_while(|(found, wanted)| found == wanted).count();
            let [found, wanted] = [&found, &wanted].map(|text| text.lines().nth(same).unwrap_or_default());
            format!("is out of date from line {}\n  expected: {wanted}\n     found: {found}", same + 1)
        }
        Err(error) => format!("cannot be read: {error}"),
    };
    panic!("{} {fault}\nWrite it again with wingbeat::typescript::write::<{socket}>.", path.display());
}

pub(crate) fn catalog<S: Socket>() -> Result<Catalog, TypesError> {
    Catalog::new(Routes::<S>::declared().types())
}

/// Reads the file without the changes that git and editors make on Windows.
fn read(path: &Path) -> std::io::Result<String> {
    let bytes = fs::read(path)?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.trim_start_matches('\u{FEFF}').trim_end().lines().flat_map(|line| [line, "\n"]).collect())
}
