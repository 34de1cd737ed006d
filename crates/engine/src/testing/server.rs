//! Runs the servers of brokers for tests, each on a local port and with a folder of its own. A server that was killed
//! keeps its port and its files for the next start, because the nodes under test reconnect to it and expect its log.

use std::fs;
use std::io::{BufRead as _, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

use super::kind::ServerKind;
use super::system::{HeldPort, has_running_thread};

/// A server that a test has started. Dropping it kills the server and removes its files.
///
/// If the server is not installed, its constructor reports that the test is skipped: in the file that the variable
/// `SKIPPED_TESTS` names, or else on standard error. If the variable `CI` is not empty, it panics instead.
#[derive(Debug)]
pub struct Server {
    kind: ServerKind,
    program: PathBuf,
    port: HeldPort,
    other_ports: Vec<HeldPort>,
    folder: PathBuf,
    config: String,
    child: Option<Child>,
}

impl Server {
    /// Starts `nats-server` with JetStream and these additional lines of configuration, in which `PORT` stands for its
    /// port. Returns `None` if it is not installed.
    #[must_use]
    pub fn nats(config: &str) -> Option<Self> {
        Self::new(ServerKind::Nats, config)
    }

    /// Starts `redis-server`, which writes each change to a file at once, with these additional lines of configuration,
    /// in which `PORT` stands for its port. Returns `None` if it is not installed.
    #[must_use]
    pub fn redis(config: &str) -> Option<Self> {
        Self::new(ServerKind::Redis, config)
    }

    /// Starts `redis-server` as a Sentinel, with these additional lines of configuration, in which `PORT` stands for
    /// its port. Returns `None` if it is not installed.
    #[must_use]
    pub fn sentinel(config: &str) -> Option<Self> {
        Self::new(ServerKind::Sentinel, config)
    }

    /// Starts PostgreSQL with these additional lines of configuration, in which `PORT` stands for its port. The
    /// superuser `postgres` needs no password. Returns `None` if it is not installed.
    #[must_use]
    pub fn postgres(config: &str) -> Option<Self> {
        Self::new(ServerKind::Postgres, config)
    }

    /// Starts PgBouncer in transaction mode, for the user `postgres` and all databases of this PostgreSQL. Returns
    /// `None` if it is not installed.
    #[must_use]
    pub fn pgbouncer(postgres: &Self) -> Option<Self> {
        let port = postgres.port.address().port();
        Self::new(ServerKind::PgBouncer, &format!("[databases]\n* = host=127.0.0.1 port={port}"))
    }

    fn new(kind: ServerKind, config: &str) -> Option<Self> {
        static NUMBER: AtomicU32 = AtomicU32::new(0);

        let program = kind.find()?;
        let port = HeldPort::take();
        let config = config.replace("PORT", &port.address().port().to_string());
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let folder = std::env::temp_dir().join(format!("wingbeat-{}-{number}", std::process::id()));
        // A test that was killed may have left a folder, and had the same process id.
        let _ = fs::remove_dir_all(&folder);
        let mut server = Self { kind, program, port, other_ports: Vec::new(), folder, config, child: None };
        server.start();
        Some(server)
    }

    /// Keeps further ports reserved that the configuration names, until the server is dropped.
    #[must_use]
    pub fn holding(mut self, ports: impl IntoIterator<Item = HeldPort>) -> Self {
        self.other_ports.extend(ports);
        self
    }

    /// The server's URL, such as `nats://127.0.0.1:4222`.
    #[must_use]
    pub fn url(&self) -> String {
        self.kind.url(&self.address())
    }

    /// The server's host and port.
    #[must_use]
    pub fn address(&self) -> String {
        self.port.address().to_string()
    }

    /// Kills the server, as a crash would. Its files stay.
    pub fn kill(&mut self) {
        let Some(child) = &mut self.child else { return };
        if matches!(self.kind, ServerKind::Postgres) {
            // After `KILL`, PostgreSQL's other processes and its shared memory would stay. `QUIT` ends them without
            // writing anything, so the next start recovers as from a crash. `CONT` wakes a server that a test has
            // paused.
            self.signal("CONT");
            self.signal("QUIT");
        } else {
            child.kill().expect("the server can be killed");
        }
        self.wait();
    }

    /// Ends the server in an orderly way. Its files stay.
    pub fn stop(&mut self) {
        self.signal(self.kind.stop_signal());
        self.wait();
    }

    /// Sends a signal, such as `STOP`, to the server. The processes of PostgreSQL's connections do not get it.
    pub fn signal(&self, name: &str) {
        let id = self.child.as_ref().expect("the server runs").id();
        let status = Command::new("sh").arg("-c").arg(format!("kill -{name} {id}")).status();
        assert!(status.is_ok_and(|status| status.success()), "the signal {name} cannot be sent");
        // Waits until all threads of the server have stopped. `kill` can return earlier: the threads keep running until
        // one of them has handled the signal.
        while name == "STOP" && has_running_thread(id) {
            thread::yield_now();
        }
    }

    /// The folder with the server's files. For PostgreSQL, it is the data folder, and has the Unix socket.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Removes the files of a server that does not run.
    pub fn remove_files(&mut self) {
        assert!(self.child.is_none(), "the server runs");
        fs::remove_dir_all(&self.folder).expect("the files can be removed");
    }

    /// Starts the server again, on the same port, and waits until it is ready.
    pub fn start(&mut self) {
        fs::create_dir_all(&self.folder).expect("there can be a folder");
        let mut command = self.kind.prepare(&self.program, &self.folder, self.port.address().port(), &self.config);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the server can be started");
        let output: Box<dyn Read + Send> = match self.kind {
            ServerKind::Nats | ServerKind::Postgres | ServerKind::PgBouncer => {
                Box::new(child.stderr.take().expect("its log is piped"))
            }
            ServerKind::Redis | ServerKind::Sentinel => Box::new(child.stdout.take().expect("its log is piped")),
        };
        self.child = Some(child);
        let lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
        let mut log = lines.map(|line| String::from_utf8_lossy(&line).into_owned());
        let mut said = String::new();
        loop {
            match log.next() {
                Some(line) if line.contains(self.kind.ready()) => break,
                Some(line) => said += &format!("{line}\n"),
                None => panic!("the server did not start:\n{said}"),
            }
        }
        // Reads the log to its end: a full pipe would block the server.
        thread::spawn(move || log.for_each(drop));
    }

    fn wait(&mut self) {
        self.child.take().expect("the server runs").wait().expect("the server has ended");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        let _ = fs::remove_dir_all(&self.folder);
    }
}
