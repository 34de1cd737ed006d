//! A user's way into the standalone server: the TCP connection, the upgrade, the token, and the join of an inbox.

use std::error::Error;
use std::io;
use std::time::Duration;

use clap::Parser;
use serde_json::json;
use wingbeat_channels::Endpoint;
use wingbeat_standalone::Options;

use crate::channels::{Client, Server};
use crate::repetitions;

const SECRET: &str = "the-secret-with-which-instructions-are-counted";
const TOKEN_AGE: Duration = Duration::from_hours(1);

#[derive(Parser)]
struct Serve {
    #[command(flatten)]
    options: Options,
}

/// Counts `count` users who connect and join. They stay connected, so no count includes a close.
pub(crate) fn connect_and_join(count: usize) -> Result<usize, Box<dyn Error>> {
    let arguments = ["serve", "--jwt-secret", SECRET, "--allow", "inbox:{sub}", "--history", "inbox:*"];
    let Serve { options } = Serve::try_parse_from(arguments)?;
    let endpoint = Endpoint::new(options.configure(Server::config())?);
    let server = Server::serve(options.mount(endpoint, &[crate::notification::KEY])?)?;

    let mut clients = Vec::new();
    let connect = || {
        let user = format!("{:06}", clients.len());
        let token = wingbeat_jwt::sign(SECRET, &json!({ "sub": user }), TOKEN_AGE).map_err(io::Error::other)?;
        let path = format!("/socket/websocket?vsn=2.0.0&token={token}");
        let mut client = Client::open_at(server.running.local_addr(), &path)?;
        client.join_with_history(&format!("inbox:{user}"))?;
        clients.push(client);
        Ok(())
    };
    Ok(repetitions::count(&server, count, connect)?)
}
