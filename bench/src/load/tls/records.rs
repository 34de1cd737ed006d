//! The records of TLS 1.3 after the handshake (RFC 8446 §5.2). A TLS library decrypts every record, which would cost
//! the load generator as much CPU time as the server spends. During a measurement, `TlsLink` therefore only reads the
//! lengths of records. The check after the measurement decrypts again, and fails if a record was miscounted, had
//! padding or changed the keys.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;

use ring::aead::{AES_128_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use rustix::net::RecvFlags;
use rustls::{ConnectionTrafficSecrets, ExtractedSecrets};

use crate::load::link::{DiscardBuffer, Link};

const HEADER_BYTES: usize = 5;
/// The bytes after the data of a record: its content type, and the tag.
const TRAILER_BYTES: usize = 1 + 16;
const MAX_DATA_BYTES: usize = 16 << 10;
const APPLICATION_DATA: u8 = 23;

thread_local! {
    /// All links encrypt into one buffer, which thus stays in the CPU cache.
    static SEALED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// A TLS connection whose handshake is done.
pub(in crate::load) struct TlsLink {
    socket: TcpStream,
    sending: Direction,
    receiving: Direction,
    /// Ciphertext that the socket did not accept.
    unsent: Vec<u8>,
    /// Decrypted bytes that were not read yet.
    unread: VecDeque<u8>,
    skipper: Skipper,
}

/// The key of one direction, and the number of its next record.
struct Direction {
    key: LessSafeKey,
    iv: [u8; NONCE_LEN],
    sequence: u64,
}

/// Finds the ends of records in input that is not decrypted.
#[derive(Default)]
struct Skipper {
    header: [u8; HEADER_BYTES],
    /// The received bytes of the current record, with its header.
    received: usize,
}

impl TlsLink {
    pub(super) fn new(socket: TcpStream, secrets: ExtractedSecrets) -> io::Result<Self> {
        let (sending, receiving) = (Direction::new(secrets.tx)?, Direction::new(secrets.rx)?);
        Ok(Self {
            socket,
            sending,
            receiving,
            unsent: Vec::new(),
            unread: VecDeque::new(),
            skipper: Skipper::default(),
        })
    }

    /// Receives and decrypts one record. The socket must block.
    fn read_record(&mut self) -> io::Result<Vec<u8>> {
        let mut header = [0; HEADER_BYTES];
        self.socket.read_exact(&mut header)?;
        let mut record = vec![0; body_len(header)];
        self.socket.read_exact(&mut record)?;
        let nonce = self.receiving.take_nonce();
        match self.receiving.key.open_in_place(nonce, Aad::from(header), &mut record) {
            Ok([data @ .., APPLICATION_DATA]) => Ok(data.to_vec()),
            Ok(_) => Err(Error::new(ErrorKind::InvalidData, "expected a TLS record with data and without padding")),
            Err(_) => Err(Error::new(ErrorKind::InvalidData, "a TLS record cannot be decrypted")),
        }
    }
}

impl Link for TlsLink {
    fn socket(&self) -> &TcpStream {
        &self.socket
    }

    fn discard(&mut self, buffer: &mut DiscardBuffer) -> io::Result<usize> {
        let mut count = 0;
        buffer.drain(&self.socket, RecvFlags::empty(), |mut piece| {
            while let Some(data_bytes) = self.skipper.skip_record(&mut piece) {
                count += data_bytes;
                self.receiving.sequence += 1;
            }
        })?;
        Ok(count)
    }
}

impl Read for TlsLink {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            self.unread = self.read_record()?.into();
        }
        self.unread.read(buffer)
    }
}

impl Write for TlsLink {
    /// Accepts all of `bytes`. Fails with `WouldBlock` and accepts nothing while earlier ciphertext is still unsent.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.flush()?;
        SEALED.with_borrow_mut(|sealed| {
            sealed.clear();
            bytes.chunks(MAX_DATA_BYTES).try_for_each(|data| self.sending.seal(data, sealed))?;
            let sent = match self.socket.write(sealed) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                sent => sent?,
            };
            self.unsent.extend_from_slice(&sealed[sent..]);
            Ok(bytes.len())
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        while !self.unsent.is_empty() {
            let sent = self.socket.write(&self.unsent)?;
            self.unsent.drain(..sent);
        }
        Ok(())
    }
}

impl Direction {
    fn new((sequence, secrets): (u64, ConnectionTrafficSecrets)) -> io::Result<Self> {
        let ConnectionTrafficSecrets::Aes128Gcm { key, iv } = secrets else {
            return Err(Error::other("expected keys for AES-128-GCM"));
        };
        let key =
            UnboundKey::new(&AES_128_GCM, key.as_ref()).map_err(|_| Error::other("expected a key of 16 bytes"))?;
        Ok(Self { key: LessSafeKey::new(key), iv: iv.as_ref().try_into().map_err(Error::other)?, sequence })
    }

    /// The nonce of the next record (§5.3).
    fn take_nonce(&mut self) -> Nonce {
        let mut nonce = self.iv;
        nonce.iter_mut().rev().zip(self.sequence.to_le_bytes()).for_each(|(byte, number)| *byte ^= number);
        self.sequence += 1;
        Nonce::assume_unique_for_key(nonce)
    }

    /// Appends a record with `data` to `output`.
    fn seal(&mut self, data: &[u8], output: &mut Vec<u8>) -> io::Result<()> {
        let [high, low] = ((data.len() + TRAILER_BYTES) as u16).to_be_bytes();
        let header = [APPLICATION_DATA, 3, 3, high, low];
        output.extend_from_slice(&header);
        let start = output.len();
        output.extend_from_slice(data);
        output.push(APPLICATION_DATA);
        let nonce = self.take_nonce();
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::from(header), &mut output[start..]);
        output.extend_from_slice(tag.map_err(|_| Error::other("a TLS record cannot be encrypted"))?.as_ref());
        Ok(())
    }
}

impl Skipper {
    /// Removes the rest of the current record from `input`. Returns the length of its data if it is complete.
    fn skip_record(&mut self, input: &mut &[u8]) -> Option<usize> {
        while self.received < HEADER_BYTES {
            self.header[self.received] = *input.split_off_first()?;
            self.received += 1;
        }
        let body = body_len(self.header);
        let missing = HEADER_BYTES + body - self.received;
        if input.len() < missing {
            self.received += std::mem::take(input).len();
            return None;
        }
        (*input, self.received) = (&input[missing..], 0);
        Some(body.saturating_sub(TRAILER_BYTES))
    }
}

/// The length of a record without its header.
fn body_len([.., high, low]: [u8; HEADER_BYTES]) -> usize {
    u16::from_be_bytes([high, low]).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_found_however_the_input_is_split() {
        let key = LessSafeKey::new(UnboundKey::new(&AES_128_GCM, &[1; 16]).expect("a key"));
        let mut direction = Direction { key, iv: [2; NONCE_LEN], sequence: 0 };
        let (lengths, mut input) = ([0, 1, 300, 22], Vec::new());
        for length in lengths {
            direction.seal(&vec![7; length], &mut input).expect("a record");
        }
        for size in 1..=input.len() {
            let (mut skipper, mut found) = (Skipper::default(), Vec::new());
            for mut piece in input.chunks(size) {
                found.extend(std::iter::from_fn(|| skipper.skip_record(&mut piece)));
            }
            assert_eq!(found, lengths, "pieces of {size}");
        }
    }
}
