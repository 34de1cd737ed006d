//! Erlang values, and the order in which the keys of a map are encoded.

use std::cmp::Ordering;

/// An Erlang value.
#[derive(Clone, Debug, PartialEq)]
pub enum Term {
    /// A name; also `nil`, `true` and `false`.
    Atom(String),
    Integer(i128),
    /// An integer beyond `i128`: its sign and its little-endian magnitude, without leading zeros.
    BigInteger {
        negative: bool,
        magnitude: Vec<u8>,
    },
    /// A floating-point number, which is always finite.
    Float(f64),
    /// Bytes. Elixir's strings are binaries, too.
    Binary(Vec<u8>),
    List(Vec<Term>),
    Tuple(Vec<Term>),
    /// The keys and values of a map, in their original order.
    Map(Vec<(Term, Term)>),
    /// A process, port or reference: its original bytes, with the tag. It has a meaning only on the node that created
    /// it. With [`Limits::keeps_all`](super::decode::Limits::keeps_all), also a function, a bit string or an
    /// improper list.
    Opaque(Vec<u8>),
}

impl Term {
    pub fn atom(name: &str) -> Self {
        Self::Atom(name.to_owned())
    }

    /// The integer with this sign and little-endian magnitude.
    pub fn integer(negative: bool, mut magnitude: &[u8]) -> Self {
        while let [rest @ .., 0] = magnitude {
            magnitude = rest;
        }
        let mut bytes = [0; 16];
        if let Some(low) = bytes.get_mut(..magnitude.len()) {
            low.copy_from_slice(magnitude);
            if let Ok(value) = i128::try_from(u128::from_le_bytes(bytes)) {
                return Self::Integer(if negative { -value } else { value });
            }
        }
        Self::BigInteger { negative, magnitude: magnitude.to_vec() }
    }

    /// Creates an Elixir string, which is a binary.
    pub fn text(text: &str) -> Self {
        Self::Binary(text.into())
    }

    /// Creates an Elixir struct. `module` begins with `Elixir.`.
    pub fn structure<const N: usize>(module: &str, fields: [(&str, Self); N]) -> Self {
        let fields = [("__struct__", Self::atom(module))].into_iter().chain(fields);
        Self::Map(fields.map(|(name, value)| (Self::atom(name), value)).collect())
    }

    pub fn as_atom(&self) -> Option<&str> {
        if let Self::Atom(name) = self { Some(name) } else { None }
    }

    /// The text of a binary that is UTF-8.
    pub fn as_text(&self) -> Option<&str> {
        if let Self::Binary(bytes) = self { str::from_utf8(bytes).ok() } else { None }
    }

    /// The value that a map has for the atom `name`.
    pub fn field(&self, name: &str) -> Option<&Self> {
        let Self::Map(entries) = self else { return None };
        entries.iter().find(|(key, _)| key.as_atom() == Some(name)).map(|(_, value)| value)
    }

    pub(super) fn nil() -> Self {
        Self::atom("nil")
    }

    /// How many levels of nested terms this term contains; 0 if it contains none.
    pub(crate) fn depth(&self) -> usize {
        let below = |term: &Self| 1 + term.depth();
        match self {
            Self::List(items) | Self::Tuple(items) => items.iter().map(below).max().unwrap_or(0),
            Self::Map(entries) => entries.iter().map(|(key, value)| below(key).max(below(value))).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// Compares two keys of a small map: first by type, then integers, atoms and binaries by value. Other keys of one
    /// type count as equal, so they keep their order, and so do big integers of one sign. The order must be total, or
    /// the sort can panic.
    pub(super) fn compare_keys(&self, other: &Self) -> Ordering {
        let rank = |term: &Self| match term {
            Self::BigInteger { negative: true, .. } => 0,
            Self::Integer(_) => 1,
            Self::BigInteger { negative: false, .. } => 2,
            Self::Float(_) => 3,
            Self::Atom(_) => 4,
            Self::Opaque(_) => 5,
            Self::Tuple(_) => 6,
            Self::Map(_) => 7,
            Self::List(_) => 8,
            Self::Binary(_) => 9,
        };
        match (self, other) {
            (Self::Integer(a), Self::Integer(b)) => a.cmp(b),
            (Self::Atom(a), Self::Atom(b)) => a.cmp(b),
            (Self::Binary(a), Self::Binary(b)) => a.cmp(b),
            _ => rank(self).cmp(&rank(other)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn big_integers_are_before_or_after_all_others() {
        let big = |negative| Term::integer(negative, &[1; 17]);
        let keys = [big(true), Term::Integer(-1), Term::Integer(7), big(false), Term::Float(0.5)];
        for (i, one) in keys.iter().enumerate() {
            for (j, other) in keys.iter().enumerate() {
                assert_eq!(one.compare_keys(other), i.cmp(&j), "{one:?} and {other:?}");
            }
        }
    }
}
