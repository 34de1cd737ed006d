//! The floor for notifications: one thread that answers an HTTP request, and writes each of its messages as a frame to
//! one user. It checks no token, key or JSON, and keeps no history. It understands only the requests of
//! [our load](crate::load::notifications), whose clients wait for each answer.

use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;

use mio::net::TcpListener;
use mio::{Events, Interest, Poll};
use slab::Slab;

use super::connection::{Connection, Role};
use super::frames::{MovePayloads, echo_in_place};
use super::worker::{LISTENER, MAX_EVENTS, RECEIVE_BYTES, accept};
use super::{listen, upgrade};
use crate::load::frame::{Opcode, server_frame};
use crate::load::notifications::backend::{BATCH_START, MESSAGE_BYTES, find_body, find_user};

/// A floor for notifications that is bound to its address.
#[derive(Debug)]
pub struct Notifier {
    listener: TcpListener,
    address: SocketAddr,
    connections: Slab<Connection>,
    /// The connections of each user. Closed ones stay in the list, because the load never notifies a user who has left.
    users: Vec<Vec<usize>>,
    /// The buffer for the frame of a notification. All these frames have the same header, so only the payload is
    /// overwritten.
    frame: Vec<u8>,
    /// The buffer for the HTTP response, which is reused for each request.
    response: Vec<u8>,
}

impl Notifier {
    /// Listens on `address`.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let listener = listen(address)?;
        let (address, frame) = (listener.local_addr()?, server_frame(Opcode::Text, &[0; MESSAGE_BYTES]));
        Ok(Self { listener, address, connections: Slab::new(), users: Vec::new(), frame, response: Vec::new() })
    }

    /// The address with the actual port.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Serves on this thread.
    ///
    /// # Errors
    /// epoll fails.
    pub fn run(mut self) -> io::Result<()> {
        let (mut poll, mut events, mut buffer) =
            (Poll::new()?, Events::with_capacity(MAX_EVENTS), vec![0; RECEIVE_BYTES]);
        poll.registry().register(&mut self.listener, LISTENER, Interest::READABLE)?;
        loop {
            match poll.poll(&mut events, None) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for token in events.iter().filter(|event| event.is_readable()).map(mio::event::Event::token) {
                if token == LISTENER {
                    accept(&self.listener, &poll, &mut self.connections);
                } else if self.receive(token.0, &mut buffer).is_err_and(|error| error.kind() != ErrorKind::WouldBlock) {
                    self.connections.remove(token.0);
                }
            }
        }
    }

    fn receive(&mut self, index: usize, buffer: &mut [u8]) -> io::Result<()> {
        let connection = &mut self.connections[index];
        let kept = connection.partial.len();
        buffer[..kept].copy_from_slice(&connection.partial);
        let input = match connection.stream.read(&mut buffer[kept..])? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            received => &mut buffer[..kept + received],
        };
        let used = match connection.role {
            Role::Upgrading if input.starts_with(b"POST") => self.handle_call(index, input)?,
            Role::Upgrading => self.handle_upgrade(index, input)?,
            _ => self.handle_join(index, input)?,
        };
        self.connections[index].partial = input[used..].to_vec();
        Ok(())
    }

    /// Answers an opening handshake. Returns the number of input bytes used, as `handle_join` and `handle_call` do.
    fn handle_upgrade(&mut self, index: usize, input: &[u8]) -> io::Result<usize> {
        let Some(upgrade) = upgrade::read(input) else { return Ok(0) };
        self.connections[index].role = Role::Subscriber;
        self.connections[index].stream.write_all(upgrade.response.as_bytes())?;
        Ok(upgrade.head_len)
    }

    fn handle_join(&mut self, index: usize, input: &mut [u8]) -> io::Result<usize> {
        let mut pieces = Vec::new();
        let used = echo_in_place(input, &mut pieces, MovePayloads::All);
        if let Some(user) = find_user(&input[..used]) {
            self.users.resize(self.users.len().max(user + 1), Vec::new());
            self.users[user].push(index);
        }
        self.connections[index].send(input, &pieces)?;
        Ok(used)
    }

    fn handle_call(&mut self, index: usize, input: &[u8]) -> io::Result<usize> {
        let Some(range) = find_body(input) else { return Ok(0) };
        let body = &input[range.clone()];
        // A comma or a bracket follows each message of a batch.
        let messages = match body.strip_prefix(BATCH_START.as_bytes()) {
            Some(list) => list.chunks_exact(MESSAGE_BYTES + 1),
            None => body.chunks_exact(MESSAGE_BYTES),
        };
        let sent = messages.len();
        let len = r#"{"sent":0}"#.len() + sent.max(1).ilog10() as usize;
        self.response.clear();
        write!(self.response, "HTTP/1.1 200 OK\r\ncontent-length: {len}\r\n\r\n{{\"sent\":{sent}}}")?;
        self.connections[index].stream.write_all(&self.response)?;
        let header_len = self.frame.len() - MESSAGE_BYTES;
        for message in messages {
            let user = find_user(message).and_then(|user| self.users.get(user)).ok_or(ErrorKind::NotFound)?;
            self.frame[header_len..].copy_from_slice(&message[..MESSAGE_BYTES]);
            for &index in user {
                self.connections.get_mut(index).ok_or(ErrorKind::NotFound)?.stream.write_all(&self.frame)?;
            }
        }
        Ok(range.end)
    }
}
