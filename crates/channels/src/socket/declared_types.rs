//! The Rust types of one route's messages, as the application declares them.

use std::any::type_name;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator};

/// Declares the types of a route's messages, for generating TypeScript.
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
///
/// Pass this to [`RouteOptions::with_types`](crate::RouteOptions::with_types). You only need to declare the kinds of
/// messages that the route uses. In tests, the `testing` module checks every message that its clients receive against
/// these types.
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
    /// Creates an empty set of declarations.
    pub fn new() -> Self {
        Self::default()
    }

    /// Declares the payload that a client sends when it joins. Default: any payload.
    pub fn with_join_payload<T: JsonSchema>(self) -> Self {
        Self { join_payload: Some(RustType::of::<T>()), ..self }
    }

    /// Declares the payload of an `ok` join reply, such as a room's snapshot.
    ///
    /// Default: `unknown`, which also covers an empty reply.
    pub fn with_join_reply<T: JsonSchema>(self) -> Self {
        Self { join_reply: Some(RustType::of::<T>()), ..self }
    }

    /// Declares the enum of events that clients push, which is the channel's [`In`](crate::Channel::In) type.
    ///
    /// Default: any event with any payload.
    pub fn with_pushes<T: JsonSchema>(self) -> Self {
        Self { pushes: Some(RustType::of::<T>()), ..self }
    }

    /// Declares the payload of an `ok` reply to a push. `event` is the push's name on the wire. Default: `unknown`.
    pub fn with_reply<T: JsonSchema>(mut self, event: &str) -> Self {
        self.replies.push((event.to_owned(), RustType::of::<T>()));
        self
    }

    /// Declares the payload of the channel's own `error` replies to joins and pushes.
    ///
    /// You don't need to declare objects with a `reason` field, such as those from the server or from
    /// [`Refusal::reason`](crate::Refusal::reason).
    pub fn with_error<T: JsonSchema>(self) -> Self {
        Self { error: Some(RustType::of::<T>()), ..self }
    }

    /// Declares the enum of events that the server pushes and broadcasts. Default: any event with any payload.
    pub fn with_events<T: JsonSchema>(self) -> Self {
        Self { events: Some(RustType::of::<T>()), ..self }
    }

    /// Declares the payload `Q` and the answer `A` of the [question](crate::Context::ask) named `event`.
    ///
    /// Default: any question with any payload and answer.
    pub fn with_question<Q: JsonSchema, A: JsonSchema>(mut self, event: &str) -> Self {
        let payload = RustType::of::<Q>();
        let answer = RustType::of::<A>();
        self.questions.push(QuestionTypes { event: event.to_owned(), payload, answer });
        self
    }

    /// Declares the type of the topic's presence metas. Default: any object.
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
