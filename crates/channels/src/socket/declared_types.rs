//! The Rust types of one route's messages, as the application declares them.

use std::any::type_name;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};

/// The types of one route's messages, for [`RouteOptions::with_types`](crate::RouteOptions::with_types). Declare only
/// what the route has. The testing kit checks each message that its clients receive against these types.
///
/// ```
/// # use schemars::JsonSchema;
/// # use serde::{Deserialize, Serialize};
/// # use wingbeat_channels::typescript::ChannelTypes;
/// #[derive(Deserialize, JsonSchema)]
/// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
/// enum Said {
///     Say { text: String },
/// }
///
/// #[derive(Serialize, JsonSchema)]
/// struct Sent {
///     id: u32,
/// }
///
/// let types = ChannelTypes::new().with_pushes::<Said>().with_reply::<Sent>("say");
/// ```
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct ChannelTypes {
    pub(crate) join_payload: Option<RustType>,
    pub(crate) join_reply: Option<RustType>,
    pub(crate) pushes: Option<RustType>,
    pub(crate) replies: Vec<(String, RustType)>,
    pub(crate) error: Option<RustType>,
    pub(crate) events: Option<RustType>,
    pub(crate) meta: Option<RustType>,
    pub(crate) questions: Vec<QuestionTypes>,
}

/// The types of one question to the client.
#[derive(Clone, Debug)]
pub(crate) struct QuestionTypes {
    pub(crate) event: String,
    pub(crate) payload: RustType,
    pub(crate) answer: RustType,
}

impl ChannelTypes {
    /// Declares nothing yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// The payload that a client sends with its join. Default: any.
    pub fn with_join_payload<T: JsonSchema>(self) -> Self {
        Self { join_payload: Some(RustType::of::<T>()), ..self }
    }

    /// The reply `ok` to a join, such as the snapshot of a room. Default: `unknown`, which also suits the empty reply.
    pub fn with_join_reply<T: JsonSchema>(self) -> Self {
        Self { join_reply: Some(RustType::of::<T>()), ..self }
    }

    /// The enum of the events that clients push, which is the channel's [`In`](crate::Channel::In). Default: any event
    /// with any payload.
    pub fn with_pushes<T: JsonSchema>(self) -> Self {
        Self { pushes: Some(RustType::of::<T>()), ..self }
    }

    /// The reply `ok` to the push `event`, by its name on the wire. Default: `unknown`.
    pub fn with_reply<T: JsonSchema>(mut self, event: &str) -> Self {
        self.replies.push((event.to_owned(), RustType::of::<T>()));
        self
    }

    /// The payload of the channel's own `error` replies, to joins and pushes. Objects with a `reason`, as the server and
    /// [`Refusal::reason`](crate::Refusal::reason) send them, need no declaration.
    pub fn with_error<T: JsonSchema>(self) -> Self {
        Self { error: Some(RustType::of::<T>()), ..self }
    }

    /// The enum of the events that the server pushes and broadcasts. Default: any event with any payload.
    pub fn with_events<T: JsonSchema>(self) -> Self {
        Self { events: Some(RustType::of::<T>()), ..self }
    }

    /// The payload `Q` of the [question](crate::Context::ask) `event`, and its answer `A`. Default: any question with
    /// any payload and answer.
    pub fn with_question<Q: JsonSchema, A: JsonSchema>(mut self, event: &str) -> Self {
        let payload = RustType::of::<Q>();
        let answer = RustType::of::<A>();
        self.questions.push(QuestionTypes { event: event.to_owned(), payload, answer });
        self
    }

    /// The metas of the topic's presences. Default: any object.
    pub fn with_meta<T: JsonSchema>(self) -> Self {
        Self { meta: Some(RustType::of::<T>()), ..self }
    }
}

/// A Rust type of a message. Its JSON Schema is generated only when it is needed, so that a running server spends no
/// time on it.
#[derive(Clone, Copy)]
pub(crate) struct RustType {
    pub(crate) name: &'static str,
    pub(crate) schema: fn(&mut SchemaGenerator) -> Schema,
}

impl RustType {
    fn of<T: JsonSchema>() -> Self {
        Self { name: type_name::<T>(), schema: SchemaGenerator::subschema_for::<T> }
    }
}

impl fmt::Debug for RustType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
