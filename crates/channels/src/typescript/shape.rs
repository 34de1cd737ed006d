//! The shape of a JSON value, as far as TypeScript can express it. The generated file and the check of the testing kit
//! both come from shapes, so they agree.

use std::collections::BTreeMap;

use serde_json::Value;

/// How many references from one named type directly to another are followed in a row. Only a type that contains itself
/// without a field or an array in between reaches this limit, and no finite value has such a type.
pub(super) const MAX_ALIASES: usize = 32;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Shape {
    Any,
    Null,
    Boolean,
    /// An integer. Its TypeScript type is `number`, so a value fits only if JavaScript can hold it without rounding.
    Integer,
    Number,
    String,
    Literal(Value),
    Array(Box<Self>),
    Tuple(Vec<Self>),
    /// The fields by name, and the shape of all other fields if there may be any.
    Object(ShapeFields, Option<Box<Self>>),
    /// A value that fits any of these shapes. No value fits an empty union.
    Union(Vec<Self>),
    /// A reference to a named type, by its key in the [`Definitions`].
    Named(String),
}

/// The fields of an object. They are sorted by name, because their order in a schema depends on the features of
/// `serde_json`.
pub(crate) type ShapeFields = BTreeMap<String, ShapeField>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ShapeField {
    pub(crate) shape: Shape,
    pub(crate) is_optional: bool,
    pub(crate) doc: Option<String>,
}

impl ShapeField {
    pub(super) fn required(shape: Shape) -> Self {
        Self { shape, is_optional: false, doc: None }
    }

    pub(super) fn optional(shape: Shape) -> Self {
        Self { shape, is_optional: true, doc: None }
    }
}

/// The named types that the server reads, or those that it writes. The two are kept apart, because serde may read a
/// type differently than it writes it.
pub(crate) type Definitions = BTreeMap<String, Definition>;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Definition {
    pub(super) shape: Shape,
    pub(super) doc: Option<String>,
}

impl Shape {
    /// The shape of the empty object, `{}`.
    pub(super) fn empty() -> Self {
        Self::Object(ShapeFields::new(), None)
    }

    /// Creates the union of `shapes`. Flattens nested unions, and removes duplicates.
    pub(super) fn union(shapes: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Vec::new();
        for shape in shapes.into_iter().flat_map(Self::into_alternatives) {
            if shape == Self::Any {
                return Self::Any;
            }
            if !all.contains(&shape) {
                all.push(shape);
            }
        }
        if all.len() == 1 { all.remove(0) } else { Self::Union(all) }
    }

    pub(super) fn into_alternatives(self) -> Vec<Self> {
        match self {
            Self::Union(shapes) => shapes,
            shape => vec![shape],
        }
    }

    /// Lists the alternatives of this shape. Flattens unions, and replaces each named type with its definition.
    pub(super) fn alternatives<'a>(&'a self, definitions: &'a Definitions) -> Vec<&'a Self> {
        let mut found = Vec::new();
        let mut open = vec![self];
        let mut followed = Vec::new();
        while let Some(shape) = open.pop() {
            match shape {
                Self::Union(shapes) => open.extend(shapes.iter().rev()),
                Self::Named(name) if followed.contains(&name) => {}
                Self::Named(name) => {
                    followed.push(name);
                    open.push(definitions.get(name).map_or(&Self::Any, |definition| &definition.shape));
                }
                shape => found.push(shape),
            }
        }
        found
    }

    /// The keys of the named types that this shape refers to directly, and not through another named type.
    pub(super) fn names(&self) -> Vec<&str> {
        match self {
            Self::Named(name) => vec![name],
            Self::Array(item) => item.names(),
            Self::Tuple(shapes) | Self::Union(shapes) => shapes.iter().flat_map(Self::names).collect(),
            Self::Object(fields, rest) => {
                fields.values().map(|field| &field.shape).chain(rest.as_deref()).flat_map(Self::names).collect()
            }
            _ => Vec::new(),
        }
    }
}
