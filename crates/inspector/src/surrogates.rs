//! Replaces unpaired UTF-16 surrogates in JSON, such as `"\ud83d"`. Browsers write them where a text was cut within an
//! emoji, and can read them, but `serde_json` rejects the whole text.

use std::borrow::Cow;

use wingbeat_phoenix::hooks::replace_half_surrogates;

/// The JSON with `\ufffd` in place of each unpaired surrogate. `None` if there is no such surrogate.
pub(crate) fn without_half_surrogates(json: &str) -> Option<String> {
    match replace_half_surrogates(json) {
        Cow::Owned(repaired) => Some(repaired),
        Cow::Borrowed(_) => None,
    }
}
