//! The servers of the benchmark of notifications: how each one starts, and how much CPU time it takes.

use std::fs;
use std::io::{self, Error};
use std::process::Command;

use super::sockudo;
use crate::load::notifications::{API_KEY, JWT_SECRET, Protocol};
use crate::load::target::Target;
use crate::process::CpuMeter;
use crate::suite::programs::{self, Kind, Program};
use crate::suite::server::{Placement, Server, free_address};
use crate::suite::{Peers, Suite};

const SERVE: &[&str] = &["serve", "--allow", "inbox:{sub}", "--history", "inbox:*"];
const ALLOW_FURTHER_TOPICS: &str = "--allow=inbox:{sub}:*";
const SOCKET_IO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/socket-io/server.js");
const BUN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/bun/server.js");
const NGINX: &str = "/usr/sbin/nginx";
const NGINX_CONFIG: &str = include_str!("../../../nchan/nginx.conf");
/// A raised rate limit for the HTTP API, because the load exceeds the default. The server still checks each call
/// against the limit, so that cost is measured.
const API_RATE: &str = "1000000/s";

/// A server to compare.
#[derive(Clone)]
pub(super) struct Contender {
    pub(super) program: Program,
    pub(super) protocol: Protocol,
    has_redis: bool,
    certificate: Option<Certificate>,
}

/// The paths of two PEM files.
#[derive(Clone)]
pub(super) struct Certificate {
    pub(super) chain: String,
    pub(super) key: String,
}

/// Our server, and the other builds of it that the options name.
pub(super) fn builds(suite: &Suite) -> io::Result<Vec<Contender>> {
    let ours = Program::new(Kind::Ours, "wingbeat", programs::wingbeat(suite)?);
    let mut all = vec![Contender::new(&ours, SERVE, Protocol::Wingbeat, suite)];
    for build in programs::baseline(suite, "wingbeat").into_iter().chain(programs::others(suite)) {
        let arguments = if build.arguments.is_empty() { SERVE } else { &[] };
        all.push(Contender::new(&build, arguments, Protocol::Wingbeat, suite));
    }
    Ok(all)
}

/// The other servers that the options select, and the floor.
pub(super) fn others(suite: &Suite) -> io::Result<Vec<Contender>> {
    let mut all = peers(suite);
    if let Some(path) = sockudo::selected(suite)? {
        all.push(Contender::new(&Program::new(Kind::Peer, "Sockudo", path), &[], Protocol::Sockudo, suite));
    }
    if is_selected("floor", suite) {
        let floor = Program::new(Kind::Floor, "floor", programs::build("floor", &[])?);
        all.push(Contender::new(&floor, &["--notifications"], Protocol::Floor, suite));
    }
    Ok(all)
}

/// The servers of other projects that the options select.
pub(super) fn peers(suite: &Suite) -> Vec<Contender> {
    let mut all = Vec::new();
    for (name, path, arguments, protocol) in [
        ("Bun", programs::bun(), &[BUN][..], Protocol::Bun),
        ("Nchan", NGINX.into(), &[], Protocol::Nchan),
        ("Socket.IO", "node".into(), &[SOCKET_IO], Protocol::SocketIo),
    ] {
        if is_selected(name, suite) && suite.peers != Peers::None {
            all.push(Contender::new(&Program::new(Kind::Peer, name, path), arguments, protocol, suite));
        }
    }
    all
}

fn is_selected(name: &str, suite: &Suite) -> bool {
    let is_named = suite.beside.is_empty() || suite.beside.iter().any(|named| named.eq_ignore_ascii_case(name));
    is_named && !suite.has_redis
}

impl Contender {
    fn new(program: &Program, arguments: &[&str], protocol: Protocol, suite: &Suite) -> Self {
        Self {
            program: program.with(&program.name, arguments),
            protocol,
            has_redis: suite.has_redis,
            certificate: None,
        }
    }

    pub(super) fn start(&self, placement: Placement) -> io::Result<Running> {
        self.start_as(&mut Command::new(&self.program.path), placement)
    }

    pub(super) fn serves_tls(&self) -> bool {
        matches!(self.protocol, Protocol::Wingbeat | Protocol::Bun | Protocol::Nchan)
    }

    pub(super) fn start_with_tls(&self, certificate: &Certificate, placement: Placement) -> io::Result<Running> {
        Self { certificate: Some(certificate.clone()), ..self.clone() }.start(placement)
    }

    /// Starts the server so that its resident memory is what it uses. With huge pages, the first users would make
    /// megabytes resident, which later users fill. And mimalloc would keep a table that the server has outgrown for
    /// some seconds, so the result would depend on the moment of the measurement.
    pub(super) fn start_for_memory(&self, topics: usize, placement: Placement) -> io::Result<Running> {
        let mut contender = self.clone();
        if topics > 1 {
            contender.program.arguments.push(ALLOW_FURTHER_TOPICS.into());
        }
        let settings = [("MIMALLOC_ALLOW_THP", "0"), ("MIMALLOC_PURGE_DELAY", "0")];
        contender.start_as(Command::new(&self.program.path).envs(settings), placement)
    }

    fn start_as(&self, command: &mut Command, placement: Placement) -> io::Result<Running> {
        let server = match self.protocol {
            Protocol::Nchan => start_nginx(command, self.certificate.as_ref(), placement),
            Protocol::Sockudo => sockudo::start(command, placement),
            _ => return self.start_like_wingbeat(command, placement),
        };
        Ok(Running { server: server.map_err(|error| self.blame(&error))?, redis: None })
    }

    /// Starts a server that reads Wingbeat's variables.
    fn start_like_wingbeat(&self, command: &mut Command, placement: Placement) -> io::Result<Running> {
        command.env("WINGBEAT_JWT_SECRET", JWT_SECRET).env("WINGBEAT_API_KEY", API_KEY);
        command.env("WINGBEAT_API_RATE", API_RATE).env("NODE_ENV", "production").env("DO_NOT_TRACK", "1");
        if let Some(Certificate { chain, key }) = &self.certificate {
            command.env("WINGBEAT_TLS_CERT", chain).env("WINGBEAT_TLS_KEY", key);
        }
        let redis = self.has_redis.then(Server::redis).transpose()?;
        let mut program = self.program.clone();
        program.arguments.extend(redis.iter().map(|redis| format!("--redis=redis://{}", redis.target().address)));
        Ok(Running { server: Server::start_as(command, &program, placement)?, redis })
    }

    /// Adds the server's name to an error.
    pub(super) fn blame(&self, error: &Error) -> Error {
        Error::other(format!("{}: {error}", self.program.name))
    }
}

fn start_nginx(command: &mut Command, certificate: Option<&Certificate>, placement: Placement) -> io::Result<Server> {
    let address = free_address()?;
    let folder = programs::program_folder()?.join("nchan");
    let mut listen = format!("listen {address} backlog=4096");
    if let Some(Certificate { chain, key }) = certificate {
        listen += &format!(" ssl; ssl_certificate {chain:?}; ssl_certificate_key {key:?}");
    }
    let config = NGINX_CONFIG.replace("{listen}", &listen).replace("{key}", API_KEY);
    fs::create_dir_all(&folder)?;
    fs::write(folder.join("nginx.conf"), config)?;
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(folder);
    Server::adopt(placement.spawn(command)?, address)
}

/// A running server with its own Redis, if it has one. Dropping it ends both.
pub(super) struct Running {
    server: Server,
    redis: Option<Server>,
}

/// The CPU time of one operation, in microseconds.
pub(super) struct Cost {
    pub(super) server_us: f64,
    pub(super) redis_us: Option<f64>,
}

impl Running {
    pub(super) fn target(&self) -> Target {
        self.server.target()
    }

    pub(super) fn wait_until_idle(&self) -> io::Result<()> {
        self.server.measure(|_| Ok(()))
    }

    /// Runs `load`, which returns its number of operations. The time counts until the server is idle again, so it
    /// includes deferred work such as a garbage collection.
    pub(super) fn cost(&self, load: impl FnOnce() -> io::Result<usize>) -> io::Result<Cost> {
        let server = CpuMeter::start(self.server.pid())?;
        let redis = self.redis.as_ref().map(|redis| CpuMeter::start(redis.pid())).transpose()?;
        let count = self.server.measure(|_| load())?;
        let each = |meter: CpuMeter| meter.stop().map(|time| time.as_secs_f64() * 1e6 / count.max(1) as f64);
        Ok(Cost { server_us: each(server)?, redis_us: redis.map(each).transpose()? })
    }
}
