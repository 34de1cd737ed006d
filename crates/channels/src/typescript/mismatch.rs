//! Checks a JSON value against a shape, as TypeScript checks an object literal: a field that the type lacks is an
//! error, too. So is an integer that JavaScript would round.

use std::fmt;

use serde_json::{Map, Value};
use wingbeat_phoenix::hooks::shorten;

use super::shape::{Definitions, Shape, ShapeFields};

/// `Number.MAX_SAFE_INTEGER`.
const MAX_SAFE_INTEGER: f64 = 9_007_199_254_740_991.0;

/// Where and why a value does not fit.
#[derive(Debug)]
pub(crate) struct Mismatch {
    /// The keys and indexes that lead to the value, the innermost first.
    path: Vec<String>,
    fault: String,
    /// Whether the shape is a literal, and the value differs from it. For the tag of an enum, this means that the value
    /// belongs to another variant.
    is_other_literal: bool,
}

impl Mismatch {
    fn new(fault: String) -> Self {
        Self { path: Vec::new(), fault, is_other_literal: false }
    }

    fn within(mut self, step: String) -> Self {
        self.path.push(step);
        self
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "payload{}: {}", self.path.iter().rev().map(String::as_str).collect::<String>(), self.fault)
    }
}

/// Checks `value` against `shape`. If no alternative of a union fits, the error is about the alternative that comes
/// closest to the value.
pub(crate) fn check(value: &Value, shape: &Shape, definitions: &Definitions) -> Result<(), Mismatch> {
    let mut mismatches = Vec::new();
    for shape in shape.alternatives(definitions) {
        match check_one(value, shape, definitions) {
            Ok(()) => return Ok(()),
            Err(mismatch) => mismatches.push(mismatch),
        }
    }
    let closest = mismatches.into_iter().rev().max_by_key(|mismatch| (!mismatch.is_other_literal, mismatch.path.len()));
    Err(closest.unwrap_or_else(|| Mismatch::new("the type has no values".to_owned())))
}

fn check_one(value: &Value, shape: &Shape, definitions: &Definitions) -> Result<(), Mismatch> {
    let expected = match (shape, value) {
        (Shape::Any, _)
        | (Shape::Null, Value::Null)
        | (Shape::Boolean, Value::Bool(_))
        | (Shape::Number, Value::Number(_))
        | (Shape::String, Value::String(_)) => return Ok(()),
        (Shape::Integer, Value::Number(number)) if number.as_f64().is_some_and(|it| it.abs() <= MAX_SAFE_INTEGER) => {
            return Ok(());
        }
        (Shape::Integer, Value::Number(number)) => {
            let fault = format!("JavaScript rounds {number}, as most integers beyond 2^53; send it as a string");
            return Err(Mismatch::new(fault));
        }
        (Shape::Literal(literal), _) if literal == value => return Ok(()),
        (Shape::Array(shape), Value::Array(values)) => {
            return check_items(values, std::iter::repeat(&**shape), definitions);
        }
        (Shape::Tuple(shapes), Value::Array(values)) if shapes.len() == values.len() => {
            return check_items(values, shapes.iter(), definitions);
        }
        (Shape::Object(fields, rest), Value::Object(values)) => {
            return check_object(values, fields, rest.as_deref(), definitions);
        }
        (Shape::Null, _) => "null".to_owned(),
        (Shape::Boolean, _) => "a boolean".to_owned(),
        (Shape::Integer | Shape::Number, _) => "a number".to_owned(),
        (Shape::String, _) => "a string".to_owned(),
        (Shape::Literal(literal), _) => literal.to_string(),
        (Shape::Array(_), _) => "an array".to_owned(),
        (Shape::Tuple(shapes), _) => format!("an array of {} items", shapes.len()),
        (Shape::Object(..), _) => "an object".to_owned(),
        (Shape::Union(_) | Shape::Named(_), _) => return check(value, shape, definitions),
    };
    let mismatch = Mismatch::new(format!("expected {expected}, got {}", shorten(&value.to_string())));
    Err(Mismatch { is_other_literal: matches!(shape, Shape::Literal(_)), ..mismatch })
}

/// Checks each item of an array against the shape at the same position.
fn check_items<'a>(
    values: &'a [Value],
    shapes: impl Iterator<Item = &'a Shape>,
    definitions: &Definitions,
) -> Result<(), Mismatch> {
    for (index, (value, shape)) in values.iter().zip(shapes).enumerate() {
        check(value, shape, definitions).map_err(|mismatch| mismatch.within(format!("[{index}]")))?;
    }
    Ok(())
}

fn check_object(
    values: &Map<String, Value>,
    fields: &ShapeFields,
    rest: Option<&Shape>,
    definitions: &Definitions,
) -> Result<(), Mismatch> {
    let wrong = values.iter().filter_map(|(name, value)| {
        let checked = match fields.get(name).map(|field| &field.shape).or(rest) {
            Some(shape) => check(value, shape, definitions),
            None => Err(Mismatch::new("the type has no such field".to_owned())),
        };
        Some(checked.err()?.within(format!(".{name}")))
    });
    let missing = fields.iter().filter(|(name, field)| !field.is_optional && !values.contains_key(*name));
    let missing = missing.map(|(name, _)| Mismatch::new("it is missing".to_owned()).within(format!(".{name}")));
    // Reports a wrong enum tag first, because the object is then another variant, which explains all other mismatches.
    match wrong.chain(missing).min_by_key(|mismatch| !mismatch.is_other_literal) {
        Some(mismatch) => Err(mismatch),
        None => Ok(()),
    }
}
