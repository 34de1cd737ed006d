//! A chat without channels. Run `cargo run -p wingbeat --example groups`, then connect clients to
//! `ws://127.0.0.1:4000/groups/lobby?name=ann`.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::SocketAddr;

use wingbeat::transport::mount::{StatusCode, refuse};
use wingbeat::transport::workers::ConnectionId;
use wingbeat::transport::{
    Closed, Config, Context, Drain, EncodedMessage, Error, Handler, Message, Running, Server, SocketOptions, not_found,
};

/// The groups of one worker, with those of its connections that are in them. Only the worker's thread uses this value,
/// so it needs no lock.
#[derive(Default)]
struct Groups(RefCell<HashMap<String, Vec<ConnectionId>>>);

/// One client in one group.
struct Member {
    group: String,
    name: String,
}

impl Member {
    /// Sends a text to everybody in the group. The message is encoded once, and each worker sends it to its own
    /// connections.
    fn tell(&self, text: &str, cx: &mut Context<'_>) {
        let group = self.group.clone();
        let message = EncodedMessage::text(&format!("{}{text}", self.name));
        let workers = cx.turn().workers().clone();
        // This fails only if a worker has ended, or if its queue of commands is full.
        let _ = workers.run_everywhere(move |turn| {
            let groups = turn.local::<Groups>();
            if let Some(members) = groups.0.borrow().get(&group) {
                turn.send_many(members.iter().copied(), &message);
            }
        });
    }
}

impl Handler for Member {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        let id = cx.id();
        cx.turn().local::<Groups>().0.borrow_mut().entry(self.group.clone()).or_default().push(id);
        self.tell(" has come", cx);
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        if let Message::Text(text) = message {
            self.tell(&format!(": {text}"), cx);
        }
    }

    fn handle_close(&mut self, _: Closed, cx: &mut Context<'_>) {
        let id = cx.id();
        let groups = cx.turn().local::<Groups>();
        let mut groups = groups.0.borrow_mut();
        if let Some(members) = groups.get_mut(&self.group) {
            members.retain(|member| *member != id);
            if members.is_empty() {
                groups.remove(&self.group);
            }
        }
        drop(groups);
        self.tell(" has gone", cx);
    }
}

/// Starts the server and returns.
pub(crate) fn start(listen: SocketAddr) -> Result<Running, Error> {
    Server::new(Config::default().with_listen(listen))
        .handler("/groups/:group", SocketOptions::default(), |request| {
            let name = request.query().and_then(|query| query.strip_prefix("name=")).unwrap_or_default();
            if name.is_empty() {
                return Err(refuse(StatusCode::BAD_REQUEST, "who are you? say ?name=.."));
            }
            let group = request.path_param("group").unwrap_or_default();
            Ok(Member { group: group.to_owned(), name: name.to_owned() })
        })
        .start(not_found())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    let running = start(SocketAddr::from(([127, 0, 0, 1], 4000)))?;
    println!("ws://{}/groups/lobby?name=ann", running.local_addr());
    running.drain_at_signal(Drain::default())?.await;
    Ok(())
}
