//! Decides which fields of a payload, such as `password`, have secret values.
//!
//! The rules for headers and query strings match parts of words. In a payload, that would hide `author` and
//! `max_tokens`, so these rules match whole words, and the last word of a name says what its value is: `access_token`
//! is a token, but `token_count` is a count.

use std::collections::HashMap;
use std::sync::OnceLock;

use foldhash::fast::RandomState;
use parking_lot::RwLock;
use wingbeat_transport::observer::Redaction;

/// The number of names whose result is cached. The same few names occur again and again, and checking one costs more
/// than a lookup.
const MAX_CACHED_NAMES: usize = 4096;

/// Words that make a name secret wherever they are in it, unless its last word is one of [`PROPERTIES`].
const STRONG_WORDS: &str = "password passwords passwd passcode passphrase pwd secret secrets credential credentials \
    authorization bearer jwt apikey accesskey privatekey secretkey";
/// Last words that describe a secret without revealing it, as in `password_length`.
const PROPERTIES: &str = "amount at changed count date enabled error expires expiry in label length method mode name \
    policy required status strength time ttl type updated version";
/// Words that make a name secret if it ends with them.
const LAST_WORDS: &str = "token auth oauth authentication cookie cookies otp totp csrf xsrf";
/// The same, but objects with these names are ordinary data, such as the settings of a session.
const LAST_WORDS_OF_SCALARS: &str = "authenticate authorize pass pin session sid";
/// The same, but numbers with these names are ordinary data too, such as the number of a support ticket.
const LAST_WORDS_OF_STRINGS: &str = "sig signature ticket";
/// Secret words that are often written without a separator before them, as in `accesstoken`.
const ENDINGS: [&str; 6] = ["token", "password", "secret", "apikey", "sessionid", "sessid"];
/// Last words that only say how a value is written, as in `token_hex`.
const FORMS: &str = "b base confirmation data hash header hex pem raw str string v value";
/// Words before `token` that make it a piece of a language model's text, as in `time_to_first_token`.
const BEFORE_TEXT_TOKEN: &str = "bos eos first pad per stop unk";
/// Ordinary last words, each with the words before it that make it secret.
const PHRASES: [(&str, &str); 4] = [
    (
        "key keys",
        "access admin api app auth encryption license master priv private service session signing stream subscription",
    ),
    ("code codes", "access auth backup fa mfa otp pin recovery reset security totp verification"),
    ("tokens", "access api auth refresh session"),
    ("id", "session"),
];

/// Which values of a field are secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Secrecy {
    /// None.
    #[default]
    Public,
    /// Only strings.
    Strings,
    /// Strings and numbers.
    Scalars,
    /// Strings, numbers, objects and lists.
    Everything,
}

/// The role of a field in an object such as `{"name": "Authorization", "value": "abc"}`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PairField {
    Name,
    Value,
}

impl PairField {
    pub(super) fn of(field: &[u8]) -> Option<Self> {
        let is = |known: &str| field.eq_ignore_ascii_case(known.as_bytes());
        if ["name", "key", "header", "field"].into_iter().any(is) {
            Some(Self::Name)
        } else {
            is("value").then_some(Self::Value)
        }
    }
}

/// Tells which names have secrets as values: the usual ones, and those that a [`Redaction`] adds.
pub(crate) struct SecretNames {
    /// The rules of the recorder's options.
    own: Redaction,
    /// The rules of `own` combined with those of the recorded server, once these are known.
    with_server: OnceLock<Redaction>,
    cache: RwLock<HashMap<Box<str>, Secrecy, RandomState>>,
}

impl SecretNames {
    /// The longest name that is checked, in bytes.
    pub(super) const MAX_BYTES: usize = 128;

    pub(crate) fn new(redaction: Redaction) -> Self {
        Self { own: redaction, with_server: OnceLock::new(), cache: RwLock::default() }
    }

    pub(crate) fn redaction(&self) -> &Redaction {
        self.with_server.get().unwrap_or(&self.own)
    }

    pub(crate) fn add_server_redaction(&self, redaction: &Redaction) {
        self.with_server.get_or_init(|| self.own.clone().with_all_of(redaction));
        self.cache.write().clear();
    }

    /// Which values of the field `name` are secret. The name must have no escapes.
    pub(super) fn secrecy(&self, name: &[u8]) -> Secrecy {
        if name.is_empty() || name.len() > Self::MAX_BYTES {
            return Secrecy::Public;
        }
        let Ok(name) = std::str::from_utf8(name) else { return Secrecy::Public };
        if let Some(secrecy) = self.cache.read().get(name) {
            return *secrecy;
        }
        let secrecy = if self.redaction().is_added_secret(name) { Secrecy::Everything } else { by_words(name) };
        let mut cache = self.cache.write();
        // Clear the cache when it is full, so that a client that invents names cannot exhaust the memory.
        if cache.len() >= MAX_CACHED_NAMES {
            cache.clear();
        }
        cache.insert(name.into(), secrecy);
        secrecy
    }

    /// Whether a string in the field `name` is secret.
    pub(super) fn is_secret(&self, name: &[u8]) -> bool {
        self.secrecy(name) != Secrecy::Public
    }
}

fn by_words(name: &str) -> Secrecy {
    let is_in = |list: &str, word: &str| list.split(' ').any(|known| known == word);
    let mut words = words(name);
    while words.last().is_some_and(|word| is_in(FORMS, word)) {
        words.pop();
    }
    let Some((last, before)) = words.split_last() else { return Secrecy::Public };
    let previous = before.last().map_or("", String::as_str);

    if last == "token" && is_in(BEFORE_TEXT_TOKEN, previous) {
        return Secrecy::Public;
    }

    let has_strong_word = words.iter().any(|word| is_in(STRONG_WORDS, word)) && !is_in(PROPERTIES, last);
    let has_last_word = is_in(LAST_WORDS, last) || ENDINGS.iter().any(|ending| last.ends_with(ending));
    let is_phrase = PHRASES.iter().any(|(heads, modifiers)| {
        // A phrase may be written as one word, as in `authkey`.
        let mut beginnings = heads.split(' ').filter_map(|head| last.strip_suffix(head));
        beginnings.any(|beginning| is_in(modifiers, if beginning.is_empty() { previous } else { beginning }))
    });
    if has_strong_word || has_last_word || is_phrase {
        Secrecy::Everything
    } else if is_in(LAST_WORDS_OF_SCALARS, last) {
        Secrecy::Scalars
    } else if is_in(LAST_WORDS_OF_STRINGS, last) {
        Secrecy::Strings
    } else {
        Secrecy::Public
    }
}

/// The words of a name in lowercase: `X-APIKey2` has `x`, `api` and `key`.
fn words(name: &str) -> Vec<String> {
    let mut words = Vec::new();
    for part in name.split(|letter: char| !letter.is_alphabetic()).filter(|part| !part.is_empty()) {
        let bytes = part.as_bytes();
        let mut start = 0;
        for at in 1..bytes.len() {
            let starts_word =
                !bytes[at - 1].is_ascii_uppercase() || bytes.get(at + 1).is_some_and(u8::is_ascii_lowercase);
            if bytes[at].is_ascii_uppercase() && starts_word {
                words.push(part[start..at].to_ascii_lowercase());
                start = at;
            }
        }
        words.push(part[start..].to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_secret_by_their_whole_words() {
        let secret = "token access_token accessToken ACCESS-TOKEN accesstoken _csrf_token user[password] password2 \
            password_confirmation newPassword X-APIKey api_key apikey private_key_pem secret_key_base client_secret \
            Authorization auth Set-Cookie session sessionId JSESSIONID sid pin otp token_b64 verification_code 2fa_code \
            authkey sessionkey authcode privkey stream_key authenticate ticket";
        for name in secret.split(' ') {
            assert_ne!(by_words(name), Secrecy::Public, "{name}");
        }
        let ordinary = "code key keys author authors authority max_tokens maxTokens tokens token_count token_type \
            tokenizer session_count sessions status_code keyCode public_key sort_key password_length secretary \
            auth_method passenger passed spin ping signal design größe id value data \
            monkey barcode time_to_first_token eos_token authorization_amount password_changed";
        for name in ordinary.split(' ') {
            assert_eq!(by_words(name), Secrecy::Public, "{name}");
        }
    }
}
