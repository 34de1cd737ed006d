//! A server as a child process, which runs on its own core and ends when its handle is dropped. Every compared program
//! must accept `--listen ADDRESS`, and print `listening on ADDRESS` as its first line. The number of its threads is in
//! `WINGBEAT_THREADS`.

use std::io::{self, Error};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use wingbeat_testkit::Process;

use super::programs::{Program, program_folder};
use crate::load::target::Target;
use crate::process::{Usage, cores, pin};

/// A server is idle when it has used less than a twentieth of a core for this time.
const IDLE_FOR: Duration = Duration::from_millis(20);
/// The longest wait for a server to become idle.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest wait for a server that does not print its address to listen.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(10);

/// The cores for servers and the load generator.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placement {
    /// The number of server threads. They use the first cores.
    threads: usize,
    /// The core of the load generator: the next one, or the last one of the machine.
    generator: usize,
}

impl Placement {
    /// A placement for servers with this many threads.
    pub(super) fn of(threads: usize) -> io::Result<Self> {
        let cores = cores()?;
        if cores < 2 {
            return Err(Error::other("needs two cores: one for the server, one for the generator"));
        }
        Ok(Self { threads, generator: threads.min(cores - 1) })
    }

    /// The same placement for servers with one thread.
    pub(super) fn with_one_thread(self) -> Self {
        Self { threads: 1, ..self }
    }

    /// The number of server threads.
    pub(super) fn threads(self) -> usize {
        self.threads
    }

    /// Moves this thread to the core of the load generator.
    pub(super) fn pin_generator(self) -> io::Result<()> {
        pin(&[self.generator])
    }

    /// Starts a process on the cores for servers.
    pub(super) fn spawn(self, command: &mut Command) -> io::Result<Process> {
        // A child inherits the cores of the thread that starts it.
        pin(&(0..self.threads).collect::<Vec<_>>())?;
        let child = Process::start(command);
        self.pin_generator()?;
        child
    }

    /// Whether the load generator has its own core.
    pub(super) fn has_own_core(self) -> bool {
        self.generator >= self.threads
    }
}

/// A running server. Dropping it ends the process.
#[derive(Debug)]
pub(super) struct Server {
    child: Process,
    address: SocketAddr,
}

impl Server {
    /// Starts `program` on the cores for servers, and waits until it listens and is idle.
    pub(super) fn start(program: &Program, placement: Placement) -> io::Result<Self> {
        Self::start_as(&mut Command::new(&program.path), program, placement)
    }

    /// As [`start`](Self::start), with a prepared command for the program.
    pub(super) fn start_as(command: &mut Command, program: &Program, placement: Placement) -> io::Result<Self> {
        command.args(&program.arguments).args(["--listen", "127.0.0.1:0"]);
        command.env("WINGBEAT_THREADS", placement.threads.to_string());
        let mut child = placement.spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()))?;
        let does_not_listen = |reason: String| Error::other(format!("{} does not listen: {reason}", program.name));
        let place = child.read_place().map_err(|error| does_not_listen(error.to_string()))?;
        let address = place.trim_start_matches("http://").trim_start_matches("https://").parse();
        let address =
            address.map_err(|_| does_not_listen(format!("expected an IP address and a port, found {place:?}")))?;
        wait_until_idle(child.id())?;
        Ok(Self { child, address })
    }

    /// Takes over a server that does not print its address, and waits until it listens on `address` and is idle.
    pub(super) fn adopt(child: Process, address: SocketAddr) -> io::Result<Self> {
        let mut server = Self { child, address };
        let begun = Instant::now();
        while let Err(error) = TcpStream::connect(address) {
            if server.child.try_wait()?.is_some() || begun.elapsed() > LISTEN_TIMEOUT {
                return Err(Error::other(format!("the server does not listen on {address}: {error}")));
            }
            sleep(IDLE_FOR);
        }
        wait_until_idle(server.pid())?;
        Ok(server)
    }

    /// Starts a Redis without persistence. It shares the core of the load generator, so that it never preempts a node.
    pub(super) fn redis() -> io::Result<Self> {
        let address = free_address()?;
        let mut command = Command::new("redis-server");
        command.args(["--bind", "127.0.0.1", "--save", "", "--port", &address.port().to_string()]);
        let child = Process::start(command.current_dir(program_folder()?).stdout(Stdio::null()))?;
        Self::adopt(child, address).map_err(|error| Error::other(format!("redis-server: {error}")))
    }

    pub(super) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn target(&self) -> Target {
        Target { address: self.address, pid: Some(self.child.id()) }
    }

    /// Runs `load`, and waits until the server is idle again. Servers share a core: one that is still closing its
    /// connections would slow down the next one.
    pub(super) fn measure<T>(&self, load: impl FnOnce(&Target) -> io::Result<T>) -> io::Result<T> {
        let result = load(&self.target())?;
        wait_until_idle(self.child.id())?;
        Ok(result)
    }
}

pub(super) fn free_address() -> io::Result<SocketAddr> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()
}

fn wait_until_idle(pid: u32) -> io::Result<()> {
    let busy = || Usage::of(pid).map(|usage| usage.ran + usage.waited);
    let begun = Instant::now();
    while begun.elapsed() < IDLE_TIMEOUT {
        let before = busy()?;
        sleep(IDLE_FOR);
        if busy()?.saturating_sub(before) < IDLE_FOR / 20 {
            return Ok(());
        }
    }
    eprintln!("process {pid} is still busy after {IDLE_TIMEOUT:?} without load; it disturbs the next measurement");
    Ok(())
}
