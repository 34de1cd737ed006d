//! Games that chat with each other: a server of the Gossip network, and a client for it.
//!
//! `cargo run -p wingbeat --example gossip --features client` starts the server and two games, whose players send each
//! other messages. To connect your own game to `ws://127.0.0.1:4110/socket`, use one of the printed ids and secrets.
//! The client also works with the real network.

mod client;
mod server;

use std::net::SocketAddr;
use std::time::Duration;

use wingbeat::client::callback::{Options, start};
use wingbeat::transport::Drain;
use wingbeat::transport::workers::{Signal, Signals};

use crate::client::{ChannelMessage, Command, Credentials, Game, GossipSocket, Player, Players, Tell};
use crate::server::games::Registered;

/// A game that prints the events of other games.
struct Tavern {
    name: &'static str,
    players: Vec<String>,
}

impl Game for Tavern {
    fn channels(&self) -> Vec<String> {
        vec!["gossip".to_owned()]
    }

    fn players(&self) -> Vec<String> {
        self.players.clone()
    }

    fn handle_broadcast(&mut self, said: ChannelMessage) {
        println!("{}: [{}] {}@{}: {}", self.name, said.channel, said.name, said.game, said.message);
    }

    fn handle_player(&mut self, player: Player, is_online: bool) {
        let Player { game, name } = player;
        println!("{}: {name}@{game} has {}", self.name, if is_online { "come" } else { "gone" });
    }

    fn handle_players(&mut self, players: Players) {
        println!("{}: at {} there are {}", self.name, players.game, players.players.join(", "));
    }

    fn handle_tell(&mut self, tell: Tell) {
        println!("{}: {}@{} tells {}: {}", self.name, tell.from_name, tell.from_game, tell.to_name, tell.message);
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    wingbeat::log::init();
    let mut signals = Signals::new([Signal::Interrupt, Signal::Terminate])?;
    let games =
        ["Tavern", "Castle"].map(|name| Registered::new(name, &format!("{name}-id"), &format!("{name}-secret")));
    let mut server = server::start(SocketAddr::from(([127, 0, 0, 1], 4110)), games.to_vec())?;
    let url = format!("ws://{}/socket", server.running.local_addr());
    println!("{url}; Tavern-id with Tavern-secret, and Castle-id with Castle-secret");
    let connect = |name: &'static str, player: &str| {
        let game = Tavern { name, players: vec![player.to_owned()] };
        let credentials = Credentials::new(&format!("{name}-id"), &format!("{name}-secret"));
        start(GossipSocket::new(game, credentials), url.clone(), Options::default())
    };
    let tavern = connect("Tavern", "Ann").await?;
    let castle = connect("Castle", "Bob").await?;
    let [ann, bob, cid] = ["Ann", "Bob", "Cid"].map(str::to_owned);
    let channel = "gossip".to_owned();
    let message = "Is anybody there?".to_owned();
    tavern.info(Command::Broadcast { channel, name: ann.clone(), message })?;
    castle.info(Command::SignIn { name: cid.clone() })?;
    castle.info(Command::AskPlayers)?;
    castle.info(Command::Tell {
        from_name: bob,
        to_game: "Tavern".to_owned(),
        to_name: ann,
        sent_at: "2026-01-31T12:00:00Z".to_owned(),
        message: "Two of us!".to_owned(),
    })?;
    castle.info(Command::SignOut { name: cid })?;
    tokio::select! {
        () = server.running.wait() => {}
        _ = signals.recv() => server.restart(Duration::from_secs(30)),
    }
    server.running.drain(Drain::default()).await;
    for game in [tavern, castle] {
        game.stop();
        game.ended().await;
    }
    Ok(())
}
