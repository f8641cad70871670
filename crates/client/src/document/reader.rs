//! Offers a document to a type, and text in the form that the type asks for.

mod members;

use serde::de::value::SeqDeserializer;
use serde::de::{Deserializer, Error as _, Unexpected, Visitor};
use serde::forward_to_deserialize_any;

use self::members::{Byte, Items, Members, Variant};
use super::{DecodeError, Document, Text};

/// The name with which `serde_json::value::RawValue` asks for unparsed JSON.
const RAW_VALUE: &str = "$serde_json::private::RawValue";

type Outcome<T> = Result<T, DecodeError>;

#[derive(Clone, Copy)]
pub(super) struct Reader<'de>(pub(super) &'de Document);

impl<'de> Reader<'de> {
    pub(super) fn read<T>(self, deserialize: impl FnOnce(Self) -> Outcome<T>) -> Outcome<T> {
        deserialize(self).map_err(|error| error.without_values_of(self.0))
    }

    /// For a type that has no use for a string.
    fn parsed(self) -> Self {
        match self.0 {
            Document::Text(text) => text.parsed().map_or(self, Self),
            _ => self,
        }
    }

    fn bytes(self) -> Option<&'de [u8]> {
        match self.0 {
            Document::Bytes(bytes) => Some(bytes),
            Document::Text(Text { text, .. }) => Some(text.as_bytes()),
            _ => None,
        }
    }

    /// Most visitors refuse 128 bits, so only a type that asks for them gets them.
    fn wide_integer<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        let (Document::Number(digits) | Document::Literal(digits)) = self.0 else {
            return self.deserialize_any(visitor);
        };
        match (digits.parse(), digits.parse()) {
            (Ok(unsigned), _) => visitor.visit_u128(unsigned),
            (_, Ok(signed)) => visitor.visit_i128(signed),
            _ => self.deserialize_any(visitor),
        }
    }
}

macro_rules! parse_text_for {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
            self.parsed().deserialize_any(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Reader<'de> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        match self.0 {
            Document::Null => visitor.visit_unit(),
            Document::Bool(value) => visitor.visit_bool(*value),
            Document::Number(json) | Document::Literal(json) => match json.parse() {
                Ok(value) => visitor.visit_bool(value),
                Err(_) => number(json, visitor),
            },
            Document::String(text) | Document::Text(Text { text, .. }) => {
                visitor.visit_borrowed_str(text)
            }
            Document::List(items) => Items::visit(items, visitor),
            Document::Object(members) => visitor.visit_map(Members::new(members)),
            // Unlike bytes, a list fits into `serde_json::Value`.
            Document::Bytes(bytes) => {
                SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
            }
        }
    }

    parse_text_for! {
        deserialize_bool deserialize_f32 deserialize_f64 deserialize_map
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
    }

    forward_to_deserialize_any! { identifier unit unit_struct }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        match self.0 {
            Document::Literal(json) => visitor.visit_borrowed_str(json),
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        self.deserialize_str(visitor)
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        self.parsed().wide_integer(visitor)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        self.parsed().wide_integer(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        match self.bytes() {
            Some(bytes) => visitor.visit_borrowed_bytes(bytes),
            None => self.deserialize_any(visitor),
        }
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        match self.0 {
            Document::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Outcome<V::Value> {
        if name != RAW_VALUE {
            return visitor.visit_newtype_struct(self);
        }
        let json = serde_json::to_vec(self.0).map_err(DecodeError::custom)?;
        let mut parser = serde_json::Deserializer::from_reader(json.as_slice());
        parser.deserialize_newtype_struct(name, visitor).map_err(DecodeError::custom)
    }

    /// `Vec<u8>` asks for a list, and its bytes may happen to be text.
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        match (self.parsed().0, self.bytes()) {
            (Document::List(items), _) => Items::visit(items, visitor),
            (_, Some(bytes @ [_, ..])) => {
                SeqDeserializer::new(bytes.iter().copied().map(Byte)).deserialize_any(visitor)
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, _: usize, visitor: V) -> Outcome<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: usize,
        visitor: V,
    ) -> Outcome<V::Value> {
        self.deserialize_seq(visitor)
    }

    /// Serde would assign the items of a list to the fields by their position.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Outcome<V::Value> {
        match self.parsed().0 {
            Document::List(_) => Err(DecodeError::invalid_type(Unexpected::Seq, &visitor)),
            Document::Bytes(_) => Err(DecodeError::invalid_type(Unexpected::Bytes(&[]), &visitor)),
            _ => self.deserialize_map(visitor).map_err(|error| error.declaring(fields)),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Outcome<V::Value> {
        match (self.parsed().0, self.0) {
            (Document::Object(members), _) => visitor.visit_enum(Variant::only(members)?),
            (_, Document::String(name) | Document::Literal(name)) => {
                visitor.visit_enum(Variant::unit(name))
            }
            (_, Document::Text(Text { text, .. })) => {
                visitor.visit_enum(Variant::unit(text.trim()))
            }
            _ => self.deserialize_any(visitor),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        visitor.visit_unit()
    }
}

fn number<'de, V: Visitor<'de>>(digits: &str, visitor: V) -> Outcome<V::Value> {
    match (digits.parse(), digits.parse(), digits.parse::<f64>()) {
        (Ok(unsigned), ..) => visitor.visit_u64(unsigned),
        (_, Ok(signed), _) => visitor.visit_i64(signed),
        (.., Ok(float)) if float.is_finite() => visitor.visit_f64(float),
        _ => Err(DecodeError::new("the number is out of range")),
    }
}
