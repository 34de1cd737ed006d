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

/// The size of each worker's read buffer. A connection starts with 16 KiB reads, which grow to this size if the client
/// sends more. A connection that is paused holds on to the rest of one read.
const READ_BUFFER_BYTES: usize = 512 << 10;

/// How many commands from other threads can wait in each worker's inbox. Their size has a limit too, but the server
/// can't measure the memory that an info message or a job holds.
const MAX_INBOX_COMMANDS: usize = 1 << 20;

/// A server's addresses, limits and timeouts.
///
/// ```
/// use wingbeat_transport::{Config, Server};
///
/// let config = Config::default()
///     .with_listen(([0, 0, 0, 0], 8080).into())
///     .with_max_connections(50_000)
///     .with_memory_bytes(512 << 20);
/// let server = Server::new(config);
/// ```
///
/// The defaults are suitable for a public server. If you serve channels, use `wingbeat::Config`, which contains this
/// type in its `transport` field.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The address to listen on if there are no [listeners](Self::with_listener). Default: `127.0.0.1:4000`. If the
    /// port is 0, the operating system chooses one.
    pub listen: SocketAddr,
    pub(crate) listeners: Vec<Listener>,
    /// Whether other processes can listen on the same TCP ports. Default: `false`, so a port that's in use is an error.
    ///
    /// Sharing a port lets a new server start before the old one has [drained](crate::Running::drain). Every process
    /// must set this option and run as the same user. Windows can't share ports, so the server fails to start there.
    ///
    /// A Unix socket can't be shared either. The new server takes over its path and receives all new connections.
    pub shared_port: bool,
    pub(crate) threads: usize,
    /// The maximum number of open connections, across all workers. Default: 1,000,000.
    ///
    /// Above the limit, the server returns 503, or closes the connection without a response if it uses TLS. If the HTTP
    /// API is enabled, the server reserves some extra connections for it.
    pub max_connections: usize,
    pub(crate) max_connections_per_address: Option<usize>,
    pub(crate) exempts_private_addresses: bool,
    pub(crate) handshake_timeout: Duration,
    /// How long an HTTP/1.1 connection stays open between a response and the next complete request head.
    ///
    /// Default: 620 s. The maximum is one year. Keep this timeout above your load balancer's idle timeout. Otherwise,
    /// the load balancer may send a request just as the server closes the connection. For HTTP/2, see
    /// [`Http2Config::idle_timeout`].
    ///
    /// The server closes idle connections sooner when it needs the capacity. Once 75% of a connection limit is in use,
    /// new HTTP connections get a 30 s timeout. Once seven eighths of the [memory](Self::with_memory_bytes) for clients
    /// is in use, the server closes an HTTP/1.1 connection as soon as one of your routes has responded.
    pub http_idle_timeout: Duration,
    pub(crate) max_head_bytes: usize,
    pub(crate) max_headers: usize,
    pub(crate) read_buffer_bytes: usize,
    /// The size of the operating system's send buffer (`SO_SNDBUF`) for each TCP connection, in bytes.
    ///
    /// The system treats the size as a hint. Default: `None`, which lets the system decide. It may then buffer
    /// megabytes for each client that stops reading.
    pub send_buffer_bytes: Option<usize>,
    memory: MemorySize,
    pub(crate) output_budget_bytes: Option<usize>,
    pub(crate) max_inbox_commands: usize,
    pub(crate) spin: Duration,
    /// The HTTP/2 options.
    pub http2: Http2Config,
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
            read_buffer_bytes: READ_BUFFER_BYTES,
            send_buffer_bytes: None,
            memory: memory_limit().map_or(MemorySize::Assumed(assumed_bytes), MemorySize::Limit),
            output_budget_bytes: None,
            max_inbox_commands: MAX_INBOX_COMMANDS,
            spin: Duration::ZERO,
            http2: Http2Config::default(),
            redaction: Redaction::default(),
        }
    }
}

impl Config {
    setters! {
        /// Sets the address to listen on. Default: `127.0.0.1:4000`.
        fn with_listen(listen: SocketAddr);
        /// Sets whether other processes can listen on the same TCP ports. See [`shared_port`](Self::shared_port).
        fn with_shared_port(shared_port: bool);
        /// Sets the maximum number of open connections. Default: 1,000,000. Above the limit, the server returns 503.
        fn with_max_connections(max_connections: usize);
        /// Sets the maximum number of open connections from one IP address.
        ///
        /// Default: no limit, because all clients behind a proxy share one address unless you configure the proxy as
        /// trusted. For a public server without a proxy, a few hundred is a good value. Above the limit, the server
        /// returns 429. With TLS, it usually closes the connection without a response.
        ///
        /// An IPv6 /64 network counts as one address. If a trusted proxy reports the client's address, the server
        /// counts that address.
        ///
        /// If the HTTP API is enabled, the server reserves some extra connections above this limit. They serve that API
        /// and your own routes, and all addresses share them.
        fn with_max_connections_per_address(max_connections_per_address: Option<usize>);
        /// Sets whether loopback, private and link-local addresses are exempt from the [per-address
        /// limit](Self::with_max_connections_per_address).
        ///
        /// Default: `false`. These addresses usually belong to a proxy with many clients behind it.
        fn with_private_addresses_exempt(exempts_private_addresses: bool);
        /// Sets the maximum size of a request's URL and headers in bytes, and the maximum number of headers.
        ///
        /// Default: 16 KiB and 100 headers. Above either limit, the server returns 431.
        fn with_max_head(max_head_bytes: usize, max_headers: usize);
        /// Sets the size of the operating system's send buffer for each TCP connection, in bytes. Default: `None`,
        /// which lets the system decide.
        fn with_send_buffer_bytes(send_buffer_bytes: Option<usize>);
        /// Sets how much memory each worker can use for output that clients haven't read yet, in bytes.
        ///
        /// By default, the workers split a quarter of the server's [memory](Self::with_memory_bytes), but each gets at
        /// least an eighth of that quarter. With more than 8 workers, their combined output can therefore exceed the
        /// quarter.
        ///
        /// When the budget is full, the worker drops connections without a Close frame, and their handlers see
        /// [`Cause::SlowConsumer`](crate::Cause::SlowConsumer). It starts with clients that have stopped reading,
        /// followed by those whose download is new or long. It spares connections that use little of the budget, and
        /// never drops a connection if no other has output queued.
        ///
        /// A message shared by many connections counts only once, and a single very large shared message doesn't count
        /// at all.
        fn with_output_budget_bytes(output_budget_bytes: usize);
        /// Sets the HTTP/2 options.
        fn with_http2(http2: Http2Config);
        /// Sets how long a handshake can take, from accepting the connection to sending the response.
        ///
        /// Default: 10 s. This includes the time your code takes to accept or reject the client. After the timeout, the
        /// server returns 408 if the request is incomplete, or 503 if your code hasn't decided yet. If no part of the
        /// request has arrived, the server closes the connection without a response.
        fn with_handshake_timeout(handshake_timeout: Duration);
        /// Sets which secrets are masked in logs and for observers.
        ///
        /// By default, the server masks every value whose name suggests a token, a password or a similar secret.
        fn with_redaction(redaction: Redaction);
    }

    /// Sets how long an HTTP/1.1 connection stays open between requests.
    ///
    /// Default: 620 s. Pass `None` for no limit. For details, see [`http_idle_timeout`](Self::http_idle_timeout).
    #[must_use]
    pub fn with_http_idle_timeout(self, http_idle_timeout: impl Into<Option<Duration>>) -> Self {
        Self { http_idle_timeout: http_idle_timeout.into().unwrap_or(Duration::MAX), ..self }
    }

    /// Sets how much memory the process can use, in bytes. The server sizes its budgets and queues from this value.
    ///
    /// Default: the cgroup's limit on Linux. Without one, the server assumes 1 GiB, or the machine's memory if that's
    /// less.
    ///
    /// Connections, joins and presences can use half of the memory. After that, new clients get a 503 with
    /// `Retry-After`. If neither a cgroup nor your code sets a limit, they can fill the machine's memory instead.
    ///
    /// Three other parts get a quarter of the memory each, and shrink to a sixteenth as more clients connect:
    ///
    /// - The [output budget](Self::with_output_budget_bytes) holds messages that clients haven't read yet.
    /// - The server's internal queues hold messages on their way between threads and nodes.
    /// - The input budget holds incoming messages until they're handled, as well as request bodies that mounts read.
    ///   The first 16 KiB of each connection doesn't count.
    ///
    /// A message over 64 KiB waits until the input budget has space for all of it. If it's still waiting after about 10
    /// s, the server closes the connection with 1013 or rejects the request.
    #[must_use]
    pub fn with_memory_bytes(self, memory_bytes: usize) -> Self {
        Self { memory: MemorySize::Limit(memory_bytes), ..self }
    }

    /// Adds an address or Unix socket to listen on, with its own settings for TLS and trusted proxies.
    ///
    /// A server can have up to 64 listeners. Once you add one, [`listen`](Self::listen) is ignored.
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

    /// Sets the number of worker threads.
    ///
    /// Default: one per core. A value of 0 is treated as 1. Each worker allocates a 512 KiB read buffer, plus up to 8
    /// MiB while it's handling messages of 128 KiB or more.
    #[must_use]
    pub fn with_threads(self, threads: usize) -> Self {
        Self { threads: threads.max(1), ..self }
    }

    /// Sets how long an idle worker busy-polls for new work before it sleeps.
    ///
    /// Default: zero, so the worker sleeps immediately. Values above 50 µs are treated as 50 µs. The worker polls only
    /// if work has recently been arriving within this time, and it lets the runtime's other tasks run between polls.
    ///
    /// Polling reduces round-trip latency when there are only a few connections, because most of that latency is the
    /// time it takes to wake the worker. The cost is one busy core while those connections are active. The option has
    /// no effect under load or while all connections are silent.
    ///
    /// To measure the latency and CPU usage, see `bench/README.md` in the repository.
    #[must_use]
    pub fn with_spin(self, spin: Duration) -> Self {
        Self { spin: spin.min(MAX_SPIN), ..self }
    }
}

/// Methods that read the options, for example to print them.
impl Config {
    /// Returns the [listeners](Self::with_listener), in the order in which they were added.
    #[must_use]
    pub fn listeners(&self) -> &[Listener] {
        &self.listeners
    }

    /// Returns the [maximum number of connections from one address](Self::with_max_connections_per_address), if any.
    #[must_use]
    pub fn max_connections_per_address(&self) -> Option<usize> {
        self.max_connections_per_address
    }

    /// Returns whether [private addresses are exempt](Self::with_private_addresses_exempt) from the limit per address.
    #[must_use]
    pub fn exempts_private_addresses(&self) -> bool {
        self.exempts_private_addresses
    }

    /// Returns the [amount of memory](Self::with_memory_bytes) that the server sizes its budgets for, in bytes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let (MemorySize::Limit(bytes) | MemorySize::Assumed(bytes)) = self.memory;
        bytes
    }

    /// Returns the [secrets that are masked](Self::with_redaction) in logs and for observers.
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
