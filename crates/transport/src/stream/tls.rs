//! TLS over a plain socket. The unbuffered session of rustls only converts bytes; this file reads and writes them.
//!
//! An idle session holds no buffer. All sessions of a thread read into one shared buffer, and each keeps only an
//! incomplete record, decrypted bytes that were not read yet, and ciphertext that the socket did not accept. The size
//! of the shared buffer limits the kept input. [`CHUNK_BYTES`] and the size of the handshake limit the unsent
//! ciphertext.

use std::cell::RefCell;
use std::io::{self, ErrorKind, IoSlice};
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{ConnectionState, EncodeError, EncodeTlsData, EncryptError, UnbufferedStatus, WriteTraffic};

use crate::budget::ClientCharge;
use crate::system::{ReadOutcome, Socket};

/// The size of the shared buffer for ciphertext. It holds several records of the maximum size, and more than the 64 KiB
/// that rustls allows for a handshake message.
const INCOMING_BYTES: usize = 80 << 10;
/// The maximum size of one read before the TLS session starts. The bytes after the PROXY header must fit into the
/// buffer for ciphertext.
const RAW_BYTES: usize = 16 << 10;
/// The amount of plaintext that is encrypted at once: two records of the maximum size. The stream accepts more
/// plaintext only after the socket has accepted the last chunk.
const CHUNK_BYTES: usize = 32 << 10;
/// The maximum size that TLS adds to [`CHUNK_BYTES`] of plaintext: record headers, authentication tags, and a key
/// update.
const OVERHEAD_BYTES: usize = 512;

/// Buffers that all sessions of a thread share. While one session has borrowed them, no other session of the thread may
/// read or write: the `RefCell` would panic.
struct Scratch {
    incoming: Vec<u8>,
    plain: Vec<u8>,
    outgoing: Vec<u8>,
}

impl Scratch {
    fn new() -> Self {
        Self {
            incoming: vec![0; INCOMING_BYTES],
            plain: Vec::with_capacity(CHUNK_BYTES),
            outgoing: vec![0; CHUNK_BYTES + OVERHEAD_BYTES],
        }
    }
}

thread_local! {
    static SCRATCH: RefCell<Scratch> = RefCell::new(Scratch::new());
}

/// The server's side of TLS.
///
/// Input goes from the socket through `incoming` and `plain` to the reader, and output through `unsent` to the socket.
/// The two directions end independently, each with its own close_notify. `is_failed` ends both.
pub(crate) struct TlsStream {
    pub(super) socket: Socket,
    session: UnbufferedServerConnection,
    /// Ciphertext that is not decrypted yet: an incomplete record, or more if `may_hold_records`.
    incoming: Vec<u8>,
    /// Decrypted bytes that were not read yet.
    plain: Vec<u8>,
    /// Ciphertext that the socket did not accept.
    unsent: Vec<u8>,
    /// The session has not started, because the PROXY header comes first.
    awaits_preamble: bool,
    /// `incoming` may hold complete records.
    may_hold_records: bool,
    /// The peer's close_notify has arrived.
    has_peer_closed: bool,
    /// The server has sent its close_notify, or it waits in `unsent`.
    has_server_closed: bool,
    /// The peer broke the protocol. Data that arrived before that can still be read.
    is_failed: bool,
    /// Counts the session in the server's memory.
    pub(crate) charge: Option<ClientCharge>,
}

impl TlsStream {
    /// Starts a session. Its handshake happens as part of reading. If there is a PROXY header, [`read`](Self::read)
    /// returns unencrypted bytes until [`end_preamble`](Self::end_preamble) is called, and nothing can be written.
    ///
    /// # Errors
    /// The configuration cannot be used, or the operating system provides no randomness.
    pub(crate) fn accept(socket: Socket, config: Arc<ServerConfig>, has_preamble: bool) -> io::Result<Self> {
        let session = UnbufferedServerConnection::new(config).map_err(io::Error::other)?;
        Ok(Self {
            socket,
            session,
            incoming: Vec::new(),
            plain: Vec::new(),
            unsent: Vec::new(),
            awaits_preamble: has_preamble,
            may_hold_records: false,
            has_peer_closed: false,
            has_server_closed: false,
            is_failed: false,
            charge: None,
        })
    }

    /// Reads plaintext. A count of 0 means that the peer has sent close_notify.
    ///
    /// # Errors
    /// `WouldBlock` if the socket has no data; `UnexpectedEof` if the TCP connection ended without close_notify, so
    /// that data may have been cut off; `InvalidData` if the peer broke the protocol.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<ReadOutcome> {
        SCRATCH.with_borrow_mut(|scratch| self.read_with(buffer, &mut scratch.incoming))
    }

    /// Starts the session. It begins with `early`, which was read after the PROXY header: at most [`RAW_BYTES`].
    pub(crate) fn end_preamble(&mut self, early: &[u8]) {
        debug_assert!(early.len() <= RAW_BYTES, "the last read was longer than any");
        self.awaits_preamble = false;
        self.incoming = early.to_vec();
        self.may_hold_records = !early.is_empty();
    }

    fn read_with(&mut self, buffer: &mut [u8], incoming: &mut [u8]) -> io::Result<ReadOutcome> {
        if self.awaits_preamble {
            let most = buffer.len().min(RAW_BYTES);
            return self.socket.recv(&mut buffer[..most]);
        }
        loop {
            if !self.plain.is_empty() {
                return Ok(ReadOutcome { count: self.take_plain(buffer), is_drained: false });
            }

            let kept = self.incoming.len();
            incoming[..kept].copy_from_slice(&self.incoming);
            let ciphertext = if self.may_hold_records {
                // Decrypt the kept records before reading more.
                ReadOutcome { count: 0, is_drained: false }
            } else if self.is_failed {
                return Err(ErrorKind::InvalidData.into());
            } else if self.has_peer_closed {
                return Ok(ReadOutcome { count: 0, is_drained: false });
            } else {
                self.read_ciphertext(&mut incoming[kept..])?
            };
            let count = self.take_records(&mut incoming[..kept + ciphertext.count], buffer);
            if count > 0 {
                return Ok(ReadOutcome { count, is_drained: ciphertext.is_drained && !self.holds_input() });
            }
        }
    }

    /// Moves bytes that were decrypted earlier into `buffer`, and returns their number.
    #[inline]
    fn take_plain(&mut self, buffer: &mut [u8]) -> usize {
        let count = self.plain.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.plain[..count]);
        self.plain.drain(..count);
        if self.plain.is_empty() {
            self.plain = Vec::new();
        }
        count
    }

    /// Reads at least one byte from the socket into `space`, the free part of the shared buffer.
    #[inline]
    fn read_ciphertext(&mut self, space: &mut [u8]) -> io::Result<ReadOutcome> {
        if space.is_empty() {
            return Err(self.fail(&rustls::Error::General("a message of the handshake is too long".into())));
        }
        let ciphertext = self.socket.recv(space)?;
        if ciphertext.count == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(ciphertext)
    }

    /// Decrypts `incoming` until `buffer` is full, and keeps the rest. Returns the number of bytes in `buffer`.
    fn take_records(&mut self, incoming: &mut [u8], buffer: &mut [u8]) -> usize {
        let mut count = 0;
        let mut surplus = Vec::new();
        let (used, result) = self.drive(
            incoming,
            |record| {
                let fits = record.len().min(buffer.len() - count);
                buffer[count..count + fits].copy_from_slice(&record[..fits]);
                surplus.extend_from_slice(&record[fits..]);
                count += fits;
                surplus.is_empty()
            },
            |_| (),
        );
        self.keep(&incoming[used..]);
        self.may_hold_records = !surplus.is_empty() && !self.incoming.is_empty();
        self.plain = surplus;
        if let Err(error) = result {
            self.fail(&error);
        }
        // Send messages of the handshake. If the socket fails, the next read reports it.
        let _ = self.flush();
        count
    }

    /// Processes `incoming`, and returns how much of it was used. Decrypted records go to `take` until that returns
    /// `false`. When nothing is left to process and the handshake is done, calls `ready`, which can write.
    fn drive<R>(
        &mut self,
        incoming: &mut [u8],
        mut take: impl FnMut(&[u8]) -> bool,
        ready: impl FnOnce(&mut WriteTraffic<'_, ServerConnectionData>) -> R,
    ) -> (usize, Result<Option<R>, rustls::Error>) {
        let mut used = 0;
        loop {
            let UnbufferedStatus { discard, state } = self.session.process_tls_records(&mut incoming[used..]);
            let mut goes_on = true;
            match state {
                Err(error) => return (used + discard, Err(error)),
                Ok(ConnectionState::ReadTraffic(mut traffic)) => {
                    while let Some(record) = traffic.next_record() {
                        match record {
                            Ok(record) => goes_on &= take(record.payload),
                            Err(error) => return (used + discard, Err(error)),
                        }
                    }
                }
                Ok(ConnectionState::EncodeTlsData(data)) => encode(data, &mut self.unsent),
                Ok(ConnectionState::TransmitTlsData(data)) => data.done(),
                Ok(ConnectionState::PeerClosed) => self.has_peer_closed = true,
                Ok(ConnectionState::WriteTraffic(mut traffic)) => {
                    let result = ready(&mut traffic);
                    return (used + discard, Ok(Some(result)));
                }
                // rustls could also report early data, but the server never offers that. In all remaining states, the
                // session waits for the peer.
                Ok(_) => goes_on = false,
            }
            used += discard;
            if !goes_on {
                return (used, Ok(None));
            }
        }
    }

    fn keep(&mut self, incoming: &[u8]) {
        if incoming.is_empty() {
            self.incoming = Vec::new();
        } else {
            self.incoming.clear();
            self.incoming.extend_from_slice(incoming);
        }
    }

    /// Logs the error, and sends an alert to the peer.
    #[cold]
    fn fail(&mut self, error: &rustls::Error) -> io::Error {
        tracing::debug!(peer = ?self.socket.peer_addr(), %error, "TLS failed");
        self.is_failed = true;
        self.may_hold_records = false;
        // The session has queued an alert, and returns it before any other state or error.
        let mut incoming = std::mem::take(&mut self.incoming);
        if let UnbufferedStatus { state: Ok(ConnectionState::EncodeTlsData(data)), .. } =
            self.session.process_tls_records(&mut incoming)
        {
            encode(data, &mut self.unsent);
        }
        let _ = self.flush();
        ErrorKind::InvalidData.into()
    }

    /// Whether the next read has a result without new input from the socket: data, the end of the stream, or an error.
    fn holds_input(&self) -> bool {
        !self.plain.is_empty() || self.may_hold_records || self.is_failed || self.has_peer_closed
    }

    #[inline]
    pub(crate) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// Writes the ciphertext in `unsent`, as far as the socket accepts it now.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        if self.unsent.is_empty() {
            return Ok(());
        }
        let written = write_all(&mut self.socket, &self.unsent)?;
        self.unsent.drain(..written);
        if self.unsent.is_empty() {
            self.unsent = Vec::new();
        }
        Ok(())
    }

    /// Encrypts and writes. Returns the number of accepted bytes. These are sent, or [kept](Self::has_unsent) until the
    /// socket accepts them; until then, nothing more is accepted.
    ///
    /// # Errors
    /// `WouldBlock` if nothing is accepted now, else the error of the operating system.
    pub(crate) fn write(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.flush()?;
        let written = SCRATCH.try_with(|scratch| self.write_with(slices, &mut scratch.borrow_mut()));
        // A thread that exits the process writes its last frames after its thread-locals are gone.
        written.unwrap_or_else(|_| self.write_with(slices, &mut Scratch::new()))
    }

    fn write_with(&mut self, slices: &[IoSlice<'_>], scratch: &mut Scratch) -> io::Result<usize> {
        let mut taken = 0;
        let mut plaintext = Plaintext { slices, index: 0, offset: 0 };
        // Each pass encrypts and writes one chunk, until the socket is full.
        while !self.has_unsent() {
            let chunk = plaintext.next_chunk(&mut scratch.plain);
            if chunk.is_empty() {
                // All slices are written.
                return Ok(taken);
            }
            let is_accepted = self.write_chunk(chunk, &mut scratch.outgoing)?;
            if !is_accepted {
                break;
            }
            taken += chunk.len();
        }
        // The socket is full, or the handshake is not done.
        if taken > 0 { Ok(taken) } else { Err(ErrorKind::WouldBlock.into()) }
    }

    /// Encrypts `chunk`, and writes what the socket accepts of it. Returns `false` if the handshake is not done.
    fn write_chunk(&mut self, chunk: &[u8], outgoing: &mut Vec<u8>) -> io::Result<bool> {
        let Some(encrypted) = self.encrypt(|traffic| traffic.encrypt(chunk, outgoing))? else { return Ok(false) };
        let length = match encrypted {
            Ok(length) => length,
            Err(EncryptError::InsufficientSize(size)) => {
                outgoing.resize(size.required_size, 0);
                return self.write_chunk(chunk, outgoing);
            }
            Err(error) => return Err(io::Error::other(error)),
        };
        // The session may have queued a TLS message, such as a key update, that must be sent before this chunk.
        self.flush()?;
        let written = if self.has_unsent() { 0 } else { write_all(&mut self.socket, &outgoing[..length])? };
        self.unsent.extend_from_slice(&outgoing[written..length]);
        Ok(true)
    }

    /// Calls `write` if the handshake is done. First passes all undecrypted input to rustls, which allows a write only
    /// after that.
    fn encrypt<R>(
        &mut self,
        write: impl FnOnce(&mut WriteTraffic<'_, ServerConnectionData>) -> R,
    ) -> io::Result<Option<R>> {
        if self.is_failed {
            return Err(ErrorKind::BrokenPipe.into());
        }
        if self.awaits_preamble {
            return Ok(None);
        }
        let mut incoming = std::mem::take(&mut self.incoming);
        let mut plain = std::mem::take(&mut self.plain);
        let take = |record: &[u8]| {
            plain.extend_from_slice(record);
            true
        };
        let (used, result) = self.drive(&mut incoming, take, write);
        self.plain = plain;
        incoming.drain(..used);
        self.incoming = incoming;
        self.may_hold_records = false;
        result.map_err(|error| self.fail(&error))
    }

    /// Sends close_notify, then a FIN. Returns `false` if the socket must become writable first.
    pub(crate) fn shutdown_write(&mut self) -> bool {
        if !self.has_server_closed && !self.is_failed {
            self.has_server_closed = true;
            let mut alert = [0; 64];
            if let Ok(Some(Ok(length))) = self.encrypt(|traffic| traffic.queue_close_notify(&mut alert)) {
                self.unsent.extend_from_slice(&alert[..length]);
            }
        }
        if self.flush().is_ok() && self.has_unsent() {
            return false;
        }
        self.socket.shutdown_write();
        true
    }
}

/// Answers the peer's close_notify (RFC 8446 §6.1), even if the server has nothing else to send.
impl Drop for TlsStream {
    fn drop(&mut self) {
        if self.has_peer_closed && !self.has_server_closed {
            self.shutdown_write();
        }
    }
}

/// Divides the slices of one write into chunks of up to `CHUNK_BYTES`.
struct Plaintext<'a> {
    slices: &'a [IoSlice<'a>],
    /// The next chunk begins at `offset` in `slices[index]`.
    index: usize,
    offset: usize,
}

impl Plaintext<'_> {
    /// Returns the next chunk, which is empty at the end. It is borrowed from a single slice if that fills a chunk or
    /// is the last one. Otherwise slices are copied together into `joined`, so that small ones share a TLS record.
    #[inline]
    fn next_chunk<'c>(&'c mut self, joined: &'c mut Vec<u8>) -> &'c [u8] {
        let slices = self.slices;
        joined.clear();
        while self.index < slices.len() && joined.len() < CHUNK_BYTES {
            let is_last_slice = self.index + 1 == slices.len();
            let remaining = &slices[self.index][self.offset..];
            let piece = &remaining[..remaining.len().min(CHUNK_BYTES - joined.len())];
            if piece.len() == remaining.len() {
                self.index += 1;
                self.offset = 0;
            } else {
                self.offset += piece.len();
            }

            if joined.is_empty() && (piece.len() == CHUNK_BYTES || is_last_slice) {
                return piece;
            }
            joined.extend_from_slice(piece);
        }
        joined
    }
}

/// Appends to `unsent` what the session wants to send, such as handshake messages and alerts.
fn encode(mut data: EncodeTlsData<'_, ServerConnectionData>, unsent: &mut Vec<u8>) {
    let start = unsent.len();
    if let Err(EncodeError::InsufficientSize(size)) = data.encode(&mut []) {
        unsent.resize(start + size.required_size, 0);
        let _ = data.encode(&mut unsent[start..]);
    }
}

/// Writes until the socket accepts no more data. Returns the number of written bytes.
fn write_all(socket: &mut Socket, bytes: &[u8]) -> io::Result<usize> {
    let mut written = 0;
    while written < bytes.len() {
        match socket.send(&bytes[written..]) {
            Ok(count) => written += count,
            Err(error) if error.kind() == ErrorKind::WouldBlock => break,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(written)
}

#[cfg(test)]
mod tests;
