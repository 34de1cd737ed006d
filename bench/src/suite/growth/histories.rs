//! The loads on topics with a history.

use std::io::{self, Error};

use serde_json::{Value, json};
use wingbeat_testkit::{Fault, FaultyProxy};

use super::Topics;
use super::stage::{Sample, Stage, login, measure};
use crate::load::growth::{Client, publish};
use crate::suite::server::Server;

const OPTIONS: &str = "--allow topic:* --history topic:* --max-channels 1000";
const SMALL_BYTES: usize = 200;
const HEARTBEATS: usize = 10_000;

/// The messages that clients miss during a restart.
#[derive(Clone, Copy)]
pub(super) struct Missed {
    pub(super) topics: Topics,
    pub(super) messages: usize,
    pub(super) bytes: usize,
    pub(super) is_compressed: bool,
}

/// All clients return to a new node, and get what they have missed.
pub(super) fn restart(stage: &Stage, users: usize, missed: Missed) -> io::Result<Sample> {
    let redis = Server::redis()?;
    let topics = missed.topics.names(users);
    let old = stage.node(OPTIONS, Some(redis.target().address))?;
    let requests = Vec::from_iter(join(stage, &old, users, &topics)?.into_iter().map(|(_, request)| request));
    for _ in 1..missed.messages {
        publish(old.target(), &topics, "earlier", missed.bytes)?;
    }
    publish(old.target(), &topics, "last", missed.bytes)?;
    drop(old);

    let options = if missed.is_compressed { format!("{OPTIONS} --compress") } else { OPTIONS.into() };
    let node = stage.node(&options, Some(redis.target().address))?;
    let login = login(&node);
    measure(&node, || {
        let returning = requests.into_iter().zip(topics.into_iter().cycle()).enumerate();
        let clients = stage.crowd.each(returning, |(user, (request, topic))| async move {
            let mut client = Client::connect(login, user).await?;
            check_recovery(&client.join_history(&topic, &request).await?, missed.messages)?;
            client.skip(missed.messages - 1).await?;
            client.receive("last").await?;
            Ok(client)
        })?;
        Ok((users, clients))
    })
}

/// All clients come over to a node that has not read their newest message. The node then catches up, and sends each
/// client one more message.
pub(super) fn lag(stage: &Stage, users: usize, topics: Topics) -> io::Result<Sample> {
    let redis = Server::redis()?;
    let proxy = FaultyProxy::spawn(redis.target().address, Fault::Stalls);
    let old = stage.node(OPTIONS, Some(redis.target().address))?;
    let node = stage.node(OPTIONS, Some(proxy.address()))?;
    let topics = topics.names(users);
    let joined = join(stage, &old, users, &topics)?;

    let stall = proxy.stall();
    publish(old.target(), &topics, "earlier", SMALL_BYTES)?;
    let requests = stage.crowd.each(joined, |(mut client, mut request)| async move {
        request["at"] = client.receive("earlier").await?[1].take();
        Ok(request)
    })?;
    old.measure(|target| publish(*target, &topics, "last", SMALL_BYTES))?;

    let login = login(&node);
    measure(&node, || {
        let coming = requests.into_iter().zip(topics.into_iter().cycle()).enumerate();
        let clients = stage.crowd.each(coming, |(user, (request, topic))| async move {
            let mut client = Client::connect(login, user).await?;
            check_recovery(&client.join_history(&topic, &request).await?, 0)?;
            Ok(client)
        })?;
        drop(stall);
        let clients = stage.crowd.each(clients, |mut client| async { client.receive("last").await.map(|_| client) })?;
        Ok((users, clients))
    })
}

/// One client with many topics sends heartbeats, each of which gets a position.
pub(super) fn heartbeats(stage: &Stage, topics: usize) -> io::Result<Sample> {
    let node = stage.node(OPTIONS, None)?;
    let mut client = stage.crowd.one(Client::connect(login(&node), 0))?;
    for topic in Topics::Inboxes.names(topics) {
        stage.crowd.one(client.join_history(&topic, &json!({})))?;
    }
    measure(&node, || {
        for _ in 0..HEARTBEATS {
            let response = stage.crowd.one(client.beat())?;
            if !response["at"].is_string() {
                return Err(Error::other(format!("expected a position, got {response}")));
            }
        }
        Ok((HEARTBEATS, client))
    })
}

/// Joins for the first time. Returns each client with the request by which it continues on another connection.
fn join(stage: &Stage, node: &Server, users: usize, topics: &[String]) -> io::Result<Vec<(Client, Value)>> {
    let login = login(node);
    stage.crowd.each((0..users).zip(topics.iter().cloned().cycle()), |(user, topic)| async move {
        let mut client = Client::connect(login, user).await?;
        let answer = client.join_history(&topic, &json!({})).await?;
        Ok((client, json!({ "at": answer["at"], "self": answer["self"] })))
    })
}

fn check_recovery(answer: &Value, missed: usize) -> io::Result<()> {
    if answer["state"] == "recovered" && answer["missed"] == missed {
        return Ok(());
    }
    Err(Error::other(format!("expected a recovery of {missed} messages, got {answer}")))
}
