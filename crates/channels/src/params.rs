//! The parameters of a connection's URL: query parameters, which brackets can nest, and the path's variables. A path's
//! variable wins over a query parameter with the same name, so a client cannot replace it.
//!
//! Anybody can send any query, because it is read before the client is identified. So its depth and its number of pairs
//! are limited.

use std::borrow::Cow;

use http::Uri;
use serde::ser::{Serialize, SerializeMap, Serializer};
use wingbeat_phoenix::hooks::from_utf8;
use wingbeat_transport::mount::Request;
use wingbeat_transport::observer::Redaction;

/// The deepest nesting of brackets. Deeper keys are an error. Known clients use at most three levels.
const MAX_DEPTH: usize = 16;

/// The highest number of pairs in a query. Each look-up of a name scans all pairs, so without this limit a query that
/// fills a whole request head would take milliseconds to parse.
const MAX_PAIRS: usize = 256;

/// The query parameter with which a client follows the history of every topic that has one. The application does not
/// get it.
pub(crate) const CATCH_UP: &str = "phx_history";

/// The query parameters of a connection.
///
/// ```
/// # use wingbeat_channels::*;
/// let params = Params::parse("token=abc&page=2")?;
/// assert_eq!(params.get("token"), Some("abc"));
/// assert_eq!(params.get("page").map(str::parse), Some(Ok(2)));
/// assert_eq!(params.get("name"), None);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// All values are strings. Brackets create nested maps and lists, as in `o[x][0]=1` and `list[]=a`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Params(Vec<(String, Param)>);

/// Masks the values whose names [`Redaction::default`] counts as secret.
impl std::fmt::Debug for Params {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let redaction = Redaction::default();
        let mask = Param::Text("***".into());
        let masked = self.iter().map(|(name, param)| (name, if redaction.is_secret(name) { &mask } else { param }));
        f.debug_map().entries(masked).finish()
    }
}

/// One parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Param {
    /// A string, as in `a=1`.
    Text(String),
    /// A list, as in `a[]=1&a[]=2`.
    List(Vec<Param>),
    /// A map, as in `a[b]=1`.
    Map(Params),
}

impl Param {
    /// Returns the text of the parameter; `None` for a list or a map.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            Self::List(_) | Self::Map(_) => None,
        }
    }
}

impl Params {
    /// Parses a query string. Empty pairs are ignored. If a key is repeated, the last value wins.
    pub fn parse(query: &str) -> Result<Self, ParamsError> {
        let mut params = Self::default();
        for (index, pair) in query.split('&').filter(|pair| !pair.is_empty()).enumerate() {
            if index >= MAX_PAIRS {
                return Err(ParamsError::TooMany);
            }
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            let key = decode(key)?;
            let value = decode(value)?.into_owned();
            if key.ends_with(']') {
                params.insert(&path(&key)?, value);
            } else if !key.is_empty() {
                params.set(&key, value);
            }
        }
        Ok(params)
    }

    /// The parameters of the query and the path. If both have the same name, the path's variable wins.
    pub(crate) fn of(request: &Request) -> Result<Self, ParamsError> {
        Self::with_path(request.head.uri.query().unwrap_or_default(), &request.path_params)
    }

    /// As [`of`](Self::of), but takes the query and the path's variables separately. A `reauth` brings a new query for
    /// the path of the original request.
    pub(crate) fn with_path(query: &str, path_params: &[(String, String)]) -> Result<Self, ParamsError> {
        let mut params = Self::parse(query)?;
        params.0.retain(|(name, _)| name != CATCH_UP);
        for (name, value) in path_params {
            // In a path, a plus is not a space.
            params.set(name, decode(&value.replace('+', "%2B"))?.into_owned());
        }
        Ok(params)
    }

    /// Each value that `query` has for `name`, in order. [`parse`](Self::parse) keeps only the last.
    pub(crate) fn repeated<'a>(
        query: &'a str,
        name: &'a str,
    ) -> impl Iterator<Item = Result<String, ParamsError>> + 'a {
        let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs
            .filter(move |(key, _)| decode(key).is_ok_and(|key| key == name))
            .map(|(_, value)| decode(value).map(Cow::into_owned))
    }

    /// Returns the text of the parameter `name`, or `None` if it does not exist or is nested.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.param(name)?.as_str()
    }

    /// Returns the parameter `name`, whether it's a string, a list or a map.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// let params = Params::parse("user[name]=Ann")?;
    /// let Some(Param::Map(user)) = params.param("user") else { panic!("expected a map") };
    /// assert_eq!(user.get("name"), Some("Ann"));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    pub fn param(&self, name: &str) -> Option<&Param> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, param)| param)
    }

    /// Returns all parameters, in the order in which they first appear.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Param)> {
        self.0.iter().map(|(key, param)| (key.as_str(), param))
    }

    /// Sets the parameter `name`, and replaces any query parameter with that name.
    pub(crate) fn set(&mut self, name: &str, value: String) {
        *self.entry(name) = Param::Text(value);
    }

    fn entry(&mut self, name: &str) -> &mut Param {
        let index = self.0.iter().position(|(key, _)| key == name).unwrap_or_else(|| {
            self.0.push((name.to_owned(), Param::Text(String::new())));
            self.0.len() - 1
        });
        &mut self.0[index].1
    }

    fn insert(&mut self, path: &[&str], value: String) {
        if let [name, rest @ ..] = path {
            let entry = self.entry(name);
            insert(entry, rest, value);
        }
    }
}

/// Removes from the query each `name=value` pair for which `is_removed` returns `true`. The rest of the URI stays,
/// including a scheme and host.
pub(crate) fn remove_pairs(uri: &mut Uri, is_removed: impl Fn(&str) -> bool) {
    let query: Vec<_> = uri.query().unwrap_or_default().split('&').filter(|pair| !is_removed(pair)).collect();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = format!("{}?{}", uri.path(), query.join("&")).parse().ok();
    if let Ok(rest) = Uri::from_parts(parts) {
        *uri = rest;
    }
}

/// Puts `value` at `path` below `param`. If a text, list or map is in the way, it is replaced, because the last pair of
/// a query wins.
fn insert(param: &mut Param, path: &[&str], value: String) {
    match path {
        [] => *param = Param::Text(value),
        ["", rest @ ..] => {
            if !matches!(param, Param::List(_)) {
                *param = Param::List(Vec::new());
            }
            if let Param::List(list) = param {
                let mut item = Param::Text(String::new());
                insert(&mut item, rest, value);
                list.push(item);
            }
        }
        _ => {
            if !matches!(param, Param::Map(_)) {
                *param = Param::Map(Params::default());
            }
            if let Param::Map(map) = param {
                map.insert(path, value);
            }
        }
    }
}

/// Splits a key such as `o[x][]` into `o`, `x` and an empty name. A key whose brackets do not match is one plain name.
fn path(key: &str) -> Result<Vec<&str>, ParamsError> {
    let Some((name, rest)) = key.split_once('[').filter(|(name, rest)| !name.is_empty() && rest.ends_with(']')) else {
        return Ok(vec![key]);
    };
    let mut path = vec![name];
    path.extend(rest[..rest.len() - 1].split("]["));
    if path.len() > MAX_DEPTH { Err(ParamsError::TooDeep) } else { Ok(path) }
}

/// Decodes form-encoded text: `+` is a space, and `%` with two hexadecimal digits is a byte.
fn decode(text: &str) -> Result<Cow<'_, str>, ParamsError> {
    if !text.contains('%') && !text.contains('+') {
        return Ok(text.into());
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let [first, tail @ ..] = rest {
        rest = tail;
        bytes.push(match first {
            b'+' => b' ',
            b'%' => match tail {
                [high, low, tail @ ..] => {
                    rest = tail;
                    (hex(*high)? << 4) | hex(*low)?
                }
                _ => return Err(ParamsError::Escape),
            },
            other => *other,
        });
    }
    from_utf8(bytes).map(Cow::Owned).map_err(|_| ParamsError::Utf8)
}

fn hex(digit: u8) -> Result<u8, ParamsError> {
    (digit as char).to_digit(16).map(|digit| digit as u8).ok_or(ParamsError::Escape)
}

/// Serializes the parameters as a JSON object, as Phoenix logs them.
impl Serialize for Params {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (key, param) in &self.0 {
            map.serialize_entry(key, param)?;
        }
        map.end()
    }
}

impl Serialize for Param {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => text.serialize(serializer),
            Self::List(list) => list.serialize(serializer),
            Self::Map(map) => map.serialize(serializer),
        }
    }
}

/// The error returned when a query string is invalid. The server responds to such a request with 400.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParamsError {
    /// A `%` isn't followed by two hexadecimal digits.
    #[error("the query has a broken percent escape")]
    Escape,
    /// The decoded text is not UTF-8.
    #[error("the query is not UTF-8")]
    Utf8,
    /// The brackets are nested too deeply.
    #[error("the query nests deeper than {MAX_DEPTH}")]
    TooDeep,
    /// The query has too many key-value pairs.
    #[error("the query has more than {MAX_PAIRS} pairs")]
    TooMany,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn ch_c5_c6_queries() {
        for (query, expected) in [
            ("", json!({})),
            ("vsn=2.0.0", json!({ "vsn": "2.0.0" })),
            ("a[b]=1&a[c][]=2&a[c][]=3", json!({ "a": { "b": "1", "c": ["2", "3"] } })),
            ("o%5Bx%5D%5B0%5D=1", json!({ "o": { "x": { "0": "1" } } })),
            ("a=1&&vsn=2.0.0&", json!({ "a": "1", "vsn": "2.0.0" })),
            ("a=1&a=2", json!({ "a": "2" })),
            ("a=1&a[b]=2", json!({ "a": { "b": "2" } })),
            ("a", json!({ "a": "" })),
            ("a=b=c", json!({ "a": "b=c" })),
            ("=1", json!({})),
            ("n=a+b%20c%C5%BC", json!({ "n": "a b cż" })),
            ("n=cut+%ED%A0%BD", json!({ "n": "cut \u{FFFD}" })),
            ("a[b=1", json!({ "a[b": "1" })),
            ("[]=1", json!({ "[]": "1" })),
            ("a[][b]=1", json!({ "a": [{ "b": "1" }] })),
        ] {
            assert_eq!(serde_json::to_value(Params::parse(query).unwrap()).unwrap(), expected, "{query}");
        }
    }

    #[test]
    fn broken_queries() {
        let deep = format!("a{}=1", "[b]".repeat(100));
        let many = "a&".repeat(MAX_PAIRS + 1);
        for (query, expected) in [
            ("a=%", ParamsError::Escape),
            ("a=%zz", ParamsError::Escape),
            ("a=%ff", ParamsError::Utf8),
            (&deep, ParamsError::TooDeep),
            (&many, ParamsError::TooMany),
        ] {
            assert_eq!(Params::parse(query), Err(expected), "{query}");
        }
    }

    #[test]
    fn ch_c3_path_variables_win() {
        let mut params = Params::parse("uid=9&x=1").unwrap();
        params.set("uid", "7".into());
        assert_eq!((params.get("uid"), params.get("x"), params.get("y")), (Some("7"), Some("1"), None));
    }
}
