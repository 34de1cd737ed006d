//! Measures many members: connections to several nodes, each with one or many joined topics, and one NATS server. One
//! broadcast per topic must reach all members. Every received message is counted.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use super::BrokerKind;
use super::child::Process;
use super::rates::Failure;
use crate::load::channels::SOCKET_PATH;
use crate::load::phoenix::{Answer, join_frame};
use crate::load::target::Target;
use crate::process::{raise_open_files, resident_bytes};

/// The measurement adds no more connections if the machine has less free memory, in bytes.
const MIN_FREE_BYTES: u64 = 2 << 30;

/// How often waiting clients send a Pong, because the server would close a silent connection.
const PONG_INTERVAL: Duration = Duration::from_secs(20);

/// A Pong frame without payload, with a mask of zeros. No answer follows.
const PONG: [u8; 6] = [0x8A, 0x80, 0, 0, 0, 0];

/// The number of members, and the nodes that they connect to.
#[derive(Clone, Debug, clap::Args)]
pub struct MembersOptions {
    /// The number of connections to all nodes together.
    #[arg(long, default_value_t = 10_000)]
    pub sockets: usize,
    /// The number of topics that each connection joins.
    #[arg(long, default_value_t = 100)]
    pub topics: usize,
    /// The number of connections to one node. A process may not open more files than `ulimit -Hn` says.
    #[arg(long, default_value_t = 5_000)]
    pub per_node: usize,
    /// Sends the broadcasts each time that so many connections were added. Default: once, at the end.
    #[arg(long)]
    pub step: Option<usize>,
    /// The path of the reference app, built with the feature `nodes`.
    #[arg(long)]
    pub app: PathBuf,
}

/// A node, and the process that holds the connections of its clients.
struct NodeProcesses {
    server: Process,
    clients: Process,
    address: SocketAddr,
}

impl NodeProcesses {
    /// Starts node `index`, and its clients. Waits until all clients have joined.
    fn start(index: u32, app: &Path, nats: &str, sockets: usize, topics: usize) -> Result<Self, Failure> {
        // Each node listens on its own loopback address, because the clients of the other nodes use nearly all ports of
        // 127.0.0.1.
        let ip = Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + 1 + index);
        let (server, address) = Process::start_app(app, ip, &["--nats", nats])?;
        let numbers = [sockets, topics].map(|number| number.to_string());
        let mut clients =
            Process::start(Command::new(std::env::current_exe()?).arg("clients").arg(&address).args(numbers))?;
        clients.expect("joined")?;
        Ok(Self { server, clients, address: address.parse()? })
    }
}

/// Joins all topics, sends the broadcasts, and prints times and memory.
pub fn run(options: &MembersOptions) -> Result<(), Failure> {
    let &MembersOptions { sockets, topics, per_node, ref app, .. } = options;
    let step = options.step.unwrap_or(sockets);
    let broker = BrokerKind::Nats.start().ok_or("nats-server is not installed")?;
    println!("| connections | topics each | nodes | joined after s | MiB | bytes a member | all received after s |");
    println!("| --- | --- | --- | --- | --- | --- | --- |");
    let (mut nodes, mut connected, mut joining) = (Vec::new(), 0, Duration::ZERO);
    while connected < sockets {
        let since = Instant::now();
        let target = sockets.min(connected + step);
        while connected < target {
            let count = per_node.min(target - connected);
            nodes.push(NodeProcesses::start(nodes.len() as u32, app, &broker.url(), count, topics)?);
            connected += count;
        }
        joining += since.elapsed();
        let memory = nodes.iter().map(|node| resident_bytes(node.server.id())).sum::<io::Result<u64>>()?;
        let received = broadcast(&mut nodes, topics, connected * topics)?;
        println!(
            "| {connected} | {topics} | {} | {:.1} | {} | {} | {:.2} |",
            nodes.len(),
            joining.as_secs_f64(),
            memory >> 20,
            memory / (connected * topics) as u64,
            received.as_secs_f64()
        );
        if free_bytes()? < MIN_FREE_BYTES {
            println!("stopped: less than {} GiB of memory are free", MIN_FREE_BYTES >> 30);
            break;
        }
    }
    Ok(())
}

fn topic(index: usize) -> String {
    format!("room:all-{index:04}")
}

/// Sends one broadcast to each topic. Returns the time until all members have received theirs.
fn broadcast(nodes: &mut [NodeProcesses], topics: usize, members: usize) -> Result<Duration, Failure> {
    for node in &mut *nodes {
        writeln!(node.clients.input, "receive")?;
    }
    let since = Instant::now();
    for index in 0..topics {
        let address = nodes[index % nodes.len()].address;
        post(address, &format!("/admin/broadcast?topic={}&event=all", topic(index)))?;
    }
    let mut receipts = 0;
    for node in nodes {
        receipts += node.clients.expect("received ")?.parse::<usize>()?;
    }
    if receipts == members { Ok(since.elapsed()) } else { Err(format!("{receipts} of {members} received it").into()) }
}

/// The memory that programs can still use without swapping.
fn free_bytes() -> io::Result<u64> {
    let info = std::fs::read_to_string("/proc/meminfo")?;
    let line = info.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    let kilobytes = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kilobytes.map(|kilobytes| kilobytes << 10).ok_or_else(|| io::Error::other("expected MemAvailable in /proc/meminfo"))
}

/// Runs the clients of one node, in a process of their own: each process has a limit of open files. Joins all topics
/// on each connection. Then reads one broadcast of each topic on each connection for every line of the input.
pub fn run_clients(address: SocketAddr, sockets: usize, topics: usize) -> Result<(), Failure> {
    raise_open_files()?;
    let mut members = Target { address, pid: None }.open_from(SOCKET_PATH, 0, sockets)?;
    let joins: Vec<u8> = (0..topics).flat_map(|index| join_frame(&topic(index))).collect();
    for stream in &mut members {
        stream.write_all(&joins)?;
        for index in 0..topics {
            Answer::receive(stream)?.check_reply(&topic(index), None)?;
        }
    }
    println!("joined");
    let (sender, lines) = mpsc::channel();
    thread::spawn(move || io::stdin().lines().try_for_each(|line| sender.send(line)));
    loop {
        match lines.recv_timeout(PONG_INTERVAL) {
            Ok(line) => {
                line?;
                println!("received {}", receive(&mut members, topics)?);
            }
            Err(RecvTimeoutError::Timeout) => {
                members.iter_mut().try_for_each(|stream| stream.write_all(&PONG))?;
            }
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

/// Reads one broadcast per topic on each connection. Returns the number of received messages.
fn receive(members: &mut [TcpStream], topics: usize) -> io::Result<usize> {
    let mut receipts = 0;
    for stream in members {
        for _ in 0..topics {
            Answer::receive(stream)?.check_event("all")?;
            receipts += 1;
        }
    }
    Ok(receipts)
}

fn post(address: SocketAddr, path: &str) -> io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    write!(stream, "POST {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n")?;
    let mut status = String::new();
    BufReader::new(stream).read_line(&mut status)?;
    if status.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(io::Error::other(status)) }
}
