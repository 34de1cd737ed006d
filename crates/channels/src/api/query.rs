//! Reads the parameters of a GET request.

use wingbeat_phoenix::Topic;

use super::request::InvalidField;
use crate::params::Params;

pub(super) struct ApiQuery(Params);

impl ApiQuery {
    pub(super) fn parse(query: &str) -> Result<Self, InvalidField> {
        Params::parse(query).map(Self).map_err(|error| InvalidField::new("query", error.to_string()))
    }

    pub(super) fn text(&self, name: &str) -> Result<Option<&str>, InvalidField> {
        let Some(param) = self.0.param(name) else { return Ok(None) };
        let text = param.as_str().ok_or_else(|| InvalidField::new(name, "expected text"))?;
        Ok(Some(text))
    }

    /// The required parameter `topic`.
    pub(super) fn topic(&self, check: fn(&str) -> Result<(), String>) -> Result<Topic, InvalidField> {
        self.name("topic", check)
    }

    /// A required parameter that holds a topic or an id.
    pub(super) fn name(&self, parameter: &str, check: fn(&str) -> Result<(), String>) -> Result<Topic, InvalidField> {
        let missing = || InvalidField::new(parameter, "expected this parameter, found nothing");
        let name = self.text(parameter)?.ok_or_else(missing)?;
        check(name).map_err(|why| InvalidField::new(parameter, why))?;
        Ok(name.into())
    }
}
