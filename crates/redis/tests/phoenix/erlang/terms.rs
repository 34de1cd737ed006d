//! The reader and the writer of terms, against a real Erlang.

use wingbeat_token::hooks::etf::{Limits, Reader, Term, encode, open};

use super::{assert_decodes, binary, run};
use crate::phoenix::app::unhex;

const LIMITS: Limits = Limits { max_depth: 16, max_terms: usize::MAX, keeps_all: true };

/// The Erlang expression of a term. It uses neither the reader nor the writer, so their mistakes cannot cancel out.
fn source(term: &Term) -> String {
    let list = |items: &[Term]| Vec::from_iter(items.iter().map(source)).join(",");
    match term {
        Term::Atom(name) => format!("binary_to_atom({})", binary(name)),
        Term::Integer(value) => value.to_string(),
        Term::BigInteger { negative, magnitude } => {
            format!("{}*binary:decode_unsigned({},little)", if *negative { -1 } else { 1 }, binary(magnitude))
        }
        Term::Float(value) => format!("{value:.17e}"),
        Term::Binary(bytes) => binary(bytes),
        Term::List(items) => format!("[{}]", list(items)),
        Term::Tuple(items) => format!("{{{}}}", list(items)),
        Term::Map(entries) => {
            let entries = entries.iter().map(|(key, value)| format!("{} => {}", source(key), source(value)));
            format!("#{{{}}}", Vec::from_iter(entries).join(","))
        }
        Term::Opaque(bytes) => format!("binary_to_term({})", binary([&[131], &bytes[..]].concat())),
    }
}

#[test]
fn random_terms_of_erlang_are_read_skipped_and_written() {
    let Some(lines) = run("generate", "") else { return };
    let mut cases = Vec::new();
    for theirs in lines.lines().map(unhex) {
        let body = open(&theirs, 1 << 20).unwrap();
        assert_eq!(Reader::new(&[&body[..], b"j"].concat(), LIMITS).skip(), Ok(&body[..]));
        let term = Reader::new(&body, LIMITS).term().unwrap();
        cases.extend([(theirs.clone(), source(&term)), (encode(&term), source(&term))]);
    }
    assert_eq!(cases.len(), 2 * 1003);
    assert_decodes(&cases);
}
