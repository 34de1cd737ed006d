//! Serves a web page and the socket that it connects to.

mod chat_channel;
mod login;
mod page;
{{typescript}}#[cfg(test)]
{{typescript}}mod types;
mod user_socket;

use wingbeat::prelude::*;
{{plain}}use wingbeat::{History, RecentIds};
{{typescript}}use wingbeat::{History, LongPollOptions, RecentIds};

use user_socket::UserSocket;

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    // Each client uses a file descriptor. If the limit cannot be raised, the server logs a warning as it gets close.
    let _ = wingbeat::transport::listen::raise_open_files_limit();
    let endpoint = endpoint(Config::from_env()?);
    // To connect multiple servers, enable the "nats" and "aws-lc-rs" features of `wingbeat` in Cargo.toml and add:
    // let endpoint = endpoint.with_adapter(wingbeat::nats::Nats::connect("nats://127.0.0.1:4222"));
    // The "redis" and "postgres" features work the same way.
    let app = page::router().merge(login::router(endpoint.handle()));
    // On Ctrl-C or SIGTERM, this tells clients to reconnect and lets callbacks finish.
    endpoint.serve_until_signal(app).await
}

/// Configures the socket for both the server and the tests.
fn endpoint(config: Config) -> Endpoint<RecentIds> {
    let options = MountOptions::new()
{{typescript}}        // Serves browsers whose network blocks WebSockets.
{{typescript}}        .with_longpoll(LongPollOptions::new())
        // Browsers hide the HTTP status of a rejected WebSocket, so send the reason in a close code instead.
        .with_told_refusals(true);
    Endpoint::new(config)
        .with_state(RecentIds::new())
        .with_revocations(user_socket::MAX_AGE)
        // After a restart, a copy of a logged-out token works again. Before you deploy, enable the
        // "state-file" feature and replace this line with `.with_state_file("wingbeat.db")`.
        .with_revocations_in_memory()
        // Keeps recent messages for clients that reload or reconnect.
        .with_history("chat:*", History::new())
        .socket_with::<UserSocket>("/socket", options)
}
