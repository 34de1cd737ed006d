//! The meta with which a member is listed: the signed `info` of its token, and the state that its client has set.

use serde::Deserialize;
use serde_json::value::RawValue;
use wingbeat::phoenix::hooks::{MAX_DEPTH, check_readable, from_json, measure_depth};
use wingbeat::prelude::*;

use crate::claims::MAX_INFO_BYTES;

/// The field of a meta that holds the client's state. The fields of `info` are at the same level, and the prefix keeps
/// a client from forging one of them.
const STATE_FIELD: &str = "phx_state";

/// The limit for the JSON of a state. Every node stores the state, and every member gets each change.
const MAX_STATE_BYTES: usize = 1 << 10;

/// How deeply a state may nest. Members get it inside a diff, which must stay within [`MAX_DEPTH`].
const MAX_STATE_DEPTH: usize = 16;
const _: () = assert!(MAX_STATE_DEPTH + 8 < MAX_DEPTH);

/// The size of a meta with the largest `info` and the largest state.
pub(crate) const MAX_META_BYTES: usize = MAX_INFO_BYTES + r#","":"#.len() + STATE_FIELD.len() + MAX_STATE_BYTES;

/// How often a connection may change its state in one topic.
pub(crate) const STATE_CHANGES: Rate = Rate::per_second(10).with_burst(20);

/// The two parts of a member's meta.
#[derive(Clone, PartialEq)]
pub(crate) struct MemberMeta {
    /// A JSON object.
    pub(crate) info: Box<str>,
    pub(crate) state: Option<ClientState>,
}

/// JSON from a client, within the limits of a state.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ClientState(Box<str>);

/// The payload of `phx_presence`.
#[derive(Deserialize)]
struct StateChange<'a> {
    #[serde(borrow)]
    state: &'a RawValue,
}

impl MemberMeta {
    pub(crate) fn to_json(&self) -> Box<RawValue> {
        let json = match &self.state {
            None => self.info.to_string(),
            Some(ClientState(state)) => {
                let fields = self.info[1..self.info.len() - 1].trim_ascii();
                let comma = if fields.is_empty() { "" } else { "," };
                format!(r#"{{{fields}{comma}"{STATE_FIELD}":{state}}}"#)
            }
        };
        RawValue::from_string(json).expect("both parts are JSON")
    }
}

impl ClientState {
    /// Reads the payload of `phx_presence`. Returns `None` if it clears the state.
    pub(crate) fn read(payload: Option<&str>) -> Result<Option<Self>, String> {
        let object = payload.filter(|json| json.starts_with('{'));
        let Some(Ok(StateChange { state })) = object.map(from_json) else {
            return Err(r#"expected an object with the field state, such as {"state":{"away":true}}"#.into());
        };
        let state = state.get();
        if state == "null" {
            return Ok(None);
        }
        if state.len() > MAX_STATE_BYTES {
            let bytes = state.len();
            return Err(format!("expected at most {MAX_STATE_BYTES} bytes in the presence state, found {bytes}"));
        }
        if measure_depth(state)? > MAX_STATE_DEPTH {
            return Err(format!("expected at most {MAX_STATE_DEPTH} levels of nesting in the presence state"));
        }
        check_readable(state)?;
        Ok(Some(Self(state.into())))
    }
}
