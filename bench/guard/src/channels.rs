//! The operations that need a server: pushes with replies, and broadcasts. The server has one worker and runs in this
//! process. Its only clients are minimal ones, so that the number of instructions is the same in each run.

use std::io::{self, Error, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc;
use std::time::Duration;

use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, Outcome, Params, Payload, RawEvent,
    Refusal, Routes, Running, Socket, Topic, not_found,
};
use wingbeat_transport::EncodedMessage;
use wingbeat_websocket::{Connection, Limits, MessageKind, Role};

use crate::measured;

pub(crate) const TOPIC: &str = "room:lobby";
const FIELDS: &str = "Host: localhost\r\nConnection: Upgrade\r\n\
    Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// The payload of pushes and broadcasts: 64 bytes of JSON.
pub(crate) const PAYLOAD: &str = r#"{"m":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"}"#;

struct User;

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Room>("room:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

struct Room;

impl Channel for Room {
    type Socket = User;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, event: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::ok(event.payload)
    }
}

pub(crate) struct Server {
    pub(crate) running: Running,
    handle: EndpointHandle,
}

impl Server {
    fn start() -> io::Result<Self> {
        Self::start_with(|endpoint| endpoint)
    }

    pub(crate) fn start_with(extend: impl FnOnce(Endpoint) -> Endpoint) -> io::Result<Self> {
        Self::serve(extend(Endpoint::new(Self::config()).socket::<User>("/socket")))
    }

    pub(crate) fn config() -> Config {
        Config::new().with_listen(SocketAddr::from(([127, 0, 0, 1], 0))).with_threads(1)
    }

    pub(crate) fn serve(endpoint: Endpoint) -> io::Result<Self> {
        let handle = endpoint.handle();
        let running = endpoint.start(not_found()).map_err(Error::other)?;
        Ok(Self { running, handle })
    }

    /// Connects a client that has joined a channel.
    fn join(&self) -> io::Result<Client> {
        let mut client = Client::open(self.running.local_addr())?;
        client.ask(&format!(r#"["1","1","{TOPIC}","phx_join",{{}}]"#), r#"{"response":{},"status":"ok"}]"#)?;
        Ok(client)
    }
}

pub(crate) struct Client {
    stream: TcpStream,
    protocol: Connection,
}

impl Client {
    pub(crate) fn open(address: SocketAddr) -> io::Result<Self> {
        Self::open_at(address, "/socket/websocket?vsn=2.0.0")
    }

    pub(crate) fn open_at(address: SocketAddr, path: &str) -> io::Result<Self> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\n{FIELDS}").as_bytes())?;
        read_until(&mut stream, "\r\n\r\n")?;
        let mask_key = || [0x91, 0x37, 0x5E, 0xC3];
        Ok(Self { stream, protocol: Connection::new(Role::Client { mask_key }, Limits::DEFAULT) })
    }

    /// Joins a topic, and asks for its history, which must be empty.
    pub(crate) fn join_with_history(&mut self, topic: &str) -> io::Result<()> {
        self.ask(&format!(r#"["1","1","{topic}","phx_join",{{"phx_history":{{}}}}]"#), r#""status":"ok"}]"#)?;
        // The event `phx_history` follows the reply.
        self.expect("}]")
    }

    /// Sends a message and receives its answer, which must end with `end`.
    pub(crate) fn ask(&mut self, text: &str, end: &str) -> io::Result<()> {
        self.ask_many(1, text, end)
    }

    /// The same for `count` equal messages in one write.
    pub(crate) fn ask_many(&mut self, count: usize, text: &str, end: &str) -> io::Result<()> {
        let mut frame = Vec::new();
        let write = |output: &mut Vec<u8>| output.extend_from_slice(text.as_bytes());
        self.protocol.send_with(MessageKind::Text, &mut frame, write).map_err(Error::other)?;
        self.stream.write_all(&frame.repeat(count))?;
        (0..count).try_for_each(|_| self.expect(end))
    }

    /// Receives a message of less than 64 KiB, which must end with `end`.
    pub(crate) fn expect(&mut self, end: &str) -> io::Result<()> {
        let mut header = [0; 2];
        self.stream.read_exact(&mut header)?;
        let len = match header[1] {
            126 => {
                self.stream.read_exact(&mut header)?;
                usize::from(u16::from_be_bytes(header))
            }
            short => usize::from(short),
        };
        let mut text = vec![0; len];
        self.stream.read_exact(&mut text)?;
        if text.ends_with(end.as_bytes()) {
            return Ok(());
        }
        Err(Error::other(format!("{} does not end in {end}", String::from_utf8_lossy(&text))))
    }
}

/// Reads up to and including `end`.
pub(crate) fn read_until(stream: &mut impl Read, end: &str) -> io::Result<Vec<u8>> {
    let mut input = Vec::new();
    let mut byte = [0];
    while !input.ends_with(end.as_bytes()) {
        stream.read_exact(&mut byte)?;
        input.push(byte[0]);
    }
    Ok(input)
}

/// Sends pushes and receives their replies. callgrind counts the instructions of the server's multiplexer, which
/// handles the pushes, and not those of this function.
pub(crate) fn push_and_reply(count: usize) -> io::Result<usize> {
    let server = Server::start()?;
    let mut client = server.join()?;
    let (push, end) = (format!(r#"["1","2","{TOPIC}","echo",{PAYLOAD}]"#), format!("{PAYLOAD},\"status\":\"ok\"}}]"));
    (0..count).try_for_each(|_| client.ask(&push, &end))?;
    Ok(count)
}

/// Sends broadcasts to the members on one worker, within a turn of this worker. Counting ends when each member has the
/// message in its output.
pub(crate) fn broadcast(members: usize, count: usize) -> io::Result<usize> {
    raise_open_files()?;
    let server = Server::start()?;
    let mut clients = (0..members).map(|_| server.join()).collect::<io::Result<Vec<_>>>()?;
    let workers = server.running.workers();
    let worker = workers.ids().next().ok_or_else(|| Error::other("there is one worker"))?;
    let (done, outcome) = mpsc::channel();
    let handle = server.handle.clone();
    let job = move |turn: &mut wingbeat_transport::workers::Turn| {
        let payload = Payload::json(&serde_json::json!({ "m": "x".repeat(56) })).map_err(Error::other);
        let nothing = EncodedMessage::text("");
        let sent = payload.and_then(|payload| {
            let payloads = vec![payload; count];
            measured(|| {
                payloads.into_iter().try_for_each(|payload| {
                    handle.broadcast(TOPIC, "shout", payload).map_err(Error::other)?;
                    // Before a worker sends a message, even to nobody, it delivers the queued broadcasts. This call
                    // therefore includes the delivery in the count.
                    turn.send_many([], &nothing);
                    Ok(())
                })
            })
        });
        let _ = done.send(sent);
    };
    workers.run(worker, job).map_err(Error::other)?;
    outcome.recv_timeout(TIMEOUT).map_err(Error::other)??;
    let end = format!("\"{TOPIC}\",\"shout\",{PAYLOAD}]");
    for client in &mut clients {
        (0..count).try_for_each(|_| client.expect(&end))?;
    }
    Ok(count)
}

/// Raises the limit of open files, because this process has both ends of all connections.
fn raise_open_files() -> io::Result<()> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}
