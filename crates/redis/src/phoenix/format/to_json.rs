//! Converts a term to the JSON that Jason would encode.
//!
//! A struct travels with all its fields, and only the application's encoder knows which of them are secret. So a struct
//! is converted only if it is [known](super::structs), or if the application has listed its fields.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt::Display;
use std::io::Write as _;

use wingbeat_token::hooks::etf::Term;

use super::{BridgeError, digits, structs};

/// For each struct that the application has listed, the fields that clients get. The key is the atom of the struct's
/// module.
pub(crate) type StructFields = HashMap<String, Vec<String>>;

/// Converts `term` to JSON of at most `max_bytes`. It does not check the depth, because the `Reader` that decoded
/// `term` has limited it.
pub(crate) fn to_json(term: &Term, structs: &StructFields, max_bytes: usize) -> Result<String, BridgeError> {
    let mut output = JsonWriter { json: Vec::new(), structs, max_bytes };
    output.value(term)?;
    String::from_utf8(output.json).map_err(|_| NO_TEXT)
}

const NO_TEXT: BridgeError = BridgeError::NoJson("a binary that is not UTF-8");

struct JsonWriter<'a> {
    json: Vec<u8>,
    structs: &'a StructFields,
    max_bytes: usize,
}

impl JsonWriter<'_> {
    fn value(&mut self, term: &Term) -> Result<(), BridgeError> {
        match term {
            Term::Atom(name) if name == "nil" => self.put("null"),
            Term::Atom(name) if name == "true" || name == "false" => self.put(name),
            Term::Atom(name) => self.string(name),
            Term::Binary(_) => self.string(term.as_text().ok_or(NO_TEXT)?),
            Term::Integer(value) => self.put(value),
            Term::BigInteger { .. } | Term::Float(_) => self.put(text(term)?),
            Term::List(items) => self.array(items)?,
            Term::Map(entries) => self.map(term, entries)?,
            Term::Tuple(_) => return Err(BridgeError::NoJson("a tuple")),
            Term::Opaque(_) => {
                return Err(BridgeError::NoJson("a pid, reference, function, bit string or improper list"));
            }
        }
        if self.json.len() > self.max_bytes { Err(BridgeError::PayloadTooLarge(self.max_bytes)) } else { Ok(()) }
    }

    fn array(&mut self, items: &[Term]) -> Result<(), BridgeError> {
        self.json.push(b'[');
        for (index, item) in items.iter().enumerate() {
            if index > 0 {
                self.json.push(b',');
            }
            self.value(item)?;
        }
        self.json.push(b']');
        Ok(())
    }

    fn map(&mut self, map: &Term, entries: &[(Term, Term)]) -> Result<(), BridgeError> {
        check_keys(entries)?;
        let Some(module) = structs::module(map) else {
            return self.object(entries.iter().map(|(key, value)| Ok((text(key)?, value))));
        };
        if let Some(fields) = self.structs.get(module) {
            return self.object(fields.iter().map(|name| Ok((name.into(), structs::field(map, name, Some)?))));
        }
        if module == structs::ORDERED_OBJECT {
            return self.object(structs::ordered(map)?.into_iter().map(|(key, value)| Ok((text(key)?, value))));
        }
        self.string(&structs::text(map, module)?);
        Ok(())
    }

    fn object<'t>(
        &mut self,
        entries: impl Iterator<Item = Result<(Cow<'t, str>, &'t Term), BridgeError>>,
    ) -> Result<(), BridgeError> {
        self.json.push(b'{');
        for (index, entry) in entries.enumerate() {
            let (key, value) = entry?;
            if index > 0 {
                self.json.push(b',');
            }
            self.string(&key);
            self.json.push(b':');
            self.value(value)?;
        }
        self.json.push(b'}');
        Ok(())
    }

    fn string(&mut self, text: &str) {
        serde_json::to_writer(&mut self.json, text).expect("a vector takes all bytes");
    }

    fn put(&mut self, value: impl Display) {
        write!(self.json, "{value}").expect("a vector takes all bytes");
    }
}

/// The text of a key or a number.
fn text(term: &Term) -> Result<Cow<'_, str>, BridgeError> {
    Ok(match (term, structs::module(term)) {
        (Term::Atom(name), _) => name.into(),
        (Term::Binary(_), _) => term.as_text().ok_or(NO_TEXT)?.into(),
        (Term::Integer(value), _) => value.to_string().into(),
        (Term::Float(value), _) => digits::float(*value).into(),
        (Term::BigInteger { negative, magnitude }, _) => {
            format!("{}{}", if *negative { "-" } else { "" }, digits::format(magnitude)?).into()
        }
        // Of all structs, only `Date` and `Time` can be keys here, because only they have the same text as a key and as
        // a value.
        (_, Some(module @ (structs::DATE | structs::TIME))) => structs::text(term, module)?.into(),
        _ => return Err(BridgeError::NoJson("a key that is not an atom, a string, a number, a Date or a Time")),
    })
}

/// Refuses a map that has the same atom or string twice as a key, as the BEAM does. With a second `__struct__` key, a
/// struct could otherwise pass for a plain map.
fn check_keys(entries: &[(Term, Term)]) -> Result<(), BridgeError> {
    let names = entries.iter().filter_map(|(key, _)| match key {
        Term::Atom(name) => Some((true, name.as_bytes())),
        Term::Binary(bytes) => Some((false, &bytes[..])),
        _ => None,
    });
    let mut names = Vec::from_iter(names);
    names.sort_unstable();
    if names.windows(2).any(|pair| pair[0] == pair[1]) {
        Err(BridgeError::NoJson("a map with a key twice"))
    } else {
        Ok(())
    }
}
