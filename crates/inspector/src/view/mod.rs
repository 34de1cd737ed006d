//! The presentation of a recording that the page and the terminal share.

mod header;
mod meaning;
mod row;
mod watcher;

pub use header::{drawing, fields};
pub use meaning::meaning;
pub use row::Row;
pub(crate) use row::name_of_close;
pub use watcher::Watcher;
