//! Takes the place of `types.rs` without the feature `typescript`, where no route has types.

use super::frame::ServerMessage;
use crate::socket::Socket;

#[derive(Debug)]
pub(super) enum TypeCheck {}

impl TypeCheck {
    #[expect(clippy::extra_unused_type_parameters, reason = "as with the feature")]
    pub(super) fn new<S: Socket>() -> Option<Self> {
        None
    }

    pub(super) fn note_sent(&self, _: &str, _: &str) {}

    pub(super) fn assert_fits(&self, _: &ServerMessage) {}
}
