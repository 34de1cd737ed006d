//! Compares clients that receive as fast as they can: ours and tokio-tungstenite. Each client is a program that
//! connects, receives until the connection closes, and prints `N messages`; N must be the number that was sent.
//!
//! Also measures the resident memory of our client when it is idle after one compressed echo of 4 KiB.

use std::io::{self, Error, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde::Serialize;

use super::measurements::median;
use super::programs::{self, Kind, PEERS, Program};
use super::server::Placement;
use super::table::Table;
use super::verdict::{self, Goal};
use super::{Format, Peers, Suite};
use crate::floor::upgrade;
use crate::load::frame::{Opcode, server_frame, server_frame_len, server_header_len};
use crate::load::receive::{ReceiveLoad, ReceiveResult};
use crate::process::resident_bytes;

/// Plain messages, and channel events with payloads of the same sizes.
const CELLS: [(&str, ReceiveLoad); 4] = [
    ("20 B", cell(20, false)),
    ("1 KiB", cell(1024, false)),
    ("event, 20 B", cell(20, true)),
    ("event, 1 KiB", cell(1024, true)),
];
/// Our clients for plain messages and for channel events. The callback client must be faster than tokio-tungstenite
/// with messages of 20 bytes.
const OURS: [&str; 2] = ["callback client", "channels client"];
/// The only compared crate with a client that is a stream of messages.
const PEER: &str = PEERS[0].0;
/// The cells about memory: the name, the parameters of permessage-deflate in the server's response, and the goal in
/// KiB.
const IDLE_CELLS: [(&str, &str, Option<u64>); 2] = [
    ("idle, compression", "; client_no_context_takeover; server_no_context_takeover", Some(64)),
    ("idle, context takeover", "", None),
];
/// The two numbers of connections at which memory is measured.
const IDLE_COUNTS: (u64, u64) = (100, 500);
/// How long the benchmark's server waits for the client in the cells about memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

const fn cell(size: usize, are_events: bool) -> ReceiveLoad {
    ReceiveLoad { size, are_events, duration: Duration::ZERO }
}

/// The result of one client in one cell.
#[derive(Serialize)]
struct ClientRow<'a> {
    cell: &'a str,
    client: &'a str,
    rate: f64,
    cpu_ns: f64,
    /// The median of this client's rates, relative to those of tokio-tungstenite.
    rate_ratio: Option<f64>,
    /// This client's CPU time, relative to that of tokio-tungstenite.
    cpu_ratio: Option<f64>,
}

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<bool> {
    let own = programs::build("listener", &["wingbeat-bench/clients"])?;
    let ours = Program::new(Kind::Ours, "", own);
    let bare = [ours.with(OURS[0], &["--client", "callback"]), ours.with("WebSocket", &["--client", "websocket"])];
    let channels = [ours.with(OURS[1], &["--client", "channels"])];
    let mut peers = if suite.peers == Peers::None { Vec::new() } else { programs::build_peers()? };
    peers.retain(|peer| peer.name == PEER);
    let table = Table::without_header("client", suite.format);
    match suite.format {
        Format::Markdown => {
            println!("| messages | client | per second | CPU ns | rate x | CPU x |\n|{}", " --- |".repeat(6));
        }
        Format::Table => {
            println!("{:<10} {:<16} {:>11} {:>8} {:>7} {:>7}", "client", "", "per second", "CPU ns", "rate x", "CPU x");
        }
        Format::Json => {}
    }
    let mut goals = Vec::new();
    for (cell, load) in CELLS.into_iter().filter(|cell| suite.selects(cell.0)) {
        let load = ReceiveLoad { duration: suite.duration, ..load };
        let own = if load.are_events { &channels[..] } else { &bare };
        let clients: Vec<&Program> = own.iter().chain(&peers).collect();
        let mut rounds: Vec<Vec<ReceiveResult>> = clients.iter().map(|_| Vec::new()).collect();
        for _ in 0..suite.rounds {
            for (client, rounds) in clients.iter().zip(&mut rounds) {
                rounds.push(measure_once(client, load, placement)?);
            }
        }
        for row in rows(cell, &clients, &rounds) {
            print(&table, suite.format, &row);
            if let Some(ratio) = row.rate_ratio.filter(|_| (cell, row.client) == (CELLS[0].0, OURS[0])) {
                goals.push(Goal::new(
                    format!("{cell}: the {} ahead of {PEER}", row.client),
                    format!("{ratio:.2}"),
                    ratio > 1.0,
                ));
            }
        }
    }
    goals.extend(run_idle(suite, &table, &ours.with("WebSocket", &["--client", "idle"]), placement)?);
    table.judge(&goals, &verdict::summary(&goals));
    Ok(true)
}

/// Measures and prints the cells about memory, and returns their goals.
fn run_idle(suite: &Suite, table: &Table, client: &Program, placement: Placement) -> io::Result<Vec<Goal>> {
    let mut goals = Vec::new();
    for (index, (cell, params, goal)) in IDLE_CELLS.into_iter().filter(|cell| suite.selects(cell.0)).enumerate() {
        let (name, bytes) = (&client.name, measure_idle(client, params, placement)?);
        if index == 0 && suite.format == Format::Markdown {
            println!("\n| connection | client | bytes |\n|{}", " --- |".repeat(3));
        }
        match suite.format {
            Format::Json => table.print_json(&serde_json::json!({ "cell": cell, "client": name, "bytes_each": bytes })),
            Format::Markdown => println!("| {cell} | {name} | {bytes} |"),
            Format::Table => println!("{cell:<27} {bytes:>11} bytes"),
        }
        if let Some(kib) = goal {
            goals.push(Goal::new(format!("{cell}: at most {kib} KiB"), format!("{bytes} bytes"), bytes <= kib << 10));
        }
    }
    Ok(goals)
}

/// Returns the client's resident bytes for each idle connection.
fn measure_idle(client: &Program, params: &str, placement: Placement) -> io::Result<u64> {
    let (mut child, listener) = start(client, placement)?;
    let (mut streams, (from, to)) = (Vec::new(), IDLE_COUNTS);
    let mut bytes_after = |count| {
        // On Linux, the listener's read timeout applies to `accept`, and to the reads of the accepted TCP sockets.
        socket2::SockRef::from(&listener).set_read_timeout(Some(IDLE_TIMEOUT))?;
        for _ in 0..count {
            streams.push(echo_once(listener.accept()?.0, params)?);
        }
        resident_bytes(child.id())
    };
    let grown = bytes_after(from).and_then(|before| Ok(bytes_after(to - from)?.saturating_sub(before)));
    child.kill()?;
    child.wait()?;
    Ok(grown? / (to - from))
}

/// Accepts a WebSocket with compression, and sends its first frame back without inflating it.
fn echo_once(mut stream: TcpStream, params: &str) -> io::Result<TcpStream> {
    const RSV1: u8 = 0x40;
    let head = read_until(&mut stream, upgrade::read)?.response;
    let head = format!("{}\r\nsec-websocket-extensions: permessage-deflate{params}\r\n\r\n", head.trim_end());
    stream.write_all(head.as_bytes())?;
    // A client's frame is four bytes longer than a server's frame with the same payload, because it has a masking key.
    let frame = read_until(&mut stream, |input| input.get(..server_frame_len(input)? + 4).map(<[u8]>::to_vec))?;
    if frame[0] & RSV1 == 0 {
        return Err(Error::other("the client has not compressed its message"));
    }
    let (mask, masked) = frame[server_header_len(frame[1])..].split_at(4);
    let payload: Vec<u8> = masked.iter().zip(mask.iter().cycle()).map(|(byte, key)| byte ^ key).collect();
    let mut echo = server_frame(Opcode::Text, &payload);
    echo[0] |= RSV1;
    stream.write_all(&echo)?;
    Ok(stream)
}

fn read_until<T>(stream: &mut TcpStream, parse: impl Fn(&[u8]) -> Option<T>) -> io::Result<T> {
    let (mut input, mut chunk) = (Vec::new(), [0; 1024]);
    loop {
        match stream.read(&mut chunk)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => input.extend_from_slice(&chunk[..count]),
        }
        if let Some(parsed) = parse(&input) {
            return Ok(parsed);
        }
    }
}

/// Starts a client, which connects to the returned listener.
fn start(client: &Program, placement: Placement) -> io::Result<(Child, TcpListener)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut command = Command::new(&client.path);
    command.args(&client.arguments).args(["--connect", &listener.local_addr()?.to_string()]);
    Ok((placement.spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()))?, listener))
}

/// Starts one client and measures it. The number of messages that it reports must be the number sent.
fn measure_once(client: &Program, load: ReceiveLoad, placement: Placement) -> io::Result<ReceiveResult> {
    let (mut child, listener) = start(client, placement)?;
    let result = load.run(&listener, child.id());
    if result.is_err() {
        child.kill()?;
    }
    let mut output = String::new();
    child.stdout.take().ok_or(io::ErrorKind::NotFound)?.read_to_string(&mut output)?;
    child.wait()?;
    let result = result?;
    if output.trim() == format!("{} messages", result.sent) {
        return Ok(result);
    }
    Err(Error::other(format!("{} has heard {output:?} of {}", client.name, result.sent)))
}

fn rows<'a>(
    cell: &'a str,
    clients: &'a [&'a Program],
    rounds: &'a [Vec<ReceiveResult>],
) -> impl Iterator<Item = ClientRow<'a>> {
    let peer = clients.iter().position(|client| client.name == PEER);
    let ratio = move |results: &[ReceiveResult], figure: fn(&ReceiveResult) -> f64| {
        let pairs = results.iter().zip(&rounds[peer?]);
        median(pairs.map(|(one, other)| figure(one) / figure(other)).collect())
    };
    clients.iter().zip(rounds).map(move |(client, results)| {
        let median =
            |figure: fn(&ReceiveResult) -> f64| median(results.iter().map(figure).collect()).unwrap_or(f64::NAN);
        ClientRow {
            cell,
            client: &client.name,
            rate: median(|result| result.rate),
            cpu_ns: median(|result| result.cpu_ns),
            rate_ratio: ratio(results, |result| result.rate),
            cpu_ratio: ratio(results, |result| result.cpu_ns),
        }
    })
}

fn print(table: &Table, format: Format, row: &ClientRow<'_>) {
    let ClientRow { cell, client, rate, cpu_ns, rate_ratio, cpu_ratio } = row;
    let [rate_ratio, cpu_ratio] = [rate_ratio, cpu_ratio].map(|ratio| super::table::number(*ratio, 2));
    match format {
        Format::Json => table.print_json(row),
        Format::Markdown => println!("| {cell} | {client} | {rate:.0} | {cpu_ns:.1} | {rate_ratio} | {cpu_ratio} |"),
        Format::Table => println!("{cell:<10} {client:<16} {rate:>11.0} {cpu_ns:>8.1} {rate_ratio:>7} {cpu_ratio:>7}"),
    }
}
