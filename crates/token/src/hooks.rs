//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

pub use crate::terms::{TermError, read_term};
use crate::{KeyOptions, Tokens};

/// The external term format of Erlang, for the packets of Phoenix nodes.
pub mod etf {
    pub use crate::etf::decode::{Limits, Reader};
    pub use crate::etf::encode::encode;
    pub use crate::etf::input::{DecodeError, open};
    pub use crate::etf::term::Term;
}

/// A short text with which two nodes can check that they have the same secret. It is four bytes of a derived key that
/// nothing else uses, so it reveals less about the secret than any token does.
#[must_use]
pub fn fingerprint(tokens: &Tokens) -> String {
    let key = tokens.keys.derive("\0fingerprint", KeyOptions::DEFAULT);
    key[..4].iter().map(|byte| format!("{byte:02x}")).collect()
}
