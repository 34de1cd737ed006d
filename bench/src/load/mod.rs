//! A load generator with one thread. It encodes frames once, and counts received bytes without copying them, so that
//! the server is the bottleneck. This requires answers of equal length. They are compared byte by byte before and after
//! each measurement.

pub mod channels;
pub mod compression;
pub mod documents;
pub mod echo;
pub mod fanout;
pub mod flood;
pub mod frame;
pub mod idle;
pub mod notifications;
pub mod overload;
mod paced;
pub mod payload;
pub mod presence;
pub mod report;
pub mod slow;
pub mod storm;
pub mod target;
pub mod tls;
pub mod typed;
pub mod windows;

mod bursts;
mod deflate;
mod flow;
pub(crate) mod growth;
mod http2;
mod link;
pub(crate) mod phoenix;
mod prose;
