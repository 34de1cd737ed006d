//! Cells: the single comparisons of a benchmark, such as one message size with one number of connections.
//! [`raw`](super::raw) defines those without channels, [`channels`](super::channels) those with channels.

use std::io;

use super::programs::{Kind, Program};
use crate::load::idle::MemorySlope;
use crate::load::report::Report;
use crate::load::target::Target;

/// Measures one server once.
type LoadServer = Box<dyn Fn(&Target) -> io::Result<Outcome>>;

/// The result of one measurement.
pub(super) enum Outcome {
    Load(Report),
    Memory(MemorySlope),
}

/// One row of the table.
pub(super) struct Cell {
    pub(super) name: String,
    /// The load for the floor; `None` if the floor is not measured.
    floor: Option<LoadServer>,
    /// The load for other crates, if they speak another protocol.
    peers: Option<LoadServer>,
    /// The load for all other servers.
    others: LoadServer,
    /// If set, only this variant of our server is measured.
    variant: Option<&'static str>,
    /// Whether each measurement starts a new server.
    pub(super) is_fresh: bool,
    pub(super) criteria: Criteria,
}

/// How a cell is judged.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Criteria {
    /// Whether the other crates are measured in this cell. Wingbeat should be faster than each of them.
    pub(super) has_peers: bool,
    /// Whether the messages are text. The floor then echoes binary data of the same size.
    pub(super) is_text: bool,
    /// Whether a message is larger than the read buffer. The cell then has no goal for its p99 latency.
    pub(super) is_large: bool,
    /// A crate whose rate is the goal if it is higher than that of the floor.
    pub(super) rival: Option<&'static str>,
    /// A limit for one measured value of our server, if the cell has one.
    pub(super) limit: Option<Limit>,
}

/// An upper limit for one measured value of our server, such as its CPU time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    /// The description of the value. Cells with the same description are judged together.
    pub(super) what: &'static str,
    pub(super) measure: Measure,
    pub(super) most: f64,
}

/// The value that a [`Limit`] applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Measure {
    /// CPU time as a multiple of the floor's.
    CpuRatio,
    /// CPU time in nanoseconds.
    CpuNs,
    /// Memory per connection in bytes.
    Bytes,
}

impl Cell {
    pub(super) fn new(name: String, load: impl Fn(&Target) -> io::Result<Outcome> + 'static) -> Self {
        Self {
            name,
            floor: None,
            peers: None,
            others: Box::new(load),
            variant: None,
            is_fresh: false,
            criteria: Criteria::default(),
        }
    }

    /// A cell in which the floor has the same load as all other servers.
    pub(super) fn with_same_floor(
        name: String,
        load: impl Fn(&Target) -> io::Result<Outcome> + Clone + 'static,
    ) -> Self {
        Self::new(name, load.clone()).with_floor(load)
    }

    pub(super) fn with_floor(self, load: impl Fn(&Target) -> io::Result<Outcome> + 'static) -> Self {
        Self { floor: Some(Box::new(load)), ..self }
    }

    pub(super) fn with_peers(self, load: impl Fn(&Target) -> io::Result<Outcome> + 'static) -> Self {
        Self { peers: Some(Box::new(load)), ..self }
    }

    pub(super) fn with_criteria(self, criteria: Criteria) -> Self {
        Self { criteria, ..self }
    }

    /// Starts a new server for each measurement.
    pub(super) fn with_fresh_servers(self) -> Self {
        Self { is_fresh: true, ..self }
    }

    /// Measures only the variant with this name.
    pub(super) fn for_variant(self, name: &'static str) -> Self {
        Self { variant: Some(name), ..self }
    }

    pub(super) fn has_floor(&self) -> bool {
        self.floor.is_some()
    }

    /// The load for `program`; `None` if it is not measured in this cell.
    pub(super) fn load(&self, program: &Program, peers: Peers) -> Option<&LoadServer> {
        if program.variant != self.variant {
            return None;
        }
        let is_measured = match program.kind {
            Kind::Floor => return self.floor.as_ref(),
            Kind::Peer if self.peers.is_some() => return self.peers.as_ref(),
            Kind::Ours | Kind::Variant | Kind::Unread | Kind::Baseline | Kind::CommandLine => true,
            Kind::Peer => peers == Peers::All || self.criteria.has_peers,
        };
        is_measured.then_some(&self.others)
    }
}

/// Selects the cells in which other crates are measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Peers {
    /// In no cell.
    None,
    /// In selected cells, where crates differ.
    Selected,
    /// In all cells.
    All,
}
