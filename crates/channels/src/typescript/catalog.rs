//! Collects the types of all messages of a socket, by route and event. Each type is a `Shape`: the structure of a JSON
//! value, as far as TypeScript can express it.

use std::collections::BTreeMap;

use serde_json::Value;
use wingbeat_phoenix::hooks::TopicPattern;

use super::error::{TypesError, TypesFault};
use super::schema::Schemas;
use super::shape::{Definition, Definitions, Shape, ShapeField, ShapeFields};
use crate::socket::declared_types::{ChannelTypes, QuestionTypes, RustType};

/// The name under which `Definitions` holds the built-in type of errors with a `reason`. It begins with a space, so no
/// Rust type has this name.
pub(super) const REFUSAL: &str = " Refusal";

#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) routes: Vec<RouteShapes>,
    /// The named types that clients send.
    pub(super) input: Definitions,
    /// The named types that the server sends.
    pub(crate) output: Definitions,
}

/// The types of one route's messages. A field is `None` if the application has not declared that type.
#[derive(Debug)]
pub(crate) struct RouteShapes {
    pub(crate) pattern: TopicPattern,
    pub(super) join_payload: Shape,
    pub(crate) join_reply: Shape,
    /// The payloads of the client's pushes, by event. The payload of an enum variant without fields is optional.
    pub(super) pushes: Option<ShapeFields>,
    pub(crate) replies: BTreeMap<String, Shape>,
    pub(crate) error: Shape,
    pub(crate) events: Option<ShapeFields>,
    pub(crate) meta: Option<Shape>,
    pub(crate) questions: BTreeMap<String, QuestionShapes>,
    /// Whether the application has declared any type for this route.
    pub(crate) is_typed: bool,
}

/// The types of one question to the client: of its payload, and of its answer.
#[derive(Debug)]
pub(crate) struct QuestionShapes {
    pub(crate) payload: Shape,
    pub(super) answer: Shape,
}

impl Catalog {
    pub(super) fn new<'a>(
        declared: impl Iterator<Item = (&'a TopicPattern, &'a ChannelTypes)>,
    ) -> Result<Self, TypesError> {
        let mut input = Schemas::input();
        let mut output = Schemas::output();
        let routes = declared.map(|(pattern, types)| RouteShapes::new(pattern, types, &mut input, &mut output));
        let routes = routes.collect::<Result<_, _>>()?;
        let mut output = output.definitions();
        output.insert(REFUSAL.to_owned(), refusal());
        Ok(Self { routes, input: input.definitions(), output })
    }
}

impl RouteShapes {
    fn new(
        pattern: &TopicPattern,
        types: &ChannelTypes,
        input: &mut Schemas,
        output: &mut Schemas,
    ) -> Result<Self, TypesFault> {
        let ChannelTypes { join_payload, join_reply, pushes, replies, error, events, meta, questions } = types;
        let route = pattern.to_string();
        let shapes = Self {
            pattern: pattern.clone(),
            join_payload: join_payload.map_or(Shape::Any, |of| input.shape(of)),
            join_reply: join_reply.map_or(Shape::Any, |of| output.shape(of)),
            pushes: pushes.map(|of| payloads(input, of, &route)).transpose()?,
            replies: replies.iter().map(|(event, of)| (event.clone(), output.shape(*of))).collect(),
            error: Shape::union(error.map(|of| output.shape(of)).into_iter().chain([Shape::Named(REFUSAL.into())])),
            events: events.map(|of| sent_payloads(output, of, &route)).transpose()?,
            meta: meta.map(|of| output.shape(of)),
            questions: questions.iter().map(|of| (of.event.clone(), QuestionShapes::new(of, input, output))).collect(),
            is_typed: [join_payload, join_reply, pushes, error, events, meta].iter().any(|part| part.is_some())
                || !questions.is_empty(),
        };
        let known: Vec<_> = shapes.pushes.iter().flat_map(ShapeFields::keys).cloned().collect();
        match shapes.replies.keys().find(|event| !known.contains(event)) {
            Some(event) => Err(TypesFault::NoPush { route, event: event.clone(), known }),
            None => Ok(shapes),
        }
    }
}

impl QuestionShapes {
    fn new(types: &QuestionTypes, input: &mut Schemas, output: &mut Schemas) -> Self {
        Self { payload: output.shape(types.payload), answer: input.shape(types.answer) }
    }
}

/// Maps the name of each event in the enum `of` to the type of its payload.
fn payloads(schemas: &mut Schemas, of: RustType, route: &str) -> Result<ShapeFields, TypesFault> {
    let no_events = || TypesFault::NoEvents { route: route.to_owned(), of: of.name };
    let mut payloads = ShapeFields::new();
    for Definition { shape, doc } in schemas.variants(of) {
        let Shape::Object(mut fields, None) = shape else { return Err(no_events()) };
        let Some(event) = fields.remove("event") else { return Err(no_events()) };
        if fields.keys().any(|key| key != "payload") {
            return Err(no_events());
        }
        let payload = fields.remove("payload").unwrap_or_else(|| ShapeField::optional(Shape::empty()));
        for event in event.shape.into_alternatives() {
            let Shape::Literal(Value::String(event)) = event else { return Err(no_events()) };
            payloads.entry(event).or_insert_with(|| ShapeField { doc: doc.clone(), ..payload.clone() });
        }
    }
    Ok(payloads)
}

/// As [`payloads`], for the events that the server sends, which always have a payload.
fn sent_payloads(schemas: &mut Schemas, of: RustType, route: &str) -> Result<ShapeFields, TypesFault> {
    let mut payloads = payloads(schemas, of, route)?;
    for payload in payloads.values_mut() {
        payload.is_optional = false;
    }
    Ok(payloads)
}

fn refusal() -> Definition {
    let fields = [
        ("reason", ShapeField::required(Shape::String)),
        ("field", ShapeField::optional(Shape::String)),
        ("message", ShapeField::optional(Shape::String)),
        ("retry_after_ms", ShapeField::optional(Shape::Number)),
    ];
    let fields = fields.map(|(name, field)| (name.to_owned(), field)).into();
    let doc = "An error of the channel, of the server, or of the client itself.";
    // The type of refusals allows no other fields than these four. If it allowed fields of any name, TypeScript could
    // not distinguish it from an error type that the application has declared.
    Definition { shape: Shape::Object(fields, None), doc: Some(doc.to_owned()) }
}
