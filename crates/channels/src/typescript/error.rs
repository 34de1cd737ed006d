//! Why the types of a socket cannot be written.

use std::io;
use std::path::PathBuf;

/// The error returned when a socket's types can't be written. The message explains why, and what to do.
#[derive(thiserror::Error)]
#[error(transparent)]
pub struct TypesError(#[from] TypesFault);

wingbeat_base::debug_as_sentence!(TypesError);

#[derive(Debug, thiserror::Error)]
pub(super) enum TypesFault {
    #[error(
        "route {route}: expected an enum with #[serde(tag = \"event\", content = \"payload\")] for its events, got {of}"
    )]
    NoEvents { route: String, of: &'static str },
    #[error("route {route}: a reply is declared for {event:?}, expected one of the events of with_pushes: {known:?}")]
    NoPush { route: String, event: String, known: Vec<String> },
    #[error("{} exists and has no generated types; delete it or choose another file", .0.display())]
    Foreign(PathBuf),
    #[error("cannot write {}: {}", .0.display(), .1)]
    Write(PathBuf, #[source] io::Error),
}
