//! The floor: the least work that a WebSocket server can do. Each thread has one epoll instance and one receive buffer.
//! It converts frames into answers within this buffer, and needs one send for each receive. It skips all checks that a
//! real server needs. Most results of the benchmarks are ratios to the floor: any additional work here would make the
//! other servers look better.
//!
//! Messages to `/pub` go to all clients on `/sub`, with one send per subscriber and receive. Every other path echoes.
//!
//! `receive → frames::echo_in_place → Worker::answer (or publish) → Connection::output if the kernel does not accept
//! all`

mod connection;
mod frames;
mod inbox;
mod notifier;
pub(crate) mod upgrade;
mod worker;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use socket2::{Domain, Protocol, Socket, Type};

use inbox::Inbox;
pub use notifier::Notifier;
use worker::Worker;

/// The number of connections that may wait to be accepted.
const BACKLOG: i32 = 4096;

/// The floor server, bound to its address and ready to run.
#[derive(Debug)]
pub struct Floor {
    workers: Vec<Worker>,
    address: SocketAddr,
}

impl Floor {
    /// Binds `address` once per thread (SO_REUSEPORT). The kernel distributes the connections.
    pub fn bind(address: SocketAddr, threads: usize) -> io::Result<Self> {
        let first = listen(address)?;
        let address = first.local_addr()?;
        let mut listeners = vec![first];
        for _ in 1..threads {
            listeners.push(listen(address)?);
        }
        let polls = listeners.iter().map(|_| mio::Poll::new()).collect::<io::Result<Vec<_>>>()?;
        let inboxes = polls.iter().map(Inbox::new).collect::<io::Result<Vec<_>>>()?;
        let inboxes: Arc<[Inbox]> = inboxes.into();
        let workers = listeners
            .into_iter()
            .zip(polls)
            .enumerate()
            .map(|(index, (listener, poll))| Worker::new(poll, listener, Arc::clone(&inboxes), index))
            .collect::<io::Result<_>>()?;
        Ok(Self { workers, address })
    }

    /// The address with the actual port.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Runs the first worker on this thread and the others on new ones. Returns only if epoll fails.
    pub fn run(self) -> io::Result<()> {
        let mut workers = self.workers.into_iter();
        let first = workers.next();
        for worker in workers {
            std::thread::spawn(move || worker.run());
        }
        first.map_or(Ok(()), Worker::run)
    }
}

fn listen(address: SocketAddr) -> io::Result<mio::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(mio::net::TcpListener::from_std(socket.into()))
}
