//! Chooses the names of the generated types. A Rust type keeps its name. If the server reads it differently than it
//! writes it, for example with a default, the form that clients send gets the suffix `Input`.

use std::collections::{BTreeMap, BTreeSet};

use super::catalog::{Catalog, REFUSAL, RouteShapes};
use super::shape::{Definitions, Shape, ShapeFields};

/// The name of the generated TypeScript type that lists all routes.
pub(super) const ROUTES: &str = "Routes";

/// Maps the key of each definition to its name in TypeScript. Only the types that a route uses have a name.
pub(super) type NameTable = BTreeMap<String, String>;

pub(super) struct TypeNames {
    pub(super) input: NameTable,
    pub(super) output: NameTable,
    /// The name of each route's interface; `None` for a route without types.
    pub(super) topics: Vec<Option<String>>,
}

impl TypeNames {
    pub(super) fn new(catalog: &Catalog) -> Self {
        let typed = || catalog.routes.iter().filter(|route| route.is_typed);
        let sent = used(typed().flat_map(output_shapes), &catalog.output);
        let read = used(typed().flat_map(input_shapes), &catalog.input);

        // The order matters, because the first type that asks for a name gets it without a number.
        let mut taken = TakenNames(BTreeSet::from([ROUTES.to_owned()]));
        let mut output = NameTable::new();
        for &key in &sent {
            if key != REFUSAL {
                output.insert(key.to_owned(), taken.add(key));
            }
        }

        let mut input = NameTable::new();
        for key in read {
            let name = match output.get(key) {
                Some(name) if is_the_same(key, catalog) => name.clone(),
                Some(name) => taken.add(&format!("{name}Input")),
                None => taken.add(key),
            };
            input.insert(key.to_owned(), name);
        }

        // The built-in type comes after those of the application, which may have a `Refusal` of its own.
        if sent.contains(REFUSAL) {
            output.insert(REFUSAL.to_owned(), taken.add(REFUSAL));
        }

        let topic = |route: &RouteShapes| route.is_typed.then(|| taken.add(&format!("{} topic", route.pattern)));
        Self { input, output, topics: catalog.routes.iter().map(topic).collect() }
    }
}

struct TakenNames(BTreeSet<String>);

impl TakenNames {
    /// Returns a new identifier for `text`: `ChatLobbyTopic` for `chat:lobby topic`.
    fn add(&mut self, text: &str) -> String {
        let mut name = String::new();
        for word in text.split(|letter: char| !letter.is_alphabetic() && !letter.is_ascii_digit()) {
            let mut letters = word.chars();
            if let Some(initial) = letters.next() {
                name.extend(initial.to_uppercase());
                name.extend(letters);
            }
        }
        if !name.starts_with(char::is_alphabetic) {
            name.insert(0, '_');
        }

        // If the name is taken, try `Name2`, `Name3` and so on.
        let mut candidate = name.clone();
        let mut number = 1;
        while !self.0.insert(candidate.clone()) {
            number += 1;
            candidate = format!("{name}{number}");
        }
        candidate
    }
}

fn input_shapes(route: &RouteShapes) -> impl Iterator<Item = &Shape> {
    payloads(route.pushes.as_ref())
        .chain(route.questions.values().map(|question| &question.answer))
        .chain([&route.join_payload])
}

fn output_shapes(route: &RouteShapes) -> impl Iterator<Item = &Shape> {
    payloads(route.events.as_ref())
        .chain(route.replies.values())
        .chain(route.questions.values().map(|question| &question.payload))
        .chain(&route.meta)
        .chain([&route.join_reply, &route.error])
}

fn payloads(events: Option<&ShapeFields>) -> impl Iterator<Item = &Shape> {
    events.into_iter().flat_map(ShapeFields::values).map(|payload| &payload.shape)
}

/// The keys of the definitions that `shapes` refer to, directly or not.
fn used<'a>(shapes: impl Iterator<Item = &'a Shape>, definitions: &'a Definitions) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut open = shapes.flat_map(Shape::names).collect::<Vec<_>>();
    while let Some(key) = open.pop() {
        if let Some(definition) = definitions.get(key)
            && found.insert(key)
        {
            open.extend(definition.shape.names());
        }
    }
    found
}

/// Whether the server reads and writes a type in the same form, including all types that it refers to.
fn is_the_same(key: &str, Catalog { input, output, .. }: &Catalog) -> bool {
    let named = Shape::Named(key.to_owned());
    used([&named].into_iter(), input).into_iter().all(|key| input.get(key) == output.get(key))
}
