use proptest::prelude::*;
use serde_json::{Map, json};

use super::*;

const JSON: &str = "application/json";

fn compile(schema: &Value) -> Result<Schema, InvalidSchema> {
    Schema::compile(schema.to_string().as_bytes())
}

fn check(schema: &Value, value: &Value) -> Result<(), String> {
    let checked = compile(schema).unwrap().check(JSON, value.to_string().as_bytes());
    checked.map_err(|violation| violation.to_string())
}

/// A schema whose definitions each refer to the next one by `step`.
fn chain(length: usize, step: fn(Value) -> Value, last: Value) -> Value {
    let next = |at: usize| (at.to_string(), step(json!({ "$ref": format!("#/$defs/{}", at + 1) })));
    let definitions: Map<_, _> =
        (0..length).map(next).chain([(length.to_string(), last)]).collect();
    json!({ "$ref": "#/$defs/0", "$defs": definitions })
}

#[test]
fn a_violation_has_the_place_and_the_reason_but_not_the_value() {
    let schema = json!({ "properties": { "hosts": { "items": { "format": "ipv4" } } } });
    assert_eq!(check(&schema, &json!({ "hosts": ["10.0.0.1"] })), Ok(()));
    let refused = check(&schema, &json!({ "hosts": ["10.0.0.1", "secret"] }));
    assert_eq!(refused.unwrap_err(), r#"at /hosts/1: the value is not a "ipv4""#);
}

#[test]
fn text_counts_as_a_string_only_where_one_is_expected() {
    let accepts =
        |schema, text: &str| compile(&schema).unwrap().check("text/plain", text.as_bytes()).is_ok();
    assert!(accepts(json!({ "enum": ["on", "off"] }), "on"));
    assert!(accepts(json!({ "type": ["string", "null"] }), "on"));
    assert!(!accepts(json!({ "type": "string", "maxLength": 2 }), "off"));
    assert!(!accepts(json!({ "required": ["port"] }), r#"{"port": "#));
}

#[test]
fn schemas_that_cannot_be_used_are_refused_with_the_cause() {
    for (schema, cause) in [
        (json!({ "$ref": "other.json" }), "nothing is fetched"),
        (json!({ "$ref": "#/$defs/missing" }), "does not contain"),
        (
            json!({ "properties": { "a": { "type": "text" } } }),
            r#"at /properties/a/type: "text" is not one of"#,
        ),
        (json!({ "pattern": r"(a)\1" }), "backreferences"),
        (json!({ "pattern": "(a{1000}){1000}" }), "use maxLength"),
        (json!({ "title": "x".repeat(MAX_BYTES) }), "more than 262144 bytes"),
    ] {
        let error = compile(&schema).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn costly_patterns_get_an_answer_for_the_largest_value() {
    let text = json!("a".repeat(1 << 20) + "!");
    assert!(check(&json!({ "pattern": "^(a+)+$" }), &text).unwrap_err().contains("does not match"));
    let refused = check(&json!({ "pattern": "[ab]*a[ab]{5000}c" }), &text).unwrap_err();
    assert!(refused.contains("can search in time"), "{refused}");
}

#[test]
fn endless_and_branching_references_get_an_answer() {
    let endless = json!({ "type": "integer", "allOf": [{ "$ref": "#" }] });
    assert!(check(&endless, &json!("text")).unwrap_err().contains("integer"));
    let branching =
        chain(60, |next| json!({ "anyOf": [next, next] }), json!({ "type": "integer" }));
    assert_eq!(check(&branching, &json!(1)), Ok(()));
    assert!(check(&branching, &json!("text")).is_err());
    let deep = chain(
        3_000,
        |next| json!({ "type": "array", "allOf": [next] }),
        json!({ "items": { "$ref": "#" } }),
    );
    let nested = (0..100).fold(json!([]), |inner, _| json!([inner]));
    assert!(check(&deep, &nested).unwrap_err().contains("nest too deeply"));
}

#[test]
fn a_long_check_is_not_quick_and_ends_at_the_limit() {
    let bounds: Vec<_> = (1..8_000).map(|bound| json!({ "not": { "const": bound } })).collect();
    let schema = json!({ "items": { "allOf": bounds } });
    assert_eq!(compile(&schema).unwrap().check_quickly(JSON, b"[0, 0]"), None);
    assert_eq!(check(&schema, &json!([0, 0])), Ok(()));
    assert!(check(&schema, &json!(vec![0; 500_000])).unwrap_err().contains("more than 1s"));
}

#[test]
fn a_pattern_without_wildcards_is_a_prefix() {
    let pattern = KeyPattern("a/b".parse().unwrap());
    let matches = ["a", "a/b", "a/b/c", "a/bc"].map(|key| pattern.matches(&key.parse().unwrap()));
    assert_eq!(matches, [false, true, true, false]);
}

proptest! {
    #[test]
    fn only_repeated_members_are_refused(names in prop::array::uniform2(r#"[a:"\\]{0,2}"#)) {
        let [one, other] = names.each_ref().map(|name| json!(name));
        let text = format!("[{{{one}: {{{other}: {one}}}, {other}: 1}}]");
        prop_assert_eq!(parse_json(text.as_bytes()).is_ok(), one != other);
    }

    #[test]
    fn wildcards_match_as_a_regular_expression_does(
        pattern in r"((\*\*|[ab*]{1,3})/){0,2}[ab]?\*[ab*]?(/[ab])?",
        key in "[ab]{1,3}(/[ab]{1,2}){0,3}",
    ) {
        let segment = |text: &str| if text == "**" { "(/[ab]+)*".to_owned() } else { format!("/{}", text.replace('*', "[ab]*")) };
        let regex = format!("^{}$", pattern.split('/').map(segment).collect::<String>());
        let expected = check(&json!({ "pattern": regex }), &json!(format!("/{key}"))).is_ok();
        let pattern = KeyPattern(pattern.parse().unwrap());
        prop_assert_eq!(pattern.matches(&key.parse().unwrap()), expected);
        prop_assert!(!expected || key.starts_with(pattern.prefix().as_str()));
    }
}
