//! TypeScript types for the channels of a socket, made from its Rust types. The guide is `docs/guide/types.md`.
//!
//! Derive [`JsonSchema`](schemars::JsonSchema) for the messages, declare them in [`ChannelTypes`], and call
//! [`write()`]. The page then creates its socket as `new Socket<Routes>("/socket")`.
//!
//! Three serde attributes need care. With `#[serde(flatten)]` on an `Option` of an enum, the type is a union with an
//! object type for each variant, and another for `None`. Use TypeScript's `in` operator to tell them apart. With
//! `#[serde(with)]` on a field, add `#[schemars(with)]` to name the serialized type. `schemars` ignores `#[serde(tag)]`
//! on a struct, so replace such a struct with an enum that has one variant.
//!
//! ```text
//! schema     reads the JSON Schema of a Rust type as a `shape`
//! catalog    the shapes of all routes, by event
//! source     writes them as TypeScript, with the `names` of the types
//! mismatch   checks a value against a shape, for the testing kit
//! ```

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

/// Writes the types of all channels of `S` to a TypeScript file, and creates its folder. A file that is current stays
/// untouched, so that a development server does not reload the page.
///
/// # Errors
/// A declared type does not suit its place in [`ChannelTypes`], or the file cannot be written. The function also
/// refuses to overwrite a file that it has not generated.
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

/// Asserts that the file has what [`write()`] would write now. Call it in a test. Line ends and a byte order mark do
/// not count.
///
/// # Panics
/// If the file is missing or differs. The message shows the first line that differs.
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
