//! How many changes a room with a slow store confirms, whether they survive a kill, and whether one member can make
//! more changes than the room makes saves.

use std::io::{self, Write as _};
use std::net::{Shutdown, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use serde_json::json;
use wingbeat_engine::testing::Server;
use wingbeat_testkit::{Folder, Program};

use super::ledger::{Counts, TOPIC};
use super::rates::Failure;
use super::{median, verdict};
use crate::load::channels::SOCKET_PATH;
use crate::load::phoenix::{Answer, join_frame, push_frame};
use crate::load::target::Target;

const FILE: &str = "ledger.json";

const CALLERS: usize = 100;
const FAST_SAVE_MS: u32 = 5;
const ROUNDS: usize = 5;
const ROUND_TIME: Duration = Duration::from_secs(2);
const MIN_CHANGES_PER_SECOND: f64 = 5000.0;

const SLOW_SAVE_MS: u32 = 50;
const PUSHES_PER_SECOND: u32 = 60;
const STREAM_SECONDS: u32 = 10;

/// Where the members connect.
#[derive(Clone, Copy)]
enum MemberNode {
    Owner,
    Other,
}

/// Prints the results.
///
/// # Errors
/// A node cannot start, a reply is wrong, or a goal is not met.
pub fn run() -> Result<(), Failure> {
    let places = [(MemberNode::Owner, "the room's node"), (MemberNode::Other, "another node")];
    let mut crowds = Vec::new();
    for (place, name) in places {
        let mut rates = Vec::new();
        let mut lost = 0;
        for _ in 0..ROUNDS {
            let round = kill_under_load(place)?;
            rates.push(round.per_second);
            lost += round.lost;
        }
        let rate = median(rates);
        println!(
            "{FAST_SAVE_MS} ms, {CALLERS} members on {name}: {rate:.0} changes a second, {lost} lost in {ROUNDS} kills"
        );
        crowds.push(rate >= MIN_CHANGES_PER_SECOND && lost == 0);
    }

    let mut streams = Vec::new();
    for (place, name) in places {
        let delays_ms = stream(place)?;
        let second = PUSHES_PER_SECOND as usize;
        let first = median(delays_ms[..second].to_vec());
        let last = median(delays_ms[delays_ms.len() - second..].to_vec());
        println!(
            "{SLOW_SAVE_MS} ms, 1 member on {name}: delay {first:.0} ms in the first second, {last:.0} ms in the last"
        );
        streams.push(last - first < f64::from(SLOW_SAVE_MS));
    }

    verdict("at least 5,000 confirmed changes a second, and none is lost", &crowds);
    verdict("60 changes a second without a growing backlog", &streams);
    if crowds.contains(&false) || streams.contains(&false) { Err("a goal is not met".into()) } else { Ok(()) }
}

/// The processes of one measurement. They are killed when they are dropped.
struct Nodes {
    owner: Program,
    other: Option<(Program, Server)>,
    folder: Folder,
}

impl Nodes {
    /// Starts the nodes, and loads the room on the first one.
    fn start(place: MemberNode, save_ms: u32) -> Result<Self, Failure> {
        let folder = Folder::new("saves");
        let mut command = Command::new(env::current_exe()?);
        command.args(["ledger", "--file", &folder.arg(FILE), "--save-ms", &save_ms.to_string()]);
        let other = match place {
            MemberNode::Owner => None,
            MemberNode::Other => {
                let redis = Server::redis("").ok_or("expected redis-server in the PATH")?;
                Some((Program::listening(command.args(["--broker", &redis.url()])), redis))
            }
        };
        let owner = Program::listening(&mut command);
        join(&owner)?;
        Ok(Self { owner, other, folder })
    }

    fn join(&self) -> io::Result<TcpStream> {
        join(self.other.as_ref().map_or(&self.owner, |(other, _)| other))
    }
}

fn join(node: &Program) -> io::Result<TcpStream> {
    let mut member = Target { address: node.address(), pid: None }.open(SOCKET_PATH, 1)?.remove(0);
    member.write_all(&join_frame(TOPIC))?;
    Answer::receive(&mut member)?.check_reply(TOPIC, None)?;
    Ok(member)
}

fn push(member: &mut TcpStream, caller: usize) -> io::Result<()> {
    member.write_all(&push_frame(TOPIC, "add", &json!({ "caller": caller })))
}

/// Waits for the confirmation of the member's change number `count`.
fn confirm(member: &mut TcpStream, count: u64) -> io::Result<()> {
    Answer::receive(member)?.check_reply(TOPIC, Some(&json!({ "count": count })))
}

struct Round {
    per_second: f64,
    /// The confirmed changes that the file lacks.
    lost: u64,
}

/// Lets all callers make changes, and kills the room's node while they do.
fn kill_under_load(place: MemberNode) -> Result<Round, Failure> {
    let mut nodes = Nodes::start(place, FAST_SAVE_MS)?;
    let members = (0..CALLERS).map(|_| nodes.join()).collect::<io::Result<Vec<_>>>()?;
    let begun = Instant::now();
    let mut callers = Vec::new();
    for (caller, member) in members.iter().enumerate() {
        let mut member = member.try_clone()?;
        callers.push(thread::spawn(move || {
            let mut confirmed = 0;
            while push(&mut member, caller).is_ok() && confirm(&mut member, confirmed + 1).is_ok() {
                confirmed += 1;
            }
            confirmed
        }));
    }
    thread::sleep(ROUND_TIME);
    if callers.iter().any(thread::JoinHandle::is_finished) {
        return Err("a caller got no confirmation before the kill".into());
    }
    nodes.owner.signal("KILL");
    nodes.owner.wait();
    let seconds = begun.elapsed().as_secs_f64();
    for member in &members {
        // Members on another node would wait for their timeout. The other connections are already closed.
        let _ = member.shutdown(Shutdown::Both);
    }

    let saved: Counts = serde_json::from_slice(&fs::read(nodes.folder.join(FILE))?)?;
    let mut total = 0;
    let mut lost = 0;
    for (caller, thread) in callers.into_iter().enumerate() {
        let confirmed = thread.join().map_err(|_| "a caller panicked")?;
        total += confirmed;
        lost += confirmed.saturating_sub(saved.get(&caller).copied().unwrap_or(0));
    }
    Ok(Round { per_second: total as f64 / seconds, lost })
}

/// Lets one member push at a steady rate. Returns the time from when each push was due until its reply, in
/// milliseconds.
fn stream(place: MemberNode) -> Result<Vec<f64>, Failure> {
    let nodes = Nodes::start(place, SLOW_SAVE_MS)?;
    let mut reader = nodes.join()?;
    let mut writer = reader.try_clone()?;
    let pushes = 0..PUSHES_PER_SECOND * STREAM_SECONDS;
    let begun = Instant::now();
    let due_at = move |number| begun + Duration::from_secs(1) * number / PUSHES_PER_SECOND;
    let numbers = pushes.clone();
    let pushing = thread::spawn(move || {
        for number in numbers {
            thread::sleep(due_at(number).saturating_duration_since(Instant::now()));
            push(&mut writer, 0)?;
        }
        io::Result::Ok(())
    });
    let mut delays_ms = Vec::new();
    for number in pushes {
        confirm(&mut reader, u64::from(number) + 1)?;
        delays_ms.push(due_at(number).elapsed().as_secs_f64() * 1000.0);
    }
    pushing.join().map_err(|_| "the member panicked")??;
    Ok(delays_ms)
}
