//! Converts MessagePack into JSON and back, without building a value in between. Types that JSON does not have are
//! errors.

use core::cell::Cell;
use core::fmt;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::{self, Serialize, SerializeMap, SerializeSeq, Serializer};

/// Passes what a deserializer reads to a serializer.
pub(super) struct Transcode<'a, 'de, S> {
    pub(super) to: S,
    /// Receives the value if it is bytes, which JSON cannot express; the serializer then gets `null`. If this field is
    /// `None`, bytes are an error.
    pub(super) bytes: Option<&'a mut Option<&'de [u8]>>,
}

impl<'de, S: Serializer> DeserializeSeed<'de> for Transcode<'_, 'de, S> {
    type Value = S::Ok;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<S::Ok, D::Error> {
        from.deserialize_any(self)
    }
}

/// Defines visitor methods that only pass their value to the serializer's method for the same type.
macro_rules! pass_on {
    ($($visit:ident: $type:ty => $serialize:ident),* $(,)?) => {$(
        fn $visit<E: de::Error>(self, value: $type) -> Result<S::Ok, E> {
            self.to.$serialize(value).map_err(E::custom)
        }
    )*};
}

impl<'de, S: Serializer> Visitor<'de> for Transcode<'_, 'de, S> {
    type Value = S::Ok;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.bytes.is_some() { "bytes, or a type that JSON has" } else { "a type that JSON has" })
    }

    pass_on! {
        visit_bool: bool => serialize_bool,
        visit_u64: u64 => serialize_u64,
        visit_i64: i64 => serialize_i64,
        visit_f64: f64 => serialize_f64,
        visit_str: &str => serialize_str,
    }

    fn visit_unit<E: de::Error>(self) -> Result<S::Ok, E> {
        self.to.serialize_unit().map_err(E::custom)
    }

    fn visit_borrowed_bytes<E: de::Error>(mut self, value: &'de [u8]) -> Result<S::Ok, E> {
        let Some(bytes) = self.bytes.take() else {
            return Err(E::invalid_type(de::Unexpected::Bytes(value), &self));
        };
        *bytes = Some(value);
        self.visit_unit()
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<S::Ok, A::Error> {
        let mut to = self.to.serialize_seq(from.size_hint()).map_err(de::Error::custom)?;
        while from.next_element_seed(ElementSeed(&mut to))?.is_some() {}
        to.end().map_err(de::Error::custom)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<S::Ok, A::Error> {
        let mut to = self.to.serialize_map(from.size_hint()).map_err(de::Error::custom)?;
        while from.next_key_seed(KeySeed(&mut to))?.is_some() {
            from.next_value_seed(ValueSeed(&mut to))?;
        }
        to.end().map_err(de::Error::custom)
    }
}

/// Makes a deserializer serializable. It can be serialized once.
pub(super) struct SerializableReader<D>(Cell<Option<D>>);

impl<D> SerializableReader<D> {
    pub(super) fn new(from: D) -> Self {
        Self(Cell::new(Some(from)))
    }
}

impl<'de, D: Deserializer<'de>> Serialize for SerializableReader<D> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let from = self.0.take().ok_or_else(|| ser::Error::custom("expected to be serialized once, was twice"))?;
        from.deserialize_any(Transcode { to, bytes: None }).map_err(ser::Error::custom)
    }
}

/// Defines a seed that copies one item of an array, or one key or value of a map. `$write` is the serializer's method
/// that writes it.
macro_rules! part {
    ($name:ident: $trait:ident, $write:ident) => {
        struct $name<'a, S>(&'a mut S);

        impl<'de, S: $trait> DeserializeSeed<'de> for $name<'_, S> {
            type Value = ();

            fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
                self.0.$write(&SerializableReader::new(from)).map_err(de::Error::custom)
            }
        }
    };
}

part!(ElementSeed: SerializeSeq, serialize_element);
part!(KeySeed: SerializeMap, serialize_key);
part!(ValueSeed: SerializeMap, serialize_value);
