//! One thread of the floor: its epoll instance, its connections, and the receive buffer that they share. epoll reports
//! only changes, so a worker receives from a connection until a receive does not fill the buffer.

use std::io::{self, ErrorKind, Read};
use std::ops::Range;
use std::sync::Arc;

use mio::event::Event;
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};
use rustix::buffer::spare_capacity;
use rustix::net::{RecvFlags, recv};
use slab::Slab;

use super::connection::{Connection, Role};
use super::frames::{Header, MovePayloads, echo_in_place};
use super::inbox::{Inbox, WAKER};
use super::upgrade::{self, MAX_HEAD_BYTES};

pub(super) const LISTENER: Token = Token(usize::MAX - 1);
/// The number of events per call of epoll.
pub(super) const MAX_EVENTS: usize = 1024;
/// The size of the shared receive buffer.
pub(super) const RECEIVE_BYTES: usize = 512 << 10;
/// Frames up to this length are collected in the shared buffer, longer ones in their own.
const MAX_SHARED_FRAME_BYTES: usize = 64 << 10;
/// The number of buffers for long frames that are kept for reuse.
const MAX_SPARE_BUFFERS: usize = 8;
/// The longest frame that the floor accepts.
const MAX_FRAME_BYTES: usize = 32 << 20;

#[derive(Debug)]
pub(super) struct Worker {
    poll: Poll,
    listener: TcpListener,
    connections: Slab<Connection>,
    subscribers: Vec<usize>,
    buffer: Vec<u8>,
    pieces: Vec<Range<usize>>,
    spare_buffers: Vec<Vec<u8>>,
    inboxes: Arc<[Inbox]>,
    index: usize,
}

/// What to do after a receive.
enum Next {
    /// Receive again: there may be more input.
    Receive,
    /// Wait for the next event.
    Wait,
}

impl Worker {
    pub(super) fn new(poll: Poll, mut listener: TcpListener, inboxes: Arc<[Inbox]>, index: usize) -> io::Result<Self> {
        poll.registry().register(&mut listener, LISTENER, Interest::READABLE)?;
        Ok(Self {
            poll,
            listener,
            connections: Slab::new(),
            subscribers: Vec::new(),
            buffer: vec![0; RECEIVE_BYTES],
            pieces: Vec::new(),
            spare_buffers: Vec::new(),
            inboxes,
            index,
        })
    }

    pub(super) fn run(mut self) -> io::Result<()> {
        let mut events = Events::with_capacity(MAX_EVENTS);
        loop {
            match self.poll.poll(&mut events, None) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for event in &events {
                match event.token() {
                    LISTENER => accept(&self.listener, &self.poll, &mut self.connections),
                    WAKER => self.deliver(),
                    token => self.handle_event(token.0, event),
                }
            }
        }
    }

    fn handle_event(&mut self, index: usize, event: &Event) {
        let Some(connection) = self.connections.get_mut(index) else { return };
        connection.is_readable |= event.is_readable();
        let mut outcome = Ok(());
        if connection.has_output() && event.is_writable() {
            outcome = connection.flush();
        }
        let is_closed = event.is_read_closed();
        while outcome.is_ok() && self.connections[index].is_readable && !self.connections[index].has_output() {
            match self.receive(index) {
                Ok(Next::Receive) => {}
                // If the event has reported data together with the end of the stream, the connection stays readable:
                // only one more receive returns that end.
                Ok(Next::Wait) => self.connections[index].is_readable = is_closed,
                Err(error) => outcome = Err(error),
            }
        }
        match outcome {
            Err(error) if error.kind() == ErrorKind::WouldBlock => self.connections[index].is_readable = false,
            Err(_) => self.drop_connection(index),
            Ok(()) => {}
        }
    }

    fn drop_connection(&mut self, index: usize) {
        let mut connection = self.connections.remove(index);
        let _ = self.poll.registry().deregister(&mut connection.stream);
        if connection.role == Role::Subscriber {
            self.subscribers.retain(|&subscriber| subscriber != index);
        }
    }

    fn receive(&mut self, index: usize) -> io::Result<Next> {
        let connection = &mut self.connections[index];
        if connection.role == Role::Upgrading {
            return self.receive_head(index);
        }
        let frame_len = Header::peek(&connection.partial).map_or(0, |header| header.frame_len());
        if frame_len > MAX_FRAME_BYTES {
            return Err(ErrorKind::InvalidData.into());
        }
        if frame_len > MAX_SHARED_FRAME_BYTES {
            return self.receive_long(index, frame_len);
        }
        let kept = connection.partial.len();
        self.buffer[..kept].copy_from_slice(&connection.partial);
        connection.partial = Vec::new();
        let received = match connection.stream.read(&mut self.buffer[kept..]) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(received) => received,
            Err(error) => {
                connection.partial = self.buffer[..kept].to_vec();
                return Err(error);
            }
        };
        let mut buffer = std::mem::take(&mut self.buffer);
        let outcome = self.handle_frames(index, &mut buffer[..kept + received]);
        self.buffer = buffer;
        outcome.map(|()| if kept + received < RECEIVE_BYTES { Next::Wait } else { Next::Receive })
    }

    fn handle_frames(&mut self, index: usize, bytes: &mut [u8]) -> io::Result<()> {
        let used = self.answer(index, bytes)?;
        let rest = &bytes[used..];
        if !rest.is_empty() {
            let frame_len = Header::peek(rest).map_or(0, |header| header.frame_len());
            let mut partial = if frame_len > MAX_SHARED_FRAME_BYTES {
                self.spare_buffers.pop().unwrap_or_default()
            } else {
                Vec::new()
            };
            partial.extend_from_slice(rest);
            self.connections[index].partial = partial;
        }
        Ok(())
    }

    /// Receives directly into the buffer of a long frame, up to the end of this frame.
    fn receive_long(&mut self, index: usize, frame_len: usize) -> io::Result<Next> {
        let connection = &mut self.connections[index];
        let partial = &mut connection.partial;
        let missing = frame_len - partial.len();
        partial.reserve_exact(missing);
        let wanted = partial.capacity() - partial.len();
        if recv(&connection.stream, spare_capacity(partial), RecvFlags::empty())?.0 == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let received = wanted - (partial.capacity() - partial.len());
        if partial.len() >= frame_len {
            let mut whole = std::mem::take(partial);
            let outcome = self.handle_frames(index, &mut whole);
            whole.clear();
            if self.spare_buffers.len() < MAX_SPARE_BUFFERS {
                self.spare_buffers.push(whole);
            }
            outcome?;
        }
        Ok(if received < wanted { Next::Wait } else { Next::Receive })
    }

    fn receive_head(&mut self, index: usize) -> io::Result<Next> {
        let connection = &mut self.connections[index];
        let received = connection.stream.read(&mut self.buffer)?;
        if received == 0 || connection.partial.len() > MAX_HEAD_BYTES {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        connection.partial.extend_from_slice(&self.buffer[..received]);
        let Some(upgrade) = upgrade::read(&connection.partial) else { return Ok(Next::Receive) };
        let mut rest = std::mem::take(&mut connection.partial);
        connection.role = upgrade.role;
        let response = upgrade.response.as_bytes();
        connection.send(response, std::slice::from_ref(&(0..response.len())))?;
        if upgrade.role == Role::Subscriber {
            self.subscribers.push(index);
        }
        self.handle_frames(index, &mut rest[upgrade.head_len..])?;
        Ok(Next::Receive)
    }

    /// Converts the frames in `bytes` into answers and sends them: to the sender or to all subscribers. Returns the
    /// number of processed bytes.
    fn answer(&mut self, index: usize, bytes: &mut [u8]) -> io::Result<usize> {
        let role = self.connections[index].role;
        let moved = if role == Role::Publisher { MovePayloads::All } else { MovePayloads::Short };
        self.pieces.clear();
        let used = echo_in_place(bytes, &mut self.pieces, moved);
        match role {
            Role::Publisher => {
                if let Some(piece) = self.pieces.first().cloned() {
                    self.publish(&bytes[piece])?;
                }
            }
            _ => self.connections[index].send(bytes, &self.pieces)?,
        }
        Ok(used)
    }

    /// Sends `bytes` to all subscribers. Other workers receive them in their inboxes.
    fn publish(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut shared = None;
        if self.inboxes.len() > 1 {
            let bytes = shared.insert(Arc::new(bytes.to_vec()));
            for (index, inbox) in self.inboxes.iter().enumerate() {
                if index != self.index {
                    inbox.push(Arc::clone(bytes))?;
                }
            }
        }
        self.send_to_subscribers(bytes, shared);
        Ok(())
    }

    fn deliver(&mut self) {
        for bytes in self.inboxes[self.index].take() {
            self.send_to_subscribers(&bytes, Some(Arc::clone(&bytes)));
        }
    }

    fn send_to_subscribers(&mut self, bytes: &[u8], mut shared: Option<Arc<Vec<u8>>>) {
        let mut lost = Vec::new();
        for &subscriber in &self.subscribers {
            if self.connections[subscriber].send_shared(bytes, &mut shared).is_err() {
                lost.push(subscriber);
            }
        }
        for subscriber in lost {
            self.drop_connection(subscriber);
        }
    }
}

/// Accepts all waiting connections. The token of each is its index.
pub(super) fn accept(listener: &TcpListener, poll: &Poll, connections: &mut Slab<Connection>) {
    while let Ok((mut stream, _)) = listener.accept() {
        let _ = stream.set_nodelay(true);
        let entry = connections.vacant_entry();
        let interest = Interest::READABLE | Interest::WRITABLE;
        if poll.registry().register(&mut stream, Token(entry.key()), interest).is_ok() {
            entry.insert(Connection::new(stream));
        }
    }
}
