//! Serves a web page and the socket that it connects to.

mod page;
mod room_channel;
mod user_socket;

use wingbeat::prelude::*;

use user_socket::UserSocket;

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    // Each client takes a file descriptor. If this fails, the log warns near the old limit.
    let _ = wingbeat::transport::raise_open_files_limit();
    // Browsers hide the HTTP status of a refused WebSocket. This option sends the reason in a close code instead.
    let options = MountOptions::new().with_told_refusals(true);
    let endpoint = Endpoint::new(Config::from_env()?).socket_with::<UserSocket>("/socket", options);
    // To connect several servers, enable the feature "nats" of `wingbeat` in Cargo.toml and add:
    // let endpoint = endpoint.with_adapter(wingbeat::nats::Nats::connect("nats://127.0.0.1:4222"));
    let app = page::router(endpoint.handle());
    // At Ctrl-C or SIGTERM, this tells clients to reconnect, and lets callbacks finish.
    endpoint.serve_until_signal(app).await
}
