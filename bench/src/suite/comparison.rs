//! Compares servers: measures all of them in each cell, round by round. The results are ratios within a round, so every
//! server must be measured once in each.

use std::io;

use super::cells::{Cell, Outcome, Peers};
use super::measurements::{CellResult, Measurement, ServerResult};
use super::programs::{self, Kind, PEERS, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::verdict::{self, Goal};
use super::{Format, Suite, loops, markdown};
use crate::load::idle::IdleTransport;

/// The name of the floor.
const FLOOR: &str = "floor";
/// The name of our server.
const OURS: &str = "wingbeat";
/// The suffix in the name of another crate's server that runs with small buffers.
const LEAN: &str = "lean";

pub(super) struct Comparison {
    name: &'static str,
    /// The servers. The floor is the first one if it is measured.
    programs: Vec<Program>,
    cells: Vec<Cell>,
    judge: fn(&[CellResult]) -> Vec<Goal>,
    markdown: fn(&[CellResult]),
}

impl Comparison {
    /// Compares servers without channels: the floor, our echo server, other crates, and servers from the command line.
    pub(super) fn raw(name: &'static str, suite: &Suite, cells: Vec<Cell>) -> io::Result<Self> {
        let mut programs = vec![
            Program::new(Kind::Floor, FLOOR, programs::build("floor", &[])?),
            Program::new(Kind::Ours, OURS, programs::build("echo", &["wingbeat-bench/servers"])?),
        ];
        programs.extend(programs::baseline(suite, "echo"));
        if suite.peers != Peers::None {
            programs.extend(programs::build_peers()?);
        }
        programs.extend(programs::others(suite));
        Ok(Self { name, programs, cells, judge: |_| Vec::new(), markdown: markdown::print })
    }

    /// Compares echo loops: ours, and those of axum and tokio-tungstenite.
    pub(super) fn loops(suite: &Suite) -> io::Result<Self> {
        let raw = Self::raw("loop", suite, loops::cells(suite.duration))?;
        let programs = raw.programs.iter().flat_map(loops::styles).collect();
        Ok(Self { programs, judge: loops::goals, markdown: markdown::print_channels, ..raw }.with_lean_peers())
    }

    /// Compares one program that broadcasts over a `Mutex` of sinks, on Wingbeat and on axum.
    pub(super) fn sinks(suite: &Suite) -> io::Result<Self> {
        let ours = Program::new(Kind::Ours, OURS, programs::build("sinks", &["wingbeat-bench/servers"])?);
        let axum = Program { kind: Kind::Peer, ..ours.with("axum", &["--axum"]) };
        let mut programs = vec![ours, axum];
        programs.extend(programs::baseline(suite, "sinks").filter(|program| program.path.exists()));
        let cells = loops::broadcast_cells(suite.duration);
        Ok(Self { name: "sinks", programs, cells, judge: loops::goals, markdown: markdown::print_channels })
    }

    /// Compares servers with channels: the floor, the reference app, and servers from the command line.
    pub(super) fn channels(name: &'static str, suite: &Suite, cells: Vec<Cell>) -> io::Result<Self> {
        let mut programs = vec![Program::new(Kind::Ours, OURS, programs::reference_app(suite)?)];
        programs.extend(programs::baseline(suite, "reference-app"));
        programs.extend(programs::others(suite));
        if cells.iter().any(Cell::has_floor) {
            let floor = programs::build("floor", &[])?;
            programs.insert(0, Program::new(Kind::Floor, FLOOR, floor));
        }
        let judge = verdict::channels;
        Ok(Self { name, programs, cells, judge, markdown: markdown::print_channels })
    }

    /// Compares the typed application with the floor, socketioxide, the reference app, and servers from the command
    /// line.
    pub(super) fn typed(suite: &Suite, cells: Vec<Cell>) -> io::Result<Self> {
        let mut programs = vec![
            Program::new(Kind::Floor, FLOOR, programs::build("floor", &[])?),
            Program::new(Kind::Ours, OURS, programs::build("typed", &["wingbeat-bench/typed"])?),
        ];
        programs.extend(programs::baseline(suite, "typed").filter(|program| program.path.exists()));
        if suite.peers != Peers::None {
            let peer = programs::build_peer("socketioxide")?;
            programs.extend([peer.clone(), peer.with("with 32 KiB", &["--read-kib", "32"])]);
        }
        programs.push(Program::new(Kind::Unread, "unread", programs::reference_app(suite)?));
        programs.extend(programs::others(suite));
        Ok(Self { name: "typed", programs, cells, judge: |_| Vec::new(), markdown: markdown::print_channels })
    }

    /// Adds a second entry with small buffers for each other crate that supports them.
    pub(super) fn with_lean_peers(mut self) -> Self {
        let has_buffers = |program: &Program| program.arguments.iter().any(|name| PEERS.contains(&(name, true)));
        let lean = |program: &Program| program.with(format!("{}, {LEAN}", program.name), &["--lean"]);
        let more: Vec<_> = self.programs.iter().filter(|program| has_buffers(program)).map(lean).collect();
        self.programs.extend(more);
        self
    }

    /// Adds our echo server and the baseline once for each variant, with the variant's arguments.
    pub(super) fn with_variants(mut self, variants: &[(&'static str, &[&str], IdleTransport)]) -> Self {
        for program in self.programs.clone() {
            let kind = match program.kind {
                Kind::Ours => Kind::Variant,
                Kind::Baseline => Kind::Baseline,
                _ => continue,
            };
            for (name, arguments, _) in variants {
                self.programs.push(Program { kind, variant: Some(name), ..program.with(&program.name, arguments) });
            }
        }
        self
    }

    pub(super) fn judged_by(self, judge: fn(&[CellResult]) -> Vec<Goal>) -> Self {
        Self { judge, ..self }
    }

    /// Measures the selected cells. Returns false if one of them failed.
    pub(super) fn run(&self, suite: &Suite, placement: Placement) -> io::Result<bool> {
        let cells: Vec<_> = self.cells.iter().filter(|cell| suite.selects(&cell.name)).collect();
        if cells.is_empty() {
            return Ok(true);
        }
        let start = |program: &Program| Server::start(program, placement).map(Some);
        let servers: Vec<_> = match cells.iter().all(|cell| cell.is_fresh) {
            true => self.programs.iter().map(|_| None).collect(),
            false => self.programs.iter().map(start).collect::<io::Result<_>>()?,
        };
        let mut has_succeeded = true;
        let table = Table::begin(self.name, suite.format);
        let mut measured = Vec::new();
        for cell in cells {
            match self.measure_cell(cell, suite, placement, &servers) {
                Ok(cell) => {
                    table.push(&cell);
                    measured.push(cell);
                }
                Err(error) => {
                    has_succeeded = false;
                    table.fail(&cell.name, &error);
                }
            }
        }
        if suite.format == Format::Markdown {
            (self.markdown)(&measured);
        }
        table.end(&measured);
        let mut goals = (self.judge)(&measured);
        goals.extend(measured.iter().filter_map(verdict::baseline));
        table.judge(&goals, &verdict::summary(&goals));
        Ok(has_succeeded)
    }

    fn measure_cell(
        &self,
        cell: &Cell,
        suite: &Suite,
        placement: Placement,
        servers: &[Option<Server>],
    ) -> io::Result<CellResult> {
        let results_of =
            |program: &Program| ServerResult { server: program.name.clone(), kind: program.kind, rounds: Vec::new() };
        let mut measured: Vec<_> = self.programs.iter().map(results_of).collect();
        for _ in 0..suite.rounds {
            for (index, program) in self.programs.iter().enumerate() {
                let Some(load) = cell.load(program, suite.peers) else { continue };
                let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", program.name));
                let outcome = match &servers[index] {
                    Some(server) if !cell.is_fresh => server.measure(load),
                    _ => Server::start(program, placement).and_then(|server| load(&server.target())),
                };
                measured[index].rounds.push(match outcome.map_err(named)? {
                    Outcome::Load(report) => Measurement::from(&report),
                    Outcome::Memory(slope) => Measurement::from(&slope),
                });
            }
        }
        measured.retain(|result| !result.rounds.is_empty());
        keep_cheaper_buffers(&mut measured);
        Ok(CellResult { cell: cell.name.clone(), criteria: cell.criteria, servers: measured })
    }
}

/// Gives each crate one result for CPU time: that with its default buffers or that with small ones, whichever is
/// better.
fn keep_cheaper_buffers(measured: &mut Vec<ServerResult>) {
    let cpu_ns = |result: &ServerResult| CellResult::median(result, |round| round.cpu_ns);
    let lean: Vec<_> =
        measured.extract_if(.., |result| result.server.ends_with(LEAN) && cpu_ns(result).is_some()).collect();
    for lean in lean {
        let usual = measured.iter_mut().find(|usual| format!("{}, {LEAN}", usual.server) == lean.server);
        if let Some(usual) = usual.filter(|usual| cpu_ns(&lean) < cpu_ns(usual)) {
            usual.rounds = lean.rounds;
        }
    }
}
