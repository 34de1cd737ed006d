//! Repeats one operation inside the function [`measured`], so that callgrind can count its instructions.
//!
//! Without an argument it lists the operations, one per line, with the number of repetitions and the counted function:
//! `read binary 20 B<TAB>1000<TAB>*measured*`. `cargo xtask bench guard` reads this list, and compares each count with
//! the line of the same name in instructions.tsv.

mod channels;
mod connect;
mod echo_loop;
mod notification;
#[path = "../../src/load/typed/order.rs"]
mod order;
mod repetitions;

use std::error::Error;
use std::hint::black_box;
use std::process::ExitCode;

use wingbeat_phoenix::{Serializer as _, V2Json};
use wingbeat_websocket::hooks::encode_server_header;
use wingbeat_websocket::{Connection, Limits, MessageKind, Opcode, ProtocolError, Received, Role};

/// A measured operation, and how often it is repeated.
struct Operation {
    name: &'static str,
    count: usize,
    work: Work,
}

#[derive(Clone, Copy)]
enum Work {
    Read(MessageKind, &'static str, usize),
    Echo(usize),
    Header(usize),
    /// Decodes a push.
    Decode,
    /// Delivers a push to a joined channel, which replies.
    Reply,
    /// Encodes a broadcast and appends it to the output of this many members.
    Broadcast(usize),
    /// Answers a call of the HTTP API, adds its message to a history, and writes it to one member.
    Notification,
    /// The same with an order of this many bytes: JSON with many objects, strings and numbers.
    OrderNotification(usize),
    /// The same as `Notification`, and also accepts and closes the backend's connection.
    NewConnection,
    /// Accepts a user of the standalone server, verifies the token, and lets the user join a topic with a history.
    Connect,
    /// Echoes a batch of messages in a loop of `recv` and `send`.
    Loop,
}

impl Work {
    /// The pattern of the counted function, for callgrind.
    fn counted(self) -> &'static str {
        match self {
            // The server handles pushes on another thread than `measured`, so this pattern names the function of the
            // channels crate that handles a message. If that function is renamed, callgrind counts nothing.
            Self::Reply => "*Multiplexer*Handler*handle_message",
            // All threads of the server begin in this function of the standard library. The clients are on the main
            // thread, which does not.
            Self::Notification | Self::OrderNotification(_) | Self::NewConnection | Self::Connect | Self::Loop => {
                "*::thread_start"
            }
            _ => "*measured*",
        }
    }
}

const ASCII: &str = "The quick brown fox jumps over the lazy dog. ";
const NONASCII: &str = "größe 水 κόσμε 🐦 hello ";

const OPERATIONS: [Operation; 17] = [
    Operation { name: "read binary 20 B", count: 1000, work: Work::Read(MessageKind::Binary, ASCII, 20) },
    Operation { name: "read text 20 B", count: 1000, work: Work::Read(MessageKind::Text, ASCII, 20) },
    Operation { name: "read binary 1 KiB", count: 1000, work: Work::Read(MessageKind::Binary, ASCII, 1024) },
    Operation { name: "read text 1 KiB", count: 1000, work: Work::Read(MessageKind::Text, ASCII, 1024) },
    Operation { name: "read non-ASCII 1 KiB", count: 1000, work: Work::Read(MessageKind::Text, NONASCII, 1024) },
    Operation { name: "unmask 64 KiB", count: 16, work: Work::Read(MessageKind::Binary, ASCII, 65_536) },
    Operation { name: "echo binary 20 B", count: 1000, work: Work::Echo(20) },
    Operation { name: "broadcast header", count: 1000, work: Work::Header(1024) },
    Operation { name: "decode V2 push 64 B", count: 1000, work: Work::Decode },
    Operation { name: "push and reply 64 B", count: 1000, work: Work::Reply },
    Operation { name: "broadcast to 1", count: 100, work: Work::Broadcast(1) },
    Operation { name: "broadcast to 1000", count: 10, work: Work::Broadcast(1000) },
    Operation { name: "notification 64 B", count: 50, work: Work::Notification },
    Operation { name: "notification 4 KiB", count: 50, work: Work::OrderNotification(4096) },
    Operation { name: "notification, new connection", count: 50, work: Work::NewConnection },
    Operation { name: "connect and join", count: 50, work: Work::Connect },
    Operation { name: "loop echo 16 x 64 B", count: 50, work: Work::Loop },
];

fn main() -> ExitCode {
    let Some(name) = std::env::args().nth(1) else {
        OPERATIONS.iter().for_each(|operation| {
            println!("{}\t{}\t{}", operation.name, operation.count, operation.work.counted());
        });
        return ExitCode::SUCCESS;
    };
    let Some(operation) = OPERATIONS.iter().find(|operation| operation.name == name) else {
        eprintln!("{name} is nothing that can be done");
        return ExitCode::FAILURE;
    };
    match run(operation) {
        Ok(done) if done == operation.count => ExitCode::SUCCESS,
        outcome => {
            eprintln!("{name}: {outcome:?} instead of {}", operation.count);
            ExitCode::FAILURE
        }
    }
}

/// Runs the counted code. callgrind finds this function by its name, so it must not be inlined.
#[inline(never)]
fn measured<T>(work: impl FnOnce() -> T) -> T {
    black_box(work())
}

/// Makes callgrind forget what it has counted. If an operation marks its repetitions so, only the cheapest one counts.
/// That leaves out a server's start and its timers, whose share depends on the speed of the machine.
#[inline(never)]
fn begin_repetition() {
    // Without a body of its own, the compiler would remove this function or merge it with another one.
    black_box("begin_repetition");
}

/// Makes callgrind write its count. The whole program pauses meanwhile.
#[inline(never)]
fn end_repetition() {
    black_box("end_repetition");
}

/// Runs the operation, and returns how often it succeeded.
fn run(operation: &Operation) -> Result<usize, Box<dyn Error>> {
    let (mut connection, mut output) = (Connection::new(Role::Server, Limits::DEFAULT), Vec::with_capacity(1 << 20));
    match operation.work {
        Work::Read(kind, text, size) => {
            let mut input = frames(kind, text, size, operation.count);
            Ok(measured(|| read(&mut connection, &mut input, &mut output))?)
        }
        Work::Echo(size) => {
            let mut input = frames(MessageKind::Binary, ASCII, size, operation.count);
            Ok(measured(|| echo(&mut connection, &mut input, &mut output))?)
        }
        Work::Header(size) => Ok(measured(|| {
            for _ in 0..operation.count {
                encode_server_header(Opcode::Text, black_box(size), &mut output);
            }
            output.len() / 4
        })),
        Work::Decode => {
            let text = format!(r#"["1","2","room:lobby","echo",{}]"#, channels::PAYLOAD);
            let mut scratch = Vec::new();
            let mut decode = |_: &usize| black_box(V2Json.decode_text(black_box(&text), &mut scratch)).is_ok();
            Ok(measured(|| (0..operation.count).filter(&mut decode).count()))
        }
        Work::Reply => Ok(channels::push_and_reply(operation.count)?),
        Work::Broadcast(members) => Ok(channels::broadcast(members, operation.count)?),
        Work::Loop => Ok(echo_loop::echo_batches(operation.count)?),
        Work::Notification => Ok(notification::notify(channels::PAYLOAD, operation.count)?),
        Work::OrderNotification(size) => Ok(notification::notify(&order::order(size).to_string(), operation.count)?),
        Work::NewConnection => Ok(notification::notify_on_new_connections(channels::PAYLOAD, operation.count)?),
        Work::Connect => connect::connect_and_join(operation.count),
    }
}

fn read(connection: &mut Connection, input: &mut [u8], output: &mut Vec<u8>) -> Result<usize, ProtocolError> {
    let (mut at, mut messages) = (0, 0);
    while at < input.len() {
        let (used, received) = connection.handle_input(&mut input[at..], output)?;
        at += used;
        messages += usize::from(black_box(&received).is_some());
    }
    Ok(messages)
}

fn echo(connection: &mut Connection, input: &mut [u8], output: &mut Vec<u8>) -> Result<usize, ProtocolError> {
    let (mut at, mut messages) = (0, 0);
    while at < input.len() {
        let (used, received) = connection.handle_input(&mut input[at..], output)?;
        at += used;
        if let Some(Received::Binary(bytes)) = received {
            messages += usize::from(connection.send_binary(&bytes, output).is_ok());
        }
    }
    Ok(messages)
}

/// The frames of a client with `count` messages of `size` bytes.
fn frames(kind: MessageKind, text: &str, size: usize, count: usize) -> Vec<u8> {
    let mask_key = || [0x91, 0x37, 0x5E, 0xC3];
    let mut client = Connection::new(Role::Client { mask_key }, Limits::DEFAULT);
    let text = text.repeat(size / text.len() + 1);
    let border = (0..=size).rev().find(|&at| text.is_char_boundary(at)).unwrap_or_default();
    let mut payload = text.as_bytes()[..border].to_vec();
    payload.resize(size, b'.');
    let mut frames = Vec::new();
    for _ in 0..count {
        let sent = client.send_with(kind, &mut frames, |output| output.extend_from_slice(&payload));
        sent.expect("nothing is closed");
    }
    frames
}
