//! A schema in the first line, and a value below it: every check ends, and the quick one agrees with the full one.
#![no_main]

use kvs_schema::Schema;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let (schema, value) = text.split_once('\n').unwrap_or((text, "null"));
    let Ok(schema) = Schema::compile(schema.as_bytes()) else { return };
    for content_type in ["application/json", "text/plain", "application/yaml", "application/toml"] {
        let full = schema.check(content_type, value.as_bytes());
        if let Some(quick) = schema.check_quickly(content_type, value.as_bytes()) {
            assert_eq!(quick.is_ok(), full.is_ok());
        }
    }
});
