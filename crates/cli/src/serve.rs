//! `wingbeat serve`: runs the standalone server, a server for Supabase's clients, or both.

use clap::Args;
use wingbeat_standalone::Options as Standalone;

use crate::exit::BoxError;
use crate::server::{ServerArgs, Sockets};
use crate::supabase::SupabaseArgs;

/// Serves channels for a backend.
// Give each new option a group in `serve_help.rs`.
#[derive(Args, Debug)]
pub(crate) struct Serve {
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    supabase: SupabaseArgs,
    #[command(flatten)]
    standalone: Box<Standalone>,
}

impl Serve {
    /// Runs the server until a signal stops it.
    pub(crate) fn run(self) -> Result<(), BoxError> {
        let sockets = if self.supabase.is_enabled() && !self.standalone.are_given() {
            Sockets::OnlySupabase(&self.supabase)
        } else {
            Sockets::Standalone(&self.standalone, &self.supabase)
        };
        self.server.run(sockets)
    }
}
