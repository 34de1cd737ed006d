//! The options of a server: its addresses, limits and timeouts, with their defaults. The docs of each option repeat
//! its default.

use std::net::SocketAddr;
use std::time::Duration;

use crate::budget::{CONNECTION_BYTES, Newcomer, OutputBudget, ServerMemory};
use crate::http::config::{Http2Config, IDLE_TIMEOUT};
use crate::observer::redaction::Redaction;
use crate::server::listener::Listener;
use crate::system::{machine_memory, memory_limit};

/// The maximum of [`Config::with_spin`].
const MAX_SPIN: Duration = Duration::from_micros(50);

const DEFAULT_MAX_CONNECTIONS: usize = 1_000_000;

/// The options of a server: its addresses, limits and timeouts. The defaults suit a public server.
///
/// Channels have their own type, `wingbeat::Config`, which holds this one in its field `transport`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The address to listen on if there are no [listeners](Self::with_listener). Default: `127.0.0.1:4000`. If the
    /// port is 0, the operating system chooses one.
    pub listen: SocketAddr,
    pub(crate) listeners: Vec<Listener>,
    /// Whether other processes may listen on the same TCP ports, so that a new server can start before the old one has
    /// [drained](crate::Running::drain). All of these processes must set this option and run as the same user. Default:
    /// no; a port that is in use is then an error. Windows cannot share ports, so the server does not start there.
    ///
    /// A Unix socket cannot be shared, so the new server takes its path over, and gets all new connections.
    pub shared_port: bool,
    pub(crate) threads: usize,
    /// The maximum number of open connections of all workers together. Further ones get a 503 response, or are closed
    /// without a response if they use TLS. Default: 1,000,000. A server with an HTTP API for its backend keeps a
    /// reserve of connections for that API beyond this limit.
    pub max_connections: usize,
    pub(crate) max_connections_per_address: Option<usize>,
    pub(crate) exempts_private_addresses: bool,
    pub(crate) handshake_timeout: Duration,
    /// How long an HTTP/1.1 connection stays open after a response, until the head of its next request is complete.
    /// Default: 620 s; at most a year. Keep it above the idle timeout of your load balancer, which may otherwise send a
    /// request while the server closes the connection. HTTP/2 has [`Http2Config::idle_timeout`].
    ///
    /// When 75% of a connection limit is in use, the timeout of new HTTP connections falls to 30 s, so that idle ones
    /// do not keep clients out. In the last eighth of the [memory](Self::with_memory_bytes) for clients, the server
    /// closes an HTTP/1.1 connection as soon as one of your routes has answered.
    pub http_idle_timeout: Duration,
    pub(crate) max_head_bytes: usize,
    pub(crate) max_headers: usize,
    pub(crate) read_buffer_bytes: usize,
    /// The size of the operating system's send buffer for each TCP connection (SO_SNDBUF). The system treats it as a
    /// hint. Default: `None`, the system decides. It may then buffer megabytes for a peer that does not read.
    pub send_buffer_bytes: Option<usize>,
    memory: MemorySize,
    pub(crate) output_budget_bytes: Option<usize>,
    pub(crate) max_inbox_commands: usize,
    pub(crate) spin: Duration,
    /// The options of HTTP/2.
    pub http2: Http2Config,
    pub(crate) half_close: bool,
    pub(crate) redaction: Redaction,
}

/// The memory from which the large limits follow, in bytes.
#[derive(Clone, Copy, Debug)]
enum MemorySize {
    /// The limit of the cgroup, or the one that the application has set. The clients must fit into it.
    Limit(usize),
    /// There is no limit. Queues and buffers are sized for this much, and the clients may fill the machine.
    Assumed(usize),
}

impl Default for Config {
    fn default() -> Self {
        let assumed_bytes = machine_memory().unwrap_or(usize::MAX).min(ServerMemory::DEFAULT_BYTES);
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 4000)),
            listeners: Vec::new(),
            shared_port: false,
            threads: std::thread::available_parallelism().map_or(1, usize::from),
            max_connections: DEFAULT_MAX_CONNECTIONS,
            max_connections_per_address: None,
            exempts_private_addresses: false,
            handshake_timeout: Duration::from_secs(10),
            http_idle_timeout: IDLE_TIMEOUT,
            max_head_bytes: 16 << 10,
            max_headers: 100,
            read_buffer_bytes: 512 << 10,
            send_buffer_bytes: None,
            memory: memory_limit().map_or(MemorySize::Assumed(assumed_bytes), MemorySize::Limit),
            output_budget_bytes: None,
            max_inbox_commands: 1 << 20,
            spin: Duration::ZERO,
            http2: Http2Config::default(),
            half_close: false,
            redaction: Redaction::default(),
        }
    }
}

impl Config {
    setters! {
        /// Sets the address to listen on.
        fn with_listen(listen: SocketAddr);
        /// Sets whether other processes may listen on the same TCP ports.
        fn with_shared_port(shared_port: bool);
        /// Sets the maximum number of open connections. Further ones get a 503 response.
        fn with_max_connections(max_connections: usize);
        /// Sets the maximum number of open connections from one address (IPv6: from one /64). Further ones get a 429
        /// response; if they use TLS, they are usually closed without a response. If a trusted proxy names the client's
        /// address, that address counts. Default: `None`, no limit, because behind a proxy that is not configured as
        /// trusted all clients have the same address. For a public server without a proxy, some hundreds are a good
        /// value.
        ///
        /// A server with an HTTP API for its backend keeps a reserve of connections beyond this limit, too. They serve
        /// that API and the application's own routes, and all addresses share them.
        fn with_max_connections_per_address(max_connections_per_address: Option<usize>);
        /// Sets whether connections from loopback, private and link-local addresses are exempt from
        /// the [limit per address](Self::with_max_connections_per_address). They usually come from proxies. Default:
        /// no.
        fn with_private_addresses_exempt(exempts_private_addresses: bool);
        /// Sets the maximum size of a request head in bytes, including its URL, and its maximum number of header
        /// fields. Default: 16 KiB and 100 fields. The server responds to a larger head with 431.
        fn with_max_head(max_head_bytes: usize, max_headers: usize);
        /// Sets the maximum number of bytes that one read takes from a socket. Each worker has one buffer of this size.
        /// Default: 512 KiB. The reads of a connection start at 16 KiB, and grow while its peer sends more.
        ///
        /// A connection may stop reading before all bytes of such a read are handled, because its handler pauses it or
        /// its peer does not read. It then keeps the remaining bytes until it reads again. For each such connection
        /// this takes up to `read_buffer_bytes`, in addition to
        /// its [output queue](crate::SocketOptions::with_max_output). Meanwhile nothing more is read
        /// from its socket.
        fn with_read_buffer_bytes(read_buffer_bytes: usize);
        /// Sets the size of the operating system's send buffer for each TCP connection; `None` lets the system decide.
        fn with_send_buffer_bytes(send_buffer_bytes: Option<usize>);
        /// Sets the memory for all output that waits for the peers of one worker, in bytes. By default, the server
        /// divides its quarter of the [memory](Self::with_memory_bytes) among the workers, but gives each at least an
        /// eighth of that quarter. A message for many connections counts once, and one very large message of that kind
        /// not at all.
        ///
        /// Beyond it the worker drops connections without a Close: first those whose peers have stopped reading, then
        /// those whose download is new or long. It spares connections that take little of the budget. The handlers get
        /// [`Cause::SlowConsumer`](crate::Cause::SlowConsumer). It never drops the only connection that has output
        /// waiting.
        fn with_output_budget_bytes(output_budget_bytes: usize);
        /// Sets the maximum number of commands from other threads in one worker's inbox. Default: 1,048,576. Beyond it,
        /// or if their messages fill the [memory](Self::with_memory_bytes) for queues:
        /// [`SendError::Busy`](crate::SendError::Busy).
        ///
        /// The server cannot see how much memory an [info](crate::ConnectionHandle::info) or a job holds, so it also
        /// limits their number.
        fn with_max_inbox_commands(max_inbox_commands: usize);
        /// Sets the options of HTTP/2.
        fn with_http2(http2: Http2Config);
        /// Sets whether a client still gets a delayed HTTP/1.1 response after it has closed its sending side. Default:
        /// no. The server cannot tell such a client from one that has disconnected, so it drops the request. The work
        /// for it then ends, and a long poll does not hand over messages that nobody will read. A response that is
        /// ready at once is always sent.
        fn with_half_close(half_close: bool);
        /// Sets the maximum time from accepting a connection to the response to its handshake, including an
        /// asynchronous decision about the request. Default: 10 s. Beyond it the server responds with 408 if the
        /// request is incomplete, or with 503 if it is not decided. It closes the connection without a response if no
        /// part of the request has arrived.
        fn with_handshake_timeout(handshake_timeout: Duration);
        /// Sets which secrets are masked in logs and for observers. Default: the values of everything whose name
        /// suggests a token, a password or a similar secret.
        fn with_redaction(redaction: Redaction);
    }

    /// Sets how long an HTTP/1.1 connection stays open between two requests; `None` for no limit.
    #[must_use]
    pub fn with_http_idle_timeout(self, http_idle_timeout: impl Into<Option<Duration>>) -> Self {
        Self { http_idle_timeout: http_idle_timeout.into().unwrap_or(Duration::MAX), ..self }
    }

    /// Sets the memory that the process may use, in bytes, from which all large limits follow. Default: the limit of
    /// its cgroup on Linux. If it has none: 1 GiB, or the memory of a smaller machine.
    ///
    /// Connections, joins and presences may keep half of it. Beyond that, new clients get 503 with `Retry-After`. If
    /// neither a cgroup nor the application has stated the memory, they may fill the machine instead.
    ///
    /// Three parts each have a quarter of the memory, and shrink to a sixteenth as clients come. One is for the
    /// [output](Self::with_output_budget_bytes), and one for the server's own queues. The third is the input budget:
    /// messages that are arriving or wait to be handled, and the bodies that mounts read from clients. A message above
    /// 64 KiB waits for about 10 s until its whole size fits. After that, the server closes the connection with 1013,
    /// or rejects the request. Up to 16 KiB for each connection do not count.
    #[must_use]
    pub fn with_memory_bytes(self, memory_bytes: usize) -> Self {
        Self { memory: MemorySize::Limit(memory_bytes), ..self }
    }

    /// Adds an address to listen on with its own settings, such as TLS or trusted proxies, or a Unix socket. A server
    /// can have up to 64 listeners. If it has any, [`listen`](Self::listen) is ignored.
    #[must_use]
    pub fn with_listener(mut self, listener: Listener) -> Self {
        self.listeners.push(listener);
        self
    }

    /// Replaces all [listeners](Self::with_listener).
    #[must_use]
    pub fn with_listeners(self, listeners: impl IntoIterator<Item = Listener>) -> Self {
        Self { listeners: listeners.into_iter().collect(), ..self }
    }

    /// Sets the number of workers, each with its own thread; 0 counts as 1. Default: one per core.
    ///
    /// A worker keeps its [read buffer](Self::with_read_buffer_bytes), and up to 8 MiB more while it handles messages
    /// of 128 KiB or more.
    #[must_use]
    pub fn with_threads(self, threads: usize) -> Self {
        Self { threads: threads.max(1), ..self }
    }

    /// Makes a worker without work poll for new work for up to `spin` before it sleeps. The maximum is 50 us; a longer
    /// time counts as 50 us. The worker polls only if work has recently arrived within this time, and lets other tasks
    /// of the runtime run in between. Default: zero, so the worker sleeps immediately.
    ///
    /// This lowers the latency of request and response over a few connections, because most of it is the time to wake
    /// the worker. In return, one core is busy while these connections are active. Under load, and while all
    /// connections are silent, the option changes nothing.
    ///
    /// `bench/README.md` in the repository shows how to measure the latency and the CPU use.
    #[must_use]
    pub fn with_spin(self, spin: Duration) -> Self {
        Self { spin: spin.min(MAX_SPIN), ..self }
    }
}

/// Methods that read the options, for example to print them.
impl Config {
    /// The [listeners](Self::with_listener), in the order in which they were added.
    #[must_use]
    pub fn listeners(&self) -> &[Listener] {
        &self.listeners
    }

    /// The [maximum number of connections from one address](Self::with_max_connections_per_address), if there is one.
    #[must_use]
    pub fn max_connections_per_address(&self) -> Option<usize> {
        self.max_connections_per_address
    }

    /// Whether [private addresses are exempt](Self::with_private_addresses_exempt) from the limit per address.
    #[must_use]
    pub fn exempts_private_addresses(&self) -> bool {
        self.exempts_private_addresses
    }

    /// The [memory](Self::with_memory_bytes) from which the large limits follow, in bytes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let (MemorySize::Limit(bytes) | MemorySize::Assumed(bytes)) = self.memory;
        bytes
    }

    /// The [secrets that are masked](Self::with_redaction) in logs and for observers.
    #[must_use]
    pub fn redaction(&self) -> &Redaction {
        &self.redaction
    }
}

/// Methods that only this crate uses.
impl Config {
    pub(crate) fn memory(&self) -> ServerMemory {
        match self.memory {
            MemorySize::Limit(bytes) => ServerMemory::new(bytes),
            MemorySize::Assumed(bytes) => ServerMemory::on_machine(bytes, machine_memory().unwrap_or(usize::MAX)),
        }
    }

    pub(crate) fn output_budget(&self, memory: &ServerMemory) -> OutputBudget {
        OutputBudget::new(memory, self.threads, self.output_budget_bytes)
    }

    /// Logs the server's `memory`, and the limits that do not fit into it.
    pub(crate) fn report_memory(&self, memory: &ServerMemory) {
        let is_stated = matches!(self.memory, MemorySize::Limit(_));
        let max_client_bytes = memory.max_client_bytes(Newcomer::Client);
        let assumed_mib = memory.assumed_bytes() >> 20;
        let origin = if is_stated { "the memory limit" } else { "because no memory limit is set" };
        let mut text = format!("queues and buffers are sized for {assumed_mib} MiB, {origin}");
        if is_stated || machine_memory().is_some() {
            let clients_mib = max_client_bytes >> 20;
            text += &format!("; new clients are refused once the connected ones take {clients_mib} MiB");
        }
        // Somebody who tries a server on their own machine has no use for this line.
        if !is_stated && self.listeners.is_empty() && self.listen.ip().is_loopback() {
            tracing::debug!("{text}");
        } else {
            tracing::info!("{text}");
        }

        let has_own_max_connections = ![DEFAULT_MAX_CONNECTIONS, usize::MAX].contains(&self.max_connections);
        if has_own_max_connections {
            let bytes = self.max_connections.saturating_mul(CONNECTION_BYTES);
            ServerMemory::warn_unless_fits("max_connections", bytes, max_client_bytes);
        }

        let limit = if self.output_budget_bytes.is_some() { "output_budget_bytes" } else { "threads" };
        let bytes = self.output_budget(memory).max_bytes().saturating_mul(self.threads);
        ServerMemory::warn_unless_fits(limit, bytes, memory.max_client_bytes(Newcomer::Connection));
    }
}
