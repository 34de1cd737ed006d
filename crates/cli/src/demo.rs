//! `wingbeat demo`: runs the demo chat, which is open to anyone.

use clap::Args;

use crate::exit::BoxError;
use crate::server::{ServerArgs, Sockets};

/// Serves the demo chat.
#[derive(Args, Debug)]
pub(crate) struct Demo {
    #[command(flatten)]
    server: ServerArgs,
}

impl Demo {
    /// Runs the chat until a signal stops it.
    pub(crate) fn run(self) -> Result<(), BoxError> {
        self.server.run(Sockets::Chat)
    }
}
