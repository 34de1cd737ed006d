//! Echoes and broadcasts with compression. The messages differ, so the server's frames have different lengths, and this
//! load reads and compares each of them.

use std::io::{self, BufReader, Read, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::deflate::{compressed_frame, read_compressed};
use super::documents::Document;
use super::frame::{Opcode, client_frame, read_server_frame};
use super::report::{Meter, Report, histogram};
use super::target::Target;

const ECHO_PATH: &str = "/deflate";
const SUBSCRIBE_PATH: &str = "/sub";
const PUBLISH_PATH: &str = "/pub";

/// Where a message goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// A client sends it compressed, and gets it back compressed.
    Echo,
    /// A publisher sends it uncompressed, as a backend would, and all clients get it compressed.
    Broadcast,
}

/// The messages of a measurement, and the answers of one server to them.
#[derive(Debug)]
pub struct CompressionLoad {
    route: Route,
    exchanges: Vec<Exchange>,
}

/// A text, the frame that sends it, and the first frame in which the server has sent it on.
#[derive(Debug)]
struct Exchange {
    text: String,
    message: Vec<u8>,
    answer: Vec<u8>,
}

impl CompressionLoad {
    /// Sends each message once, and checks that the server's frame is compressed and inflates to the message.
    pub fn prepare(target: &Target, route: Route, document: Document, size: usize) -> io::Result<Self> {
        let mut receiver = target.open_deflating(route.receiver_path(), 1)?.remove(0);
        let mut sender = match route {
            Route::Echo => receiver.try_clone()?,
            Route::Broadcast => open_publisher(target)?,
        };
        let mut exchanges = Vec::new();
        for text in document.samples(size)? {
            let message = match route {
                Route::Echo => compressed_frame(Opcode::Text, text.as_bytes())?,
                Route::Broadcast => client_frame(Opcode::Text, text.as_bytes()),
            };
            sender.write_all(&message)?;
            let answer = read_compressed(&mut receiver, text.as_bytes())?;
            exchanges.push(Exchange { text, message, answer });
        }
        Ok(Self { route, exchanges })
    }

    /// The size of each of the server's frames, in bytes.
    pub fn frame_bytes(&self) -> impl ExactSizeIterator<Item = usize> {
        self.exchanges.iter().map(|exchange| exchange.answer.len())
    }

    /// Runs the measurement with this many clients. The report counts echoes, or whole broadcasts.
    pub fn run(&self, target: &Target, clients: usize, duration: Duration) -> io::Result<Report> {
        let streams = target.open_deflating(self.route.receiver_path(), clients)?;
        let mut streams = Vec::from_iter(streams.into_iter().map(BufReader::new));
        match self.route {
            Route::Echo => self.echo(target, &mut streams, duration),
            Route::Broadcast => self.broadcast(target, &mut streams, duration),
        }
    }

    /// Each connection has one message in flight.
    fn echo(&self, target: &Target, streams: &mut [BufReader<TcpStream>], duration: Duration) -> io::Result<Report> {
        let meter = Meter::start(target.pid, 0)?;
        for (number, stream) in streams.iter_mut().enumerate() {
            stream.get_mut().write_all(&self.exchange(number).message)?;
        }
        let mut sent = streams.len();
        let mut echoed = 0;
        while echoed < sent {
            let stream = &mut streams[echoed % streams.len()];
            self.exchange(echoed).expect_answer(stream)?;
            echoed += 1;
            if Instant::now() < meter.since() + duration {
                stream.get_mut().write_all(&self.exchange(sent).message)?;
                sent += 1;
            }
        }
        meter.stop(echoed as u64, &histogram())
    }

    /// The next broadcast begins when all `subscribers` have received this one.
    fn broadcast(&self, target: &Target, subscribers: &mut [impl Read], duration: Duration) -> io::Result<Report> {
        let mut publisher = open_publisher(target)?;
        let meter = Meter::start(target.pid, 0)?;
        let mut sent = 0;
        while sent == 0 || Instant::now() < meter.since() + duration {
            let exchange = self.exchange(sent);
            publisher.write_all(&exchange.message)?;
            sent += 1;
            for subscriber in &mut *subscribers {
                exchange.expect_answer(subscriber)?;
            }
        }
        meter.stop(sent as u64, &histogram())
    }

    fn exchange(&self, number: usize) -> &Exchange {
        &self.exchanges[number % self.exchanges.len()]
    }
}

impl Route {
    fn receiver_path(self) -> &'static str {
        match self {
            Self::Echo => ECHO_PATH,
            Self::Broadcast => SUBSCRIBE_PATH,
        }
    }
}

impl Exchange {
    fn expect_answer(&self, stream: &mut impl Read) -> io::Result<()> {
        let frame = read_server_frame(stream)?;
        // Inflating each frame would slow the generator down. But ws does not always compress a text alike.
        if frame != self.answer {
            read_compressed(&mut &frame[..], self.text.as_bytes())?;
        }
        Ok(())
    }
}

fn open_publisher(target: &Target) -> io::Result<TcpStream> {
    Ok(target.open(PUBLISH_PATH, 1)?.remove(0))
}
