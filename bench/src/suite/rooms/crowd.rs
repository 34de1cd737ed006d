//! Many rooms move at once: all their members join one node, which is then killed or drained. Two other nodes take the
//! rooms. Each of these two nodes also owns one idle room, whose member gets `phx_error` if the node loses its lease.

use std::io::{self, Error};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::app::ROOM;
use super::broker::Broker;
use crate::load::members::RejoiningClients;
use crate::load::rooms::{Control, topic};
use crate::nodes::BrokerKind;
use crate::suite::programs::Program;
use crate::suite::server::{Placement, Server};
use crate::suite::verdict::Goal;

const ROOMS: usize = 20_000;

/// The time within which all members must be in their rooms again, after a kill and after a drain. A drain on NATS has
/// no such goal.
const AFTER_KILL: Duration = Duration::from_secs(15);
const AFTER_DRAIN: Duration = Duration::from_secs(5);

/// The longest wait for the members. The server closes a connection that is silent for a minute.
const TIMEOUT: Duration = Duration::from_secs(45);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How the node that owns the rooms is stopped.
#[derive(Clone, Copy)]
pub(super) enum End {
    Kill,
    Drain,
}

pub(super) fn measure(program: &Program, placement: Placement, kind: BrokerKind, end: End) -> io::Result<Goal> {
    let broker = Broker::start(kind)?;
    let start = || Server::start(&program.with("rooms", &["--broker", &broker.url()]), placement);
    let (owner, heirs) = (start()?, [start()?, start()?]);
    let targets = heirs.each_ref().map(Server::target);
    let quiet = [0, 1].map(|index| RejoiningClients::start(&[topic(ROOM, ROOMS + index)], &targets[index], &[]));
    let quiet = quiet.into_iter().collect::<io::Result<Vec<_>>>()?;
    wait_until(|| Ok(quiet.iter().all(|member| member.joined() == 1)))?;

    let (topics, since) = ((0..ROOMS).map(|number| topic(ROOM, number)).collect::<Vec<_>>(), Instant::now());
    let members = RejoiningClients::start(&topics, &owner.target(), &targets)?;
    wait_until(|| Ok(members.joined() == ROOMS))?;
    let (joined_after, errors_on_owner) = (members.last_join_at() - since, members.errors());

    let since = Instant::now();
    let (what, limit) = match end {
        End::Kill => {
            drop(owner);
            ("a kill", Some(AFTER_KILL))
        }
        End::Drain => {
            owner.terminate()?;
            ("a drain", matches!(kind, BrokerKind::Redis).then_some(AFTER_DRAIN))
        }
    };
    let loaded = || targets.iter().map(|heir| Control::open(heir)?.rooms()).sum::<io::Result<usize>>();
    wait_until(|| Ok(members.joined() == ROOMS && loaded()? == ROOMS + quiet.len() && members.joined() == ROOMS))?;
    let back_after = members.last_join_at().saturating_duration_since(since);

    let lost_leases = quiet.iter().filter(|member| member.errors() > 0).count() + usize::from(errors_on_owner > 0);
    let figure = format!("{back_after:.1?}; the first joins took {joined_after:.1?}; {lost_leases} leases lost");
    let when = limit.map_or("after".into(), |limit| format!("within {limit:?} of"));
    let what = format!("{kind:?}: the members of {ROOMS} rooms are back {when} {what}, and no lease is lost");
    Ok(Goal::new(what, figure, limit.is_none_or(|limit| back_after <= limit) && lost_leases == 0))
}

fn wait_until(is_done: impl Fn() -> io::Result<bool>) -> io::Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !is_done()? {
        if Instant::now() > deadline {
            return Err(Error::other(format!("expected all members in their rooms within {TIMEOUT:?}")));
        }
        sleep(POLL_INTERVAL);
    }
    Ok(())
}
