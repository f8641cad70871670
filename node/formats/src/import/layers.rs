//! Merges documents by field, and splits the result into keys. Numbers keep their digits, and members their order.

use std::borrow::Cow;
use std::collections::HashMap;

use kvs_types::Key;

use super::formats::{members, object};

/// Each level is parsed again, so this also bounds the time. By default, a node accepts no deeper JSON.
const MAX_DEPTH: usize = 128;
const NULL: &str = "null";

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    #[error("its maps are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("one of its names is not valid Unicode")]
    Name,
}

/// Merges JSON as Helm merges values: maps are merged, lists and scalars replace what came before, and `null` removes it.
/// A `null` that has nothing to remove stays, so that it can still remove a default of the application.
pub fn merge<'a>(layers: &[&'a str]) -> Result<Option<Cow<'a, str>>, MergeError> {
    merge_at(layers, 0)
}

fn merge_at<'a>(layers: &[&'a str], depth: usize) -> Result<Option<Cow<'a, str>>, MergeError> {
    let maps = layers.rsplit(|json| !json.starts_with('{')).next().unwrap_or_default();
    if maps.len() < 2 {
        let is_removed = layers.last() == Some(&NULL) && layers.iter().any(|json| *json != NULL);
        return Ok(layers.last().filter(|_| !is_removed).map(|json| Cow::Borrowed(*json)));
    }
    if depth == MAX_DEPTH {
        return Err(MergeError::TooDeep);
    }
    let (mut fields, mut places) = (Vec::<(String, Vec<&str>)>::new(), HashMap::new());
    for map in maps {
        for (name, json) in members(map).ok_or(MergeError::Name)? {
            let place = *places.entry(name.clone()).or_insert(fields.len());
            match fields.get_mut(place) {
                Some((_, values)) => values.push(json.get()),
                None => fields.push((name, vec![json.get()])),
            }
        }
    }
    let mut merged = Vec::new();
    for (name, values) in fields {
        merged.extend(merge_at(&values, depth + 1)?.map(|json| (name, json)));
    }
    Ok(Some(object(merged).into()))
}

/// The keys of the leaves of a document at `key`. A map stays whole if one of its names cannot be the segment of a key, such
/// as `example.org/tier`, so readers always get the same document back.
pub fn split(key: String, json: &str) -> Vec<(String, &str)> {
    match members(json)
        .filter(|all| !all.is_empty() && all.iter().all(|(name, _)| is_segment(&key, name)))
    {
        Some(all) => {
            all.iter().flat_map(|(name, json)| split(format!("{key}/{name}"), json.get())).collect()
        }
        None => vec![(key, json)],
    }
}

/// The name for which [`split`] leaves a map whole.
pub fn unsplittable_name(key: &str, json: &str) -> Option<String> {
    members(json)?.into_iter().map(|(name, _)| name).find(|name| !is_segment(key, name))
}

fn is_segment(above: &str, name: &str) -> bool {
    !name.is_empty() && !name.contains('/') && Key::client(&format!("{above}/{name}")).is_ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn maps_merge_others_replace_and_null_removes() {
        for (layers, merged) in [
            (
                &[r#"{"z":1.10,"m":{"a":1,"b":[1,2]}}"#, r#"{"m":{"b":[3],"c":4}}"#][..],
                Some(r#"{"z":1.10,"m":{"a":1,"b":[3],"c":4}}"#),
            ),
            (&[r#"{"debug":{"on":true}}"#, r#"{"debug":false}"#], Some(r#"{"debug":false}"#)),
            (&[r#"{"a":{"x":1}}"#, r#"{"a":0}"#, r#"{"a":{"y":2}}"#], Some(r#"{"a":{"y":2}}"#)),
            (&[r#"{"a":{"x":1}}"#, r#"{"a":{}}"#], Some(r#"{"a":{"x":1}}"#)),
            (&[r#"{"a":1}"#, r#"{"a":null,"b":null}"#, r#"{"a":null}"#], Some(r#"{"b":null}"#)),
            (&["{}", "null"], None),
        ] {
            assert_eq!(merge(layers).unwrap().as_deref(), merged, "{layers:?}");
        }
        let deep = r#"{"a":"#.repeat(200) + "1" + &"}".repeat(200);
        assert_eq!(merge(&[&deep, &deep]), Err(MergeError::TooDeep));
    }

    fn document() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![Just(json!(1)), Just(json!("a")), Just(json!([{"a": null}]))];
        leaf.prop_recursive(3, 12, 3, |inner| {
            prop::collection::vec(("a|b|c|a/b|_a|\\.\\.|", inner), 0..3).prop_map(Value::from_iter)
        })
    }

    proptest! {
        #[test]
        fn layers_without_null_merge_like_patches(layers in [document(), document(), document()]) {
            let [a, b, c] = layers.map(|layer| layer.to_string());
            let patch = |target: &str, patch| kvs_types::json::merge_patch(Some(target), patch).unwrap();
            let parse = |json: &str| json.parse::<Value>().unwrap();
            prop_assert_eq!(parse(&merge(&[&a, &b, &c]).unwrap().unwrap()), parse(patch(patch(&a, &b).get(), &c).get()));
        }

        #[test]
        fn the_keys_of_a_split_document_give_it_back(document in document()) {
            let mut joined = Value::Null;
            for (key, json) in split("top".to_owned(), &document.to_string()) {
                prop_assert!(Key::client(&key).is_ok());
                *key.split('/').fold(&mut joined, |above, name| &mut above[name]) = json.parse().unwrap();
            }
            prop_assert_eq!(&joined["top"], &document);
        }
    }
}
