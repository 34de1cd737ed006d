//! All tests of the crate in one binary, so that dependencies are linked only once. A file that is missing here does
//! not run.

mod decode;
mod figures;
mod format;
mod har;
mod masking;
mod page;
mod proxy;
mod query;
mod recorder;
mod recordings;
mod replay;
mod tap;
