//! Reads a JSON Schema (draft 2020-12) of schemars as a shape. It ignores limits such as `maximum` and `pattern`, which
//! TypeScript cannot express.
//!
//! A `Shape` is this crate's model of a TypeScript type. For example:
//!
//! | schema                                          | shape                   |
//! |-------------------------------------------------|-------------------------|
//! | `true` or `{}`                                  | `Any`                   |
//! | `false` or `{"not": {}}`, which no value fits   | an empty `Union`        |
//! | `{"type": ["string", "null"]}`                  | `Union([String, Null])` |
//! | `{"type": "array", "items": {"type": "null"}}`  | `Array(Null)`           |
//! | `{"$ref": "#/$defs/User"}`                      | `Named("User")`         |
//!
//! A value must fit all keywords of its schema. So the reader starts with `Any`, and intersects it with the shape of
//! each keyword. The argument `depth` counts the references that it has followed, to stop at a type that contains
//! itself.

use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value};

use super::shape::{Definition, Definitions, MAX_ALIASES, Shape, ShapeField, ShapeFields};
use crate::socket::declared_types::RustType;

/// The longest array of a fixed length that becomes a tuple.
const MAX_TUPLE_ITEMS: u64 = 16;

/// Generates the schemas for one direction: of the types that the server reads, or of those that it writes.
pub(super) struct Schemas {
    generator: SchemaGenerator,
}

impl Schemas {
    /// Types as the server reads them.
    pub(super) fn input() -> Self {
        Self { generator: SchemaSettings::draft2020_12().for_deserialize().into_generator() }
    }

    /// Types as the server writes them.
    pub(super) fn output() -> Self {
        Self { generator: SchemaSettings::draft2020_12().for_serialize().into_generator() }
    }

    pub(super) fn shape(&mut self, of: RustType) -> Shape {
        let schema = (of.schema)(&mut self.generator);
        self.reader().read(schema.as_value(), 0)
    }

    /// The variants of an enum, also those of enums in its untagged variants, with their documentation.
    pub(super) fn variants(&mut self, of: RustType) -> Vec<Definition> {
        let schema = (of.schema)(&mut self.generator);
        self.reader().variants(schema.as_value(), 0)
    }

    /// The definitions of the named types that the shapes generated so far refer to.
    pub(super) fn definitions(&self) -> Definitions {
        let reader = self.reader();
        reader.definitions.iter().map(|(name, schema)| (name.clone(), reader.define(schema))).collect()
    }

    fn reader(&self) -> SchemaReader<'_> {
        SchemaReader { definitions: self.generator.definitions() }
    }
}

/// Converts schemas to shapes. It holds the schemas of the named types, to resolve references.
struct SchemaReader<'a> {
    definitions: &'a Map<String, Value>,
}

impl SchemaReader<'_> {
    fn define(&self, schema: &Value) -> Definition {
        Definition { shape: self.read(schema, 0), doc: doc(schema) }
    }

    /// Flattens the alternatives of `schema`, and of the types that it refers to, into one list.
    fn variants(&self, schema: &Value, depth: usize) -> Vec<Definition> {
        let named = referenced_name(schema).and_then(|name| self.definitions.get(&name)).map(std::slice::from_ref);
        match list(schema, "oneOf").or_else(|| list(schema, "anyOf")).or(named) {
            Some(inner) if depth < MAX_ALIASES => {
                inner.iter().flat_map(|alternative| self.variants(alternative, depth + 1)).collect()
            }
            _ if *schema == false || schema.get("not").is_some() => Vec::new(),
            _ => vec![self.define(schema)],
        }
    }

    fn read(&self, schema: &Value, depth: usize) -> Shape {
        self.narrow(Shape::Any, schema, depth)
    }

    /// Narrows `shape` to the values that fit every keyword of `schema`. With `#[serde(flatten)]` and `#[serde(tag)]`,
    /// one schema has several keywords, such as `properties` and `oneOf`.
    fn narrow(&self, shape: Shape, schema: &Value, depth: usize) -> Shape {
        let allows_everything = |schema: &Value| *schema == true || *schema == Value::Object(Map::new());
        if *schema == false || schema.get("not").is_some_and(allows_everything) {
            return Shape::Union(Vec::new());
        }
        let mut shape = self.intersect(shape, self.read_type(schema, depth), depth);
        if let Some(name) = referenced_name(schema) {
            shape = self.intersect(shape, Shape::Named(name), depth);
        }
        // Narrows the shape by each alternative separately, and only then forms the union. The `None` of a flattened
        // `Option` allows any value, so a union that was formed first would lose the fields of the other alternatives.
        for alternatives in ["oneOf", "anyOf"].into_iter().filter_map(|key| list(schema, key)) {
            shape = Shape::union(alternatives.iter().map(|alternative| self.narrow(shape.clone(), alternative, depth)));
        }
        for part in list(schema, "allOf").unwrap_or_default() {
            shape = self.narrow(shape, part, depth);
        }
        shape
    }

    /// The shape that the keywords `const`, `enum` and `type` allow. `type` is one name or a list of names.
    fn read_type(&self, schema: &Value, depth: usize) -> Shape {
        if let Some(values) = schema.get("const").map(std::slice::from_ref).or_else(|| list(schema, "enum")) {
            return Shape::union(values.iter().map(|value| match value {
                Value::Null => Shape::Null,
                Value::Array(_) | Value::Object(_) => Shape::Any,
                value => Shape::Literal(value.clone()),
            }));
        }
        let Some(types) = list(schema, "type").or_else(|| schema.get("type").map(std::slice::from_ref)) else {
            return if schema.get("properties").is_some() { self.read_object(schema, depth) } else { Shape::Any };
        };
        Shape::union(types.iter().map(|name| match name.as_str() {
            Some("null") => Shape::Null,
            Some("boolean") => Shape::Boolean,
            Some("integer") => Shape::Integer,
            Some("number") => Shape::Number,
            Some("string") => Shape::String,
            Some("array") => self.read_array(schema, depth),
            Some("object") => self.read_object(schema, depth),
            _ => Shape::Any,
        }))
    }

    fn read_array(&self, schema: &Value, depth: usize) -> Shape {
        if let Some(items) = list(schema, "prefixItems") {
            return Shape::Tuple(items.iter().map(|item| self.read(item, depth)).collect());
        }
        let item = schema.get("items").map_or(Shape::Any, |item| self.read(item, depth));
        match (schema["minItems"].as_u64().unwrap_or(0), schema["maxItems"].as_u64()) {
            (min, Some(max)) if min == max && max <= MAX_TUPLE_ITEMS => Shape::Tuple(vec![item; max as usize]),
            _ => Shape::Array(Box::new(item)),
        }
    }

    fn read_object(&self, schema: &Value, depth: usize) -> Shape {
        let required = list(schema, "required").unwrap_or_default();
        let fields = schema["properties"].as_object().into_iter().flatten().map(|(name, schema)| {
            let is_optional = !required.iter().any(|required| required == name);
            (name.clone(), ShapeField { shape: self.read(schema, depth), is_optional, doc: doc(schema) })
        });
        // The schema of a map with integer keys describes its values in `patternProperties`.
        let patterns = schema["patternProperties"].as_object().into_iter().flat_map(Map::values);
        let others = ["additionalProperties", "unevaluatedProperties"].into_iter().filter_map(|key| schema.get(key));
        let unnamed_schemas: Vec<_> = patterns.chain(others).filter(|schema| **schema != false).collect();
        if unnamed_schemas.is_empty() {
            return object(fields.collect(), None);
        }
        let unnamed_fields = Shape::union(unnamed_schemas.into_iter().map(|schema| self.read(schema, depth)));
        object(fields.collect(), Some(Box::new(unnamed_fields)))
    }

    /// The shape of the values that fit both `left` and `right`. Objects are merged, which reads better than `A & B`
    /// does.
    fn intersect(&self, left: Shape, right: Shape, depth: usize) -> Shape {
        match (left, right) {
            (Shape::Any, shape) | (shape, Shape::Any) => shape,
            (left, right) if left == right => left,
            (Shape::Named(name), other) | (other, Shape::Named(name)) => match self.definitions.get(&name) {
                Some(schema) if depth < MAX_ALIASES => self.intersect(self.read(schema, depth + 1), other, depth + 1),
                _ => other,
            },
            (Shape::Union(shapes), other) | (other, Shape::Union(shapes)) => {
                Shape::union(shapes.into_iter().map(|shape| self.intersect(shape, other.clone(), depth)))
            }
            (Shape::Object(mut fields, rest), Shape::Object(more, more_rest)) => {
                fields.extend(more);
                object(fields, rest.or(more_rest))
            }
            (literal @ Shape::Literal(_), _) | (_, literal @ Shape::Literal(_)) => literal,
            (Shape::Integer, Shape::Number) | (Shape::Number, Shape::Integer) => Shape::Integer,
            (left @ (Shape::Array(_) | Shape::Tuple(_)), Shape::Array(_) | Shape::Tuple(_)) => left,
            // No value fits both, as with a string and a number.
            _ => Shape::Union(Vec::new()),
        }
    }
}

/// Creates the shape of an object. `rest` is the shape of all fields that `fields` does not name. TypeScript requires
/// it to include the types of the named fields, so it becomes `Any` if there are named fields.
fn object(fields: ShapeFields, rest: Option<Box<Shape>>) -> Shape {
    let rest = rest.map(|rest| if fields.is_empty() { rest } else { Box::new(Shape::Any) });
    Shape::Object(fields, rest)
}

/// The value of the keyword `key`, if it is an array.
fn list<'a>(schema: &'a Value, key: &str) -> Option<&'a [Value]> {
    schema[key].as_array().map(Vec::as_slice)
}

fn doc(schema: &Value) -> Option<String> {
    schema["description"].as_str().map(str::to_owned)
}

/// The name in `{"$ref": "#/$defs/Name"}`, which is a JSON Pointer (RFC 6901) in the fragment of a URI.
fn referenced_name(schema: &Value) -> Option<String> {
    // Undo the percent-encoding of the URI, and at the end the escapes of the JSON Pointer.
    let mut parts = schema["$ref"].as_str()?.strip_prefix("#/$defs/")?.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (hex, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(hex, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    Some(String::from_utf8(bytes).ok()?.replace("~1", "/").replace("~0", "~"))
}
