//! JSON values for the library, whose every access counts for the [budget](crate::budget).

use std::borrow::Cow;
use std::{iter, slice};

use jsonschema::JsonType;
use jsonschema::json::{Array, Json, Node, NodeIdentity, Object, SerdeJson};
use serde_json::{Map, Number, Value, map};

use crate::budget::{spend, spend_on_search};

pub(crate) struct MeteredJson;

#[derive(Clone, Copy)]
pub(crate) struct Metered<T>(pub(crate) T);

impl<T: Copy> Metered<T> {
    fn read(self) -> T {
        spend(0);
        self.0
    }
}

impl Json for MeteredJson {
    type Node<'a> = Metered<&'a Value>;
    type PreparedKey = String;
    type StringBuffer = ();

    const ACYCLIC: bool = true;

    fn prepare_key(key: &str) -> String {
        key.to_owned()
    }

    fn with_string_node<T>((): &mut (), text: &str, read: impl FnOnce(Self::Node<'_>) -> T) -> T {
        read(Metered(&text.into()))
    }
}

impl<'a> Node<'a, MeteredJson> for Metered<&'a Value> {
    type Object = Metered<&'a Map<String, Value>>;
    type Array = Metered<&'a Vec<Value>>;
    type Number = &'a Number;

    fn as_object(&self) -> Option<Self::Object> {
        self.read().as_object().map(Metered)
    }

    fn as_array(&self) -> Option<Self::Array> {
        self.read().as_array().map(Metered)
    }

    fn as_string(&self) -> Option<Cow<'a, str>> {
        self.read().as_str().inspect(|text| spend_on_search(text)).map(Cow::Borrowed)
    }

    fn string_length(&self) -> Option<u64> {
        self.read()
            .as_str()
            .inspect(|text| spend(text.len()))
            .map(|text| text.chars().count() as u64)
    }

    fn as_number(&self) -> Option<&'a Number> {
        self.read().as_number()
    }

    fn as_boolean(&self) -> Option<bool> {
        self.read().as_bool()
    }

    fn is_null(&self) -> bool {
        self.read().is_null()
    }

    fn json_type(&self) -> JsonType {
        Node::<SerdeJson>::json_type(&self.read())
    }

    fn to_value(&self) -> Cow<'a, Value> {
        spend_on_whole(self.0);
        Cow::Borrowed(self.0)
    }

    fn identity(&self) -> Option<NodeIdentity> {
        Node::<SerdeJson>::identity(&self.read())
    }
}

/// The library compares, hashes or copies a value that it gets as a whole.
fn spend_on_whole(value: &Value) {
    spend(value.as_str().map_or(0, str::len));
    match value {
        Value::Array(items) => items.iter().for_each(spend_on_whole),
        Value::Object(members) => members.values().for_each(spend_on_whole),
        _ => {}
    }
}

impl<'a> Object<'a, MeteredJson> for Metered<&'a Map<String, Value>> {
    type Node = Metered<&'a Value>;
    type MemberName = &'a str;
    type MembersIter =
        iter::Map<map::Iter<'a>, fn((&'a String, &'a Value)) -> (&'a str, Self::Node)>;

    fn len(&self) -> usize {
        self.0.len()
    }

    fn get(&self, name: &String) -> Option<Self::Node> {
        self.read().get(name).map(Metered)
    }

    fn members(&self) -> Self::MembersIter {
        self.0.iter().map(|(name, value)| {
            spend_on_search(name);
            (name, Metered(value))
        })
    }
}

impl<'a> Array<'a, MeteredJson> for Metered<&'a Vec<Value>> {
    type Node = Metered<&'a Value>;
    type ElementsIter = iter::Map<slice::Iter<'a, Value>, fn(&'a Value) -> Self::Node>;

    fn len(&self) -> usize {
        self.0.len()
    }

    fn elements(&self) -> Self::ElementsIter {
        spend(self.0.len());
        self.0.iter().map(Metered)
    }
}
