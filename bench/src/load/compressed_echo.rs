//! An echo with compression in both directions. Its messages differ, so the answers have different lengths, and this
//! load reads and compares each of them.

use std::io::{self, BufReader, Write as _};
use std::time::{Duration, Instant};

use super::deflate::{compressed_frame, read_compressed};
use super::documents::Document;
use super::frame::{Opcode, read_server_frame};
use super::report::{Meter, Report, histogram};
use super::target::Target;

/// The messages of a measurement, and the answers of one server to them.
#[derive(Debug)]
pub struct CompressedEchoLoad {
    path: String,
    exchanges: Vec<Exchange>,
}

/// A text, the frame that sends it, and the frame of its first echo.
#[derive(Debug)]
struct Exchange {
    text: String,
    message: Vec<u8>,
    echo: Vec<u8>,
}

impl CompressedEchoLoad {
    /// Sends each message once, and checks that its echo is compressed and inflates to the message.
    pub fn prepare(target: &Target, path: &str, document: Document, size: usize) -> io::Result<Self> {
        let mut stream = target.open_deflating(path, 1)?.remove(0);
        let mut exchanges = Vec::new();
        for text in document.samples(size) {
            let message = compressed_frame(Opcode::Text, text.as_bytes())?;
            stream.write_all(&message)?;
            let echo = read_compressed(&mut stream, text.as_bytes())?;
            exchanges.push(Exchange { text, message, echo });
        }
        Ok(Self { path: path.into(), exchanges })
    }

    /// The size of each echo's frame, in bytes.
    pub fn echo_bytes(&self) -> impl ExactSizeIterator<Item = usize> {
        self.exchanges.iter().map(|exchange| exchange.echo.len())
    }

    /// Runs the measurement. Each connection has one message in flight.
    pub fn run(&self, target: &Target, connections: usize, duration: Duration) -> io::Result<Report> {
        let streams = target.open_deflating(&self.path, connections)?;
        let mut streams = Vec::from_iter(streams.into_iter().map(BufReader::new));
        let exchange = |number: usize| &self.exchanges[number % self.exchanges.len()];
        let meter = Meter::start(target.pid, 0)?;
        for (number, stream) in streams.iter_mut().enumerate() {
            stream.get_mut().write_all(&exchange(number).message)?;
        }
        let mut sent = connections;
        let mut echoed = 0;
        while echoed < sent {
            let stream = &mut streams[echoed % connections];
            let Exchange { text, echo, .. } = exchange(echoed);
            let frame = read_server_frame(stream)?;
            // Inflating each echo would slow the generator down. But ws does not always compress a text alike.
            if frame != *echo {
                read_compressed(&mut &frame[..], text.as_bytes())?;
            }
            echoed += 1;
            if Instant::now() < meter.since() + duration {
                stream.get_mut().write_all(&exchange(sent).message)?;
                sent += 1;
            }
        }
        meter.stop(echoed as u64, &histogram())
    }
}
