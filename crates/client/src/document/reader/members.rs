//! Offers the parts of lists, objects and enums, and adds their names to the path of an error.

use std::collections::{BTreeMap, btree_map};

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error as _, IntoDeserializer, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};
use serde::{Deserialize as _, forward_to_deserialize_any};

use super::{DecodeError, Document, Outcome, Reader};
use crate::document::error::Suspect;

pub(super) struct Items<'de> {
    items: &'de [Document],
    next: usize,
}

pub(super) struct Members<'de> {
    rest: btree_map::Iter<'de, String, Document>,
    current: Option<(&'de String, &'de Document)>,
}

pub(super) struct Variant<'de> {
    name: &'de str,
    /// `None` if the name is the value.
    content: Option<&'de Document>,
}

/// The name of a member, which a map may take for a number or an enum.
struct Name<'de>(&'de str);

/// An item of bytes. Only `u8` gets it, so that the text `80,443` does not become a list of six ports.
pub(super) struct Byte(pub(super) u8);

impl<'de> Items<'de> {
    pub(super) fn visit<V: Visitor<'de>>(items: &'de [Document], visitor: V) -> Outcome<V::Value> {
        let mut access = Self { items, next: 0 };
        let value = visitor.visit_seq(&mut access)?;
        if access.next < items.len() {
            return Err(DecodeError::invalid_length(items.len(), &"fewer items"));
        }
        Ok(value)
    }
}

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = DecodeError;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Outcome<Option<S::Value>> {
        let index = self.next;
        let Some(item) = self.items.get(index) else { return Ok(None) };
        self.next += 1;
        let result = Reader(item).read(|reader| seed.deserialize(reader));
        result.map(Some).map_err(|error| error.within(&[&index.to_string()]))
    }
}

impl<'de> Members<'de> {
    pub(super) fn new(members: &'de BTreeMap<String, Document>) -> Self {
        Self { rest: members.iter(), current: None }
    }
}

impl<'de> MapAccess<'de> for Members<'de> {
    type Error = DecodeError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Outcome<Option<S::Value>> {
        self.current = self.rest.next();
        let Some((name, _)) = self.current else { return Ok(None) };
        seed.deserialize(Name(name)).map(Some).map_err(|error| error.within(&[name]))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Outcome<S::Value> {
        let (name, member) = self.current.ok_or_else(|| DecodeError::new("no member is left"))?;
        Reader(member)
            .read(|reader| seed.deserialize(reader))
            .map_err(|error| error.within(&[name]))
    }
}

impl<'de> Variant<'de> {
    pub(super) const fn unit(name: &'de str) -> Self {
        Self { name, content: None }
    }

    pub(super) fn only(members: &'de BTreeMap<String, Document>) -> Outcome<Self> {
        let only = members.first_key_value().filter(|_| members.len() == 1);
        let wrong = || {
            DecodeError::invalid_length(members.len(), &"one member with a variant")
                .suspecting(Suspect::AnyName)
        };
        only.map(|(name, content)| Self { name, content: Some(content) }).ok_or_else(wrong)
    }

    fn read<T>(self, deserialize: impl FnOnce(Reader<'de>) -> Outcome<T>) -> Outcome<T> {
        let content = self.content.ok_or_else(|| DecodeError::new("the variant needs a value"))?;
        Reader(content).read(deserialize).map_err(|error| error.within(&[self.name]))
    }
}

impl<'de> EnumAccess<'de> for Variant<'de> {
    type Error = DecodeError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Outcome<(S::Value, Self)> {
        Ok((seed.deserialize(Name(self.name))?, self))
    }
}

impl<'de> VariantAccess<'de> for Variant<'de> {
    type Error = DecodeError;

    fn unit_variant(self) -> Outcome<()> {
        if self.content.is_none() { Ok(()) } else { self.read(<()>::deserialize) }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Outcome<S::Value> {
        self.read(|reader| seed.deserialize(reader))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Outcome<V::Value> {
        self.read(|reader| reader.deserialize_seq(visitor))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Outcome<V::Value> {
        self.read(|reader| reader.deserialize_struct("", fields, visitor))
    }
}

macro_rules! parse_name_for {
    ($($method:ident $visit:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
            match self.0.parse() {
                Ok(parsed) => visitor.$visit(parsed),
                Err(_) => self.deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for Name<'de> {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        visitor.visit_borrowed_str(self.0)
    }

    parse_name_for! {
        deserialize_bool visit_bool deserialize_i128 visit_i128 deserialize_u128 visit_u128
        deserialize_i8 visit_i8 deserialize_i16 visit_i16 deserialize_i32 visit_i32 deserialize_i64 visit_i64
        deserialize_u8 visit_u8 deserialize_u16 visit_u16 deserialize_u32 visit_u32 deserialize_u64 visit_u64
    }

    forward_to_deserialize_any! {
        f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map struct
        identifier ignored_any
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Outcome<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Outcome<V::Value> {
        visitor.visit_enum(Variant::unit(self.0))
    }
}

impl IntoDeserializer<'_, DecodeError> for Byte {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Byte {
    type Error = DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Outcome<V::Value> {
        Err(DecodeError::new("expected a list in JSON, found other text or bytes"))
    }

    fn deserialize_u8<V: Visitor<'de>>(self, visitor: V) -> Outcome<V::Value> {
        visitor.visit_u8(self.0)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}
