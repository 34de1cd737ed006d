//! A proxy before a broker, which lets a node lag.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;

pub(crate) struct StallingProxy {
    pub(crate) address: SocketAddr,
    gate: Arc<Mutex<()>>,
}

impl StallingProxy {
    pub(crate) fn start(broker: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy = Self { address: listener.local_addr()?, gate: Arc::default() };
        let gate = proxy.gate.clone();
        thread::spawn(move || -> io::Result<()> {
            loop {
                let node = listener.accept()?.0;
                let broker = TcpStream::connect(broker)?;
                for (from, to) in [(node.try_clone()?, broker.try_clone()?), (broker, node)] {
                    let gate = gate.clone();
                    thread::spawn(move || forward(from, to, &gate));
                }
            }
        });
        Ok(proxy)
    }

    /// Holds all bytes back until the result is dropped.
    pub(crate) fn stall(&self) -> MutexGuard<'_, ()> {
        self.gate.lock().expect("no holder panics")
    }
}

fn forward(mut from: TcpStream, mut to: TcpStream, gate: &Mutex<()>) -> io::Result<()> {
    to.set_nodelay(true)?;
    let mut buffer = vec![0; 256 << 10];
    while let Ok(count @ 1..) = from.read(&mut buffer) {
        drop(gate.lock());
        to.write_all(&buffer[..count])?;
    }
    to.shutdown(Shutdown::Both)
}
