//! The claims of a verified token. `Debug` prints only the role, because the others are personal data.

use std::fmt;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use wingbeat_jwt::hooks;

/// The verified claims of a token or an API key. Clones are cheap: they share the data.
#[derive(Clone, PartialEq)]
pub struct Claims(Arc<Map<String, Value>>);

impl Claims {
    pub(crate) fn new(claims: Map<String, Value>) -> Self {
        Self(Arc::new(claims))
    }

    /// Creates the claims of an API key that is not a token. It has only a role.
    pub(crate) fn of_role(role: &str) -> Self {
        Self::new(Map::from_iter([("role".to_owned(), role.into())]))
    }

    /// Returns the role, usually `anon`, `authenticated` or `service_role`.
    pub fn role(&self) -> &str {
        self.text("role").unwrap_or_default()
    }

    /// Returns the subject, usually a user's ID. Returns `None` for keys that belong to no user.
    pub fn sub(&self) -> Option<&str> {
        self.text("sub")
    }

    /// Returns when the token expires, in seconds of Unix time. Returns `None` for API keys that are not tokens: they
    /// do not expire.
    pub fn exp(&self) -> Option<i64> {
        hooks::seconds(self.get("exp")?)
    }

    /// Returns any claim by its name.
    pub fn get(&self, claim: &str) -> Option<&Value> {
        self.0.get(claim)
    }

    /// Parses all claims as `T`.
    ///
    /// # Errors
    /// Returns an error if the claims do not fit `T`.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        T::deserialize(Value::Object((*self.0).clone()))
    }

    pub(crate) fn all(&self) -> &Map<String, Value> {
        &self.0
    }

    fn text(&self, claim: &str) -> Option<&str> {
        self.get(claim)?.as_str()
    }
}

/// Prints only the role, because the other claims are personal data.
impl fmt::Debug for Claims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Claims").field("role", &self.role()).finish_non_exhaustive()
    }
}
