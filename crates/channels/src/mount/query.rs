//! Takes Wingbeat's own parameters out of a request's query, so that the application does not get them.

use crate::params::{CATCH_UP, remove_pairs};

/// A value in a request's extensions which shows that the query had the parameter [`CATCH_UP`].
#[derive(Clone, Copy)]
pub(super) struct CatchesUp;

/// Replaces the parameter [`CATCH_UP`] by the extension [`CatchesUp`].
pub(super) fn take_catch_up(head: &mut http::request::Parts) {
    let Some(query) = head.uri.query().filter(|query| query.contains(CATCH_UP)) else { return };
    let is_catch_up = |pair: &str| pair.split('=').next() == Some(CATCH_UP);
    let Some(pair) = query.split('&').rfind(|pair| is_catch_up(pair)) else { return };
    if pair.ends_with("=1") {
        head.extensions.insert(CatchesUp);
    }
    remove_pairs(&mut head.uri, is_catch_up);
}
