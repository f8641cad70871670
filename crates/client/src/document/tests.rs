#![expect(dead_code, reason = "the tests read most fields through `Debug`")]

use std::fmt::Debug;

use proptest::prelude::*;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::json;

use super::*;

fn text(text: &str) -> Value {
    Value::bytes("application/octet-stream", text.to_owned())
}

fn raw(json: &str) -> Value {
    Value::Json(RawValue::from_string(json.to_owned()).expect("JSON"))
}

fn show<T: Debug>(result: Result<T, DecodeError>) -> String {
    result.map_or_else(|error| error.to_string(), |value| format!("{value:?}"))
}

fn of_keys<T: DeserializeOwned>(values: &[(&str, Value)]) -> Result<T, DecodeError> {
    let values = values.iter().map(|(name, value)| (*name, value));
    Document::assemble(values)?.expect("values").convert()
}

fn of_texts<T: DeserializeOwned + Debug>(texts: &[(&str, &str)]) -> String {
    show(of_keys::<T>(&texts.iter().map(|(name, it)| (*name, text(it))).collect::<Vec<_>>()))
}

#[derive(Debug, Deserialize)]
struct Port(u16);

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Retry {
    Never,
    Times(u8),
    Every { seconds: f32 },
}

#[derive(Debug, Deserialize)]
struct Database {
    password: String,
    port: u16,
    tls: bool,
}

#[test]
fn text_is_parsed_only_where_the_type_has_no_string() {
    assert_eq!(show(text(" 5432\n").decode::<Option<Port>>()), "Some(Port(5432))");
    assert_eq!(show(text("FALSE").decode::<bool>()), "false");
    assert_eq!(show(text("0.50").decode::<f64>()), "0.5");
    assert_eq!(show(text(r#"{"7": ["a"]}"#).decode::<BTreeMap<u8, Vec<char>>>()), "{7: ['a']}");
    for unchanged in ["5432", "true", "null", "\"a\"", " a\n"] {
        assert_eq!(text(unchanged).decode::<Option<String>>().ok(), Some(Some(unchanged.into())));
    }
    assert_eq!(show(raw("\"5432\"").decode::<u16>()), "expected u16, found a string");
}

#[test]
fn enums_take_text_as_their_name_and_as_their_content() {
    assert_eq!(of_texts::<Retry>(&[("", "never\n")]), "Never");
    assert_eq!(of_texts::<Retry>(&[("", r#"{"times": 3}"#)]), "Times(3)");
    assert_eq!(of_texts::<Retry>(&[("every/seconds", "1.5")]), "Every { seconds: 1.5 }");
    assert_eq!(of_texts::<Retry>(&[("times", "x")]), "times: expected u8, found a string");
    assert_eq!(of_texts::<Retry>(&[("", "secret")]), "expected one of never, times, every");
}

#[test]
fn text_is_parsed_also_where_serde_buffers_it() {
    #[derive(Debug, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        db: Database,
    }
    #[derive(Debug, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Sql(Database),
    }
    #[derive(Debug, Deserialize)]
    #[serde(untagged)]
    enum Limit {
        Count(u32),
        Off(bool),
    }
    let texts = [("kind", "Sql"), ("password", "5432"), ("port", "5432"), ("tls", "True")];
    let db = r#"Database { password: "5432", port: 5432, tls: true }"#;
    assert_eq!(of_texts::<Flat>(&texts), format!("Flat {{ db: {db} }}"));
    assert_eq!(of_texts::<Tagged>(&texts), format!("Sql({db})"));
    let limits = of_texts::<BTreeMap<char, Limit>>(&[("a", "7"), ("b", "false")]);
    assert_eq!(limits, "{'a': Count(7), 'b': Off(false)}");
    let wrong = [("password", "a"), ("port", "secret"), ("tls", "true")];
    assert_eq!(of_texts::<Flat>(&wrong), "port: expected u16, found a string");
}

#[test]
fn integers_keep_all_their_digits() {
    for value in [raw, text] {
        assert_eq!(value(&u64::MAX.to_string()).decode().ok(), Some(u64::MAX));
        assert_eq!(value(&i64::MIN.to_string()).decode().ok(), Some(i64::MIN));
        assert_eq!(value(&u128::MAX.to_string()).decode().ok(), Some(u128::MAX));
        assert_eq!(value(&i128::MIN.to_string()).decode().ok(), Some(i128::MIN));
        assert!(value("18446744073709551616").decode::<u64>().is_err());
        assert_eq!(show(value("1e400").decode::<f64>()), "the number is out of range");
    }
    let unparsed = raw("[1.10, 1e400]").decode::<Vec<Box<RawValue>>>().expect("a list");
    assert_eq!(unparsed.iter().map(|json| json.get()).collect::<Vec<_>>(), ["1.10", "1e400"]);
}

#[test]
fn bytes_are_a_list_of_bytes_and_of_nothing_else() {
    assert_eq!(show(text("a\0").decode::<Vec<u8>>()), "[97, 0]");
    assert_eq!(show(text("ab").decode::<[u8; 2]>()), "[97, 98]");
    assert_eq!(show(text("ab").decode::<Bytes>()), "b\"ab\"");
    assert!(text("a\0").decode::<String>().is_err());
    assert!(text("80,443").decode::<Vec<u16>>().is_err());
    assert!(text("").decode::<Vec<String>>().is_err());
}

#[test]
fn deeper_keys_win_and_replace_what_is_no_object() {
    let values = [
        ("db/port", raw("2")),
        ("", raw(r#"{"db": {"port": 1, "a": 1}, "b": 1}"#)),
        ("b/c", text("3")),
    ];
    assert_eq!(of_keys(&values).ok(), Some(json!({"db": {"port": 2, "a": 1}, "b": {"c": "3"}})));
    let values =
        [("", raw(r#"{"a": {"z": 1}}"#)), ("a", raw("1")), ("a-b", raw("1")), ("a/b", raw("1"))];
    assert_eq!(of_keys(&values).ok(), Some(json!({"a": {"z": 1, "b": 1}, "a-b": 1})));
    assert_eq!(of_keys(&[("", raw("[1]")), ("a", raw("1"))]).ok(), Some(json!({"a": 1})));
}

#[test]
fn an_object_in_text_is_merged_and_otherwise_stays_text() {
    let values =
        [("", text("\u{feff}{\"a\": {\"x\": 1}}")), ("a", text(r#"{"y": 1}"#)), ("b", text("{}"))];
    assert_eq!(of_keys(&values).ok(), Some(json!({"a": {"x": 1, "y": 1}, "b": "{}"})));
}

#[test]
fn a_whole_number_or_boolean_fits_a_string_also_where_serde_buffers_it() {
    #[derive(Debug, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        db: Database,
    }
    #[derive(Debug, Deserialize)]
    #[serde(untagged)]
    enum Union<T> {
        Name(String),
        Other(T),
    }
    for json in ["5432", "1.10", "-0", "-7", "123456789012345678901234567890", "true"] {
        assert_eq!(raw(json).decode::<String>().ok().as_deref(), Some(json));
        let values = [("password", raw(json)), ("port", raw("5432")), ("tls", raw("true"))];
        assert_eq!(of_keys(&values).map(|it: Flat| it.db.password).ok().as_deref(), Some(json));
    }
    assert_eq!(show(raw("5").decode::<Union<u8>>()), "Other(5)");
    assert_eq!(show(raw("5").decode::<Union<bool>>()), "Name(\"5\")");
    assert_eq!(show(raw("5").decode::<Vec<u8>>()), "expected a sequence, found an integer");
    assert!(raw("null").decode::<String>().is_err());
}

#[test]
fn only_the_names_at_the_top_of_defaults_are_expanded() {
    let defaults = json!({"db": {"a": 1}, "db/b": 2, "/api": 3, "types": {"text/html": 4}});
    let expanded = Document::of_defaults(&defaults).and_then(Document::convert);
    assert_eq!(
        expanded.ok(),
        Some(json!({"db": {"a": 1, "b": 2}, "/api": 3, "types": {"text/html": 4}}))
    );
}

#[test]
fn an_error_has_the_path_and_no_value() {
    for (json, expected) in [
        (r#"[{"password": "secret", "port": 1}]"#, "0/tls: the field is missing"),
        (r#"[{"port": 70000}]"#, "0/port: expected u16, found an invalid value"),
        (r#"[{"password": 1234}]"#, "0/password: expected a string, found an integer"),
        (r#"[["secret", 1, true]]"#, "0: expected struct Database, found a list"),
    ] {
        assert_eq!(show(raw(json).decode::<Vec<Database>>()), expected);
    }
}

#[test]
fn values_are_removed_from_the_messages_of_a_type() {
    #[derive(Debug, Deserialize)]
    #[serde(try_from = "(String, f64)")]
    struct Refusing;
    impl TryFrom<(String, f64)> for Refusing {
        type Error = String;

        fn try_from((url, ratio): (String, f64)) -> Result<Self, String> {
            Err(format!("<{url}> has the password {:?}, and {ratio} is not below 10", &url[4..]))
        }
    }
    for value in [raw, text] {
        let error = show(value(r#"["ann:pä\"ss", 1.0]"#).decode::<Refusing>());
        assert_eq!(error, "<…> has the password \"…\", and … is not below 10");
    }
}

#[test]
fn nesting_is_limited() {
    let nested = |depth| raw(&format!("{}1{}", "[".repeat(depth), "]".repeat(depth)));
    assert!(nested(MAX_DEPTH).decode::<serde_json::Value>().is_ok());
    for depth in [MAX_DEPTH + 1, 10_000] {
        assert_eq!(show(nested(depth).decode::<()>()), "the value has more than 128 levels");
    }
}

fn any_json() -> impl Strategy<Value = serde_json::Value> {
    let leaf = prop_oneof![
        any::<Option<bool>>().prop_map(|it| json!(it)),
        any::<i64>().prop_map(|it| json!(it)),
        any::<u64>().prop_map(|it| json!(it)),
        any::<f64>().prop_map(|it| json!(it)),
        any::<String>().prop_map(|it| json!(it)),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(|it| json!(it)),
            prop::collection::btree_map("[a\"/ä]{0,2}", inner, 0..4).prop_map(|it| json!(it)),
        ]
    })
}

proptest! {
    #[test]
    fn json_is_decoded_as_it_was_written(json in any_json()) {
        prop_assert_eq!(raw(&format!("{json:#}")).decode().ok(), Some(json.clone()));
        prop_assert_eq!(text(&format!(" [{json}]\n")).decode().ok(), Some(vec![json]));
    }

    #[test]
    fn any_text_is_a_string_and_a_number_only_if_it_is_one_in_json(any in "[-0-9 .e\"\\[\\]{}tn]{0,5}") {
        prop_assert_eq!(text(&any).decode().ok(), Some(any.clone()));
        prop_assert_eq!(text(&any).decode::<f64>().is_ok(), serde_json::from_str::<f64>(&any).is_ok());
    }
}
