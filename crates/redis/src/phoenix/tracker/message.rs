//! Reads the messages of `Phoenix.Tracker`, as phoenix_pubsub 2.2 sends them. Their format is not documented, so
//! anything with another shape is an error. This file does no IO.
//!
//! A Tracker also repeats the entries and removals of other replicas. The reader skips them: each replica is the only
//! source of its own entries.

use wingbeat_token::hooks::etf::{Limits, Reader, Term};

/// The Elixir struct in which a Tracker sends a whole state or a delta.
pub(super) const STATE: &str = "Elixir.Phoenix.Tracker.State";
/// The Elixir struct of a "cloud": the set of tags `{replica, counter}` that a delta adds or removes.
pub(super) const MAP_SET: &str = "Elixir.MapSet";

/// The longest name of a replica. An atom has up to 255 characters.
const MAX_NAME_BYTES: usize = 1_024;

/// The limits for decoding a single name or number of the protocol. They allow no nested terms.
const SCALAR: Limits = Limits { max_depth: 0, max_terms: 1, keeps_all: false };

/// The identity of a replica: one node's Tracker, from its start to its end.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct TrackerReplica {
    /// The name of the node: an atom or a binary.
    pub(crate) name: Term,
    /// Distinguishes the runs of one node. A later run has a higher number, unless the node's clock was set back.
    pub(crate) incarnation: i128,
}

/// A message from the Tracker of another node.
#[derive(Debug, PartialEq)]
pub(crate) struct TrackerMessage<'a> {
    pub(crate) from: TrackerReplica,
    pub(crate) body: TrackerBody<'a>,
}

#[derive(Debug, PartialEq)]
pub(crate) enum TrackerBody<'a> {
    /// The sender's counter, which grows with each of its changes, and the changes since its last heartbeat.
    Heartbeat { counter: u64, changes: Option<ReplicaChanges<'a>> },
    /// The sender asks for the presences of some nodes. `names_receiver` is whether this node is one of them.
    Request { reference: Term, names_receiver: bool },
    /// The answer to a `Request`. It is `None` if the request did not ask for the presences of the node that answers.
    Answer(Option<ReplicaChanges<'a>>),
    /// The sender's Tracker has shut down (`graceful_permdown`).
    Goodbye,
}

/// The changes of the sender's own presences, while its counter of changes went from `from` to `to`. If `from` is 0,
/// `entries` has all of the sender's presences.
#[derive(Debug, PartialEq)]
pub(crate) struct ReplicaChanges<'a> {
    pub(crate) from: u64,
    pub(crate) to: u64,
    /// The presences that were removed, each identified by the value of the sender's counter when it was added. The
    /// list can also have values that never belonged to a presence.
    pub(crate) removed: Vec<u64>,
    /// The added presences, in ascending order of their field `counter`.
    pub(crate) entries: Vec<TrackerEntry<'a>>,
}

/// A presence, with its terms still encoded. The Phoenix application can track any term, and one that this node cannot
/// decode must not make the whole message invalid.
#[derive(Debug, PartialEq)]
pub(crate) struct TrackerEntry<'a> {
    /// The value that the sender's counter of changes had when this presence was tracked. It identifies the presence.
    pub(crate) counter: u64,
    pub(crate) topic: &'a [u8],
    pub(crate) key: &'a [u8],
    pub(crate) meta: &'a [u8],
}

/// A message has another shape than those of phoenix_pubsub 2.2. The text never contains the application's data.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {expected}, got {got}")]
pub(crate) struct UnknownMessage {
    expected: &'static str,
    got: String,
}

type Result<T> = std::result::Result<T, UnknownMessage>;

impl TrackerReplica {
    /// The name of the node as text.
    pub(super) fn node(&self) -> &str {
        self.name.as_text().or(self.name.as_atom()).unwrap_or_default()
    }

    fn read(term: EncodedTerm<'_>) -> Result<Self> {
        let [name, incarnation] = term.tuple("a replica as {name, incarnation}")?;
        let is_name = |name: &Term| name.as_text().or(name.as_atom()).is_some_and(|name| name.len() <= MAX_NAME_BYTES);
        let name = name.scalar().filter(is_name).ok_or_else(|| name.unknown("an atom or a short string as a name"))?;
        match incarnation.scalar() {
            Some(Term::Integer(incarnation)) => Ok(Self { name, incarnation }),
            _ => Err(incarnation.unknown("an integer as the incarnation of a replica")),
        }
    }
}

impl<'a> TrackerMessage<'a> {
    /// Parses a message of a Tracker. `bytes` are one term without a version byte, and `receiver` is this node's
    /// replica.
    pub(crate) fn read(bytes: &'a [u8], receiver: &TrackerReplica) -> Result<Self> {
        const EXPECTED: &str = "a heartbeat, transfer_req, transfer_ack or graceful_permdown";
        let term = EncodedTerm(bytes);
        let mut reader = Reader::new(bytes, SCALAR);
        let kind = match (reader.enter_tuple(), reader.skip(), reader.skip()) {
            (Some(2..), Ok(first), Ok(kind)) if EncodedTerm(first).is_atom("pub") => EncodedTerm(kind),
            _ => return Err(term.unknown(EXPECTED)),
        };
        match kind.scalar().as_ref().and_then(Term::as_atom) {
            Some("heartbeat") => {
                let [_, _, from, delta, clocks] = term.tuple("a heartbeat of 5 elements")?;
                let from = TrackerReplica::read(from)?;
                let counter = counter_of(&from, context_of(clocks)?)?;
                let counter = counter.ok_or_else(|| missing("the sender's counter in its clocks"))?;
                let changes = if delta.is_atom("empty") { None } else { read_delta(&from, delta)? };
                Ok(Self { from, body: TrackerBody::Heartbeat { counter, changes } })
            }
            Some("transfer_req") => {
                let [_, _, reference, from, clocks] = term.tuple("a transfer_req of 5 elements")?;
                let reference = reference.scalar().ok_or_else(|| reference.unknown("a reference"))?;
                let names_receiver = counter_of(receiver, context_of(clocks)?)?.is_some();
                Ok(Self { from: TrackerReplica::read(from)?, body: TrackerBody::Request { reference, names_receiver } })
            }
            Some("transfer_ack") => {
                let [_, _, _, from, state] = term.tuple("a transfer_ack of 5 elements")?;
                let from = TrackerReplica::read(from)?;
                let changes = match state.tuple("a state") {
                    Ok([state, values]) => read_state(&from, state, values)?,
                    Err(_) => read_delta(&from, state)?,
                };
                Ok(Self { from, body: TrackerBody::Answer(changes) })
            }
            Some("graceful_permdown") => {
                let [_, _, from] = term.tuple("a graceful_permdown of 3 elements")?;
                Ok(Self { from: TrackerReplica::read(from)?, body: TrackerBody::Goodbye })
            }
            _ => Err(kind.unknown(EXPECTED)),
        }
    }
}

/// Reads the changes of the sender's own entries from a delta. Returns `None` if the delta is only about other
/// replicas.
fn read_delta<'a>(sender: &TrackerReplica, delta: EncodedTerm<'a>) -> Result<Option<ReplicaChanges<'a>>> {
    let [module, mode, range, values, clouds] = delta.fields(["__struct__", "mode", "range", "values", "clouds"])?;
    module.expect_atom(STATE)?;
    mode.expect_atom("delta")?;
    let entries = read_entries(sender, values)?;
    let mut removed = Vec::new();
    clouds.each_pair("a map of clouds", |replica, cloud| {
        let [module, tags] = cloud.fields(["__struct__", "map"])?;
        module.expect_atom(MAP_SET)?;
        if TrackerReplica::read(replica)? != *sender {
            return Ok(());
        }
        tags.each_pair("a map of tags", |tag, _| {
            if let Some(counter) = read_tag(sender, tag)? {
                removed.push(counter);
            }
            Ok(())
        })
    })?;
    removed.retain(|counter| entries.binary_search_by_key(counter, |entry| entry.counter).is_err());
    let [from, to] = range.tuple("a range as {from, to}")?;
    match (counter_of(sender, from)?, counter_of(sender, to)?) {
        (Some(from), Some(to)) if from <= to => Ok(Some(ReplicaChanges { from, to, removed, entries })),
        (None, None) if entries.is_empty() => Ok(None),
        _ => Err(missing("the sender's counters in the range of its delta, in ascending order")),
    }
}

/// Reads the sender's own entries from a whole state. Returns `None` if the state is only about other replicas.
fn read_state<'a>(
    sender: &TrackerReplica,
    state: EncodedTerm<'a>,
    values: EncodedTerm<'a>,
) -> Result<Option<ReplicaChanges<'a>>> {
    let [module, mode, context] = state.fields(["__struct__", "mode", "context"])?;
    module.expect_atom(STATE)?;
    mode.expect_atom("normal")?;
    let entries = read_entries(sender, values)?;
    Ok(counter_of(sender, context)?.map(|to| ReplicaChanges { from: 0, to, removed: Vec::new(), entries }))
}

fn read_entries<'a>(sender: &TrackerReplica, values: EncodedTerm<'a>) -> Result<Vec<TrackerEntry<'a>>> {
    let mut entries = Vec::new();
    values.each_pair("a map of values", |tag, value| {
        let [_pid, topic, key, meta] = value.tuple("a value as {pid, topic, key, meta}")?.map(|term| term.0);
        if let Some(counter) = read_tag(sender, tag)? {
            entries.push(TrackerEntry { counter, topic, key, meta });
        }
        Ok(())
    })?;
    entries.sort_by_key(|entry| entry.counter);
    entries.dedup_by_key(|entry| entry.counter);
    Ok(entries)
}

/// Reads a tag, the `{replica, counter}` that identifies an entry. Returns the counter, or `None` if the replica is not
/// `sender`.
fn read_tag(sender: &TrackerReplica, tag: EncodedTerm<'_>) -> Result<Option<u64>> {
    let [replica, counter] = tag.tuple("a tag as {replica, counter}")?;
    let replica = TrackerReplica::read(replica)?;
    let counter = counter.counter()?;
    Ok((replica == *sender).then_some(counter))
}

/// Returns the context in a Tracker's `clocks`: a map from each replica to its counter.
fn context_of(clocks: EncodedTerm<'_>) -> Result<EncodedTerm<'_>> {
    clocks.tuple("clocks as {replica, counters}").map(|[_, context]| context)
}

fn counter_of(wanted: &TrackerReplica, context: EncodedTerm<'_>) -> Result<Option<u64>> {
    let mut found = None;
    context.each_pair("a map of counters", |replica, counter| {
        let replica = TrackerReplica::read(replica)?;
        let counter = counter.counter()?;
        if found.is_none() && replica == *wanted {
            found = Some(counter);
        }
        Ok(())
    })?;
    Ok(found)
}

fn missing(expected: &'static str) -> UnknownMessage {
    UnknownMessage { expected, got: "none".into() }
}

/// One term that is still encoded. The parser decodes only the parts that it needs, because a decoded state would take
/// many times the memory of its bytes.
#[derive(Clone, Copy)]
struct EncodedTerm<'a>(&'a [u8]);

impl EncodedTerm<'_> {
    /// Decodes the term. Returns `None` if it contains other terms, as a tuple or a map does.
    fn scalar(self) -> Option<Term> {
        Reader::new(self.0, SCALAR).term().ok()
    }

    fn is_atom(self, name: &str) -> bool {
        self.scalar().is_some_and(|term| term.as_atom() == Some(name))
    }

    fn expect_atom(self, name: &'static str) -> Result<()> {
        if self.is_atom(name) { Ok(()) } else { Err(self.unknown(name)) }
    }

    fn counter(self) -> Result<u64> {
        let counter = if let Some(Term::Integer(counter)) = self.scalar() { counter.try_into().ok() } else { None };
        counter.ok_or_else(|| self.unknown("a counter of up to 64 bits"))
    }

    fn tuple<const N: usize>(self, expected: &'static str) -> Result<[Self; N]> {
        let mut reader = Reader::new(self.0, SCALAR);
        let mut items = [self; N];
        if reader.enter_tuple() != Some(N) {
            return Err(self.unknown(expected));
        }
        for item in &mut items {
            *item = Self(reader.skip().map_err(|_| missing(expected))?);
        }
        Ok(items)
    }

    fn each_pair(self, expected: &'static str, mut visit: impl FnMut(Self, Self) -> Result<()>) -> Result<()> {
        let mut reader = Reader::new(self.0, SCALAR);
        for _ in 0..reader.enter_map().ok_or_else(|| self.unknown(expected))? {
            let mut next = || reader.skip().map(Self).map_err(|_| missing(expected));
            visit(next()?, next()?)?;
        }
        Ok(())
    }

    /// Returns the values of the fields `names` of a struct. The struct may have further fields.
    fn fields<const N: usize>(self, names: [&'static str; N]) -> Result<[Self; N]> {
        let mut fields = [None; N];
        self.each_pair("a struct", |key, value| {
            if let Some(index) = names.iter().position(|name| key.is_atom(name)) {
                fields[index] = Some(value);
            }
            Ok(())
        })?;
        match fields.iter().position(Option::is_none) {
            Some(index) => Err(UnknownMessage { expected: names[index], got: "a struct without this field".into() }),
            None => Ok(fields.map(|field| field.unwrap_or(self))),
        }
    }

    fn unknown(self, expected: &'static str) -> UnknownMessage {
        let reader = || Reader::new(self.0, SCALAR);
        let got = match (self.scalar(), reader().enter_tuple(), reader().enter_map()) {
            (_, Some(size), _) => format!("a tuple of {size} elements"),
            (_, _, Some(_)) => "a map".into(),
            (Some(Term::Atom(name)), ..) => format!("the atom {name:?}"),
            (Some(Term::Binary(bytes)), ..) => format!("a binary of {} bytes", bytes.len()),
            (Some(Term::Integer(_) | Term::BigInteger { .. } | Term::Float(_)), ..) => "a number".into(),
            _ => "another kind of term".into(),
        };
        UnknownMessage { expected, got }
    }
}
