//! The loads in which users come and go: with presence, a webhook, expiries and revocations.

use std::io::{self, Error};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::json;

use super::Topics;
use super::stage::{Sample, Stage, login, measure, wait_until};
use crate::load::growth::{Client, Login, Webhook, call};
use crate::load::notifications::backend::{unix_seconds, user_id};
use crate::suite::server::Server;

const PRESENCE: &str = "--allow topic:*=presence";
const WEBHOOK_SECRET: &str = "whsec_dGhlIHNlY3JldCBvZiB0aGUgYmVuY2htYXJrJ3Mgd2ViaG9vaw==";
/// Tokens that will expire last long enough for this many arrivals a second.
const ARRIVALS_PER_SECOND: usize = 2_000;
/// The most ids that `/api/revoke` takes.
const IDS_PER_CALL: usize = 1_000;

/// All users join their teams, see each other, and are reported online.
pub(super) fn arrive(stage: &Stage, users: usize) -> io::Result<Sample> {
    let (node, webhook) = reporting_node(stage)?;
    measure(&node, || {
        let clients = meet(stage, login(&node), users, Topics::Teams)?;
        // The bystander comes online, too.
        webhook.wait_for("user.online", users + 1)?;
        Ok((users, clients))
    })
}

/// All connections are lost at once.
pub(super) fn leave(stage: &Stage, users: usize) -> io::Result<Sample> {
    let (node, webhook) = reporting_node(stage)?;
    let clients = meet(stage, login(&node), users, Topics::Teams)?;
    webhook.wait_for("user.online", users)?;
    measure(&node, || {
        drop(clients);
        wait_until_gone(&node, &webhook, users)?;
        Ok((users, ()))
    })
}

/// All tokens expire in the same second.
pub(super) fn expire(stage: &Stage, users: usize) -> io::Result<Sample> {
    let (node, webhook) = reporting_node(stage)?;
    let expires_at = unix_seconds() + 4 + (users / ARRIVALS_PER_SECOND) as u64;
    let clients = meet(stage, Login { expires_at, ..login(&node) }, users, Topics::Teams)?;
    webhook.wait_for("user.online", users)?;
    let just_before = UNIX_EPOCH + Duration::from_secs(expires_at) - Duration::from_millis(300);
    let pause = just_before.duration_since(SystemTime::now());
    thread::sleep(pause.map_err(|_| Error::other("the tokens have expired before all users were online"))?);
    measure(&node, || {
        stage.crowd.each(clients, Client::receive_close)?;
        wait_until_gone(&node, &webhook, users)?;
        Ok((users, ()))
    })
}

/// All users join one topic, and see each other. A unit is a kilobyte that they have received.
pub(super) fn gather(stage: &Stage, users: usize) -> io::Result<Sample> {
    let node = stage.node(PRESENCE, None)?;
    measure(&node, || {
        let clients = meet(stage, login(&node), users, Topics::One)?;
        Ok((clients.iter().map(|client| client.received_bytes).sum::<usize>() / 1000, clients))
    })
}

/// The scope of a revocation.
#[derive(Clone, Copy)]
pub(super) enum Revoked {
    Login,
    /// The topic that all users share.
    Topic,
}

/// The backend revokes the tokens of all users, with all its calls at once.
pub(super) fn revoke(stage: &Stage, users: usize, revoked: Revoked) -> io::Result<Sample> {
    let redis = Server::redis()?;
    let node = stage.node("--allow topic:*", Some(redis.target().address))?;
    let topics = match revoked {
        Revoked::Login => Topics::Teams.names(users),
        Revoked::Topic => Topics::One.names(users),
    };
    let login = login(&node);
    let clients = stage.crowd.each((0..users).zip(topics.iter().cloned().cycle()), |(user, topic)| async move {
        let mut client = Client::connect(login, user).await?;
        client.join(&topic).await.map(|()| client)
    })?;
    let ids = Vec::from_iter((0..users).map(user_id));
    let start_call = |ids: &[String]| {
        let body = match revoked {
            Revoked::Login => json!({ "ids": ids }),
            Revoked::Topic => json!({ "ids": ids, "topic": topics[0] }),
        };
        thread::spawn(move || call(login.target, "POST /api/revoke", &body.to_string()))
    };
    measure(&node, || {
        let calls = Vec::from_iter(ids.chunks(IDS_PER_CALL).map(start_call));
        let clients = stage.crowd.each(clients, |mut client| async move {
            match revoked {
                Revoked::Login => client.receive_close().await.map(|()| None),
                Revoked::Topic => client.receive("phx_close").await.map(|_| Some(client)),
            }
        });
        for call in calls {
            call.join().expect("a call does not panic")?;
        }
        Ok((users, clients?))
    })
}

fn reporting_node(stage: &Stage) -> io::Result<(Server, Webhook)> {
    let webhook = Webhook::start()?;
    let reports = format!("--webhook http://{} --webhook-secret {WEBHOOK_SECRET} --offline-after 1s", webhook.address);
    Ok((stage.node(&format!("{PRESENCE} {reports}"), None)?, webhook))
}

/// Lets the users join, until each sees all members of its topic.
fn meet(stage: &Stage, login: Login, users: usize, topics: Topics) -> io::Result<Vec<Client>> {
    let topics = topics.names(users);
    let members = users / topics.len();
    stage.crowd.each((0..users).zip(topics.into_iter().cycle()), |(user, topic)| async move {
        let mut client = Client::connect(login, user).await?;
        client.join(&topic).await?;
        client.see_users(members).await.map(|()| client)
    })
}

/// Waits until all users are reported offline, and the list of a team is empty.
fn wait_until_gone(node: &Server, webhook: &Webhook, users: usize) -> io::Result<()> {
    webhook.wait_for("user.offline", users)?;
    wait_until("an empty list", || Ok(!call(node.target(), "GET /api/presence?topic=topic:0", "")?.contains("phx_ref")))
}
