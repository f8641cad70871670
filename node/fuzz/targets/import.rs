//! Any bytes as a file to import: the records in it come to an end, and an array of objects has
//! exactly those that the parser finds.
#![no_main]

use libfuzzer_sys::fuzz_target;
use serde_json::{Map, Value};

use self::formats::diagnostic;
use self::node::text;

// The parsers find `text` under the name of its crate.
extern crate self as kvs_system;

/// Only this part of the node, which is too large to be fuzzed as a whole.
#[path = "../../system/src"]
mod node {
    #[expect(dead_code, reason = "the target needs no more of it")]
    pub(crate) mod text;
}

#[path = "../../formats/src"]
mod formats {
    pub(crate) mod diagnostic;
}

#[path = "../../formats/src/import"]
mod import {
    #[expect(dead_code, unused_imports, reason = "the target needs no more of it")]
    mod records;

    use crate::text::TextReader;

    /// The texts of all records that have one.
    pub(crate) fn texts(data: &[u8]) -> Vec<String> {
        let Ok(reader) = TextReader::new(data) else { return Vec::new() };
        let mut records = records::Records::new(reader);
        let found = std::iter::from_fn(|| records.next().ok().flatten());
        let most = data.len() + 1;
        let found: Vec<_> = found.take(most + 1).collect();
        assert!(found.len() <= most);
        found.into_iter().filter_map(|found| found.text.ok()).collect()
    }
}

fuzz_target!(|data: &[u8]| {
    let found = import::texts(data);
    if let Ok(expected) = serde_json::from_slice::<Vec<Map<String, Value>>>(data) {
        let parsed = found.iter().map(|text| serde_json::from_str(text).ok());
        assert_eq!(parsed.collect::<Option<Vec<_>>>(), Some(expected));
    }
});
