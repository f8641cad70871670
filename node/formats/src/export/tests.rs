use kvs_client::Value;
use proptest::prelude::*;
use serde_json::{Value as Json, json};

use super::*;
use crate::import;

fn document(syntax: Syntax, keys: &[(&str, &str)]) -> String {
    let mut document = Document::new(Vec::new(), syntax);
    for (name, value) in keys {
        document.add(name, (*value).to_owned()).unwrap();
    }
    String::from_utf8(document.finish().unwrap()).unwrap()
}

const KEYS: [(&str, &str); 6] = [
    ("db", r#""main""#),
    ("db/host", r#""db.example.org""#),
    ("db/ports/tcp", "[5432, {\"a\": 1e400, \"b\": [\"yes\"]}]"),
    ("db-2", "{}"),
    ("text", r#""one\n\n  two\n""#),
    ("version", r#""1.10""#),
];

#[test]
fn keys_become_one_yaml_document() {
    let expected = r#"db:
  "": main
  host: db.example.org
  ports:
    tcp:
      - 5432
      - a: 1e400
        b:
          - "yes"
db-2: {}
text: |
  one

    two
version: "1.10"
"#;
    assert_eq!(document(Syntax::Yaml, &KEYS), expected);
    assert_eq!(document(Syntax::Yaml, &[("", "1.10")]), "1.10\n");
    assert_eq!(document(Syntax::Yaml, &[]), "{}\n");
}

#[test]
fn keys_become_one_json_document() {
    let written = document(Syntax::Json, &KEYS);
    let lines = "{\n  \"db\": {\n    \"\": \"main\",\n    \"host\": \"db.example.org\",\n    \"ports\": {\n";
    assert!(written.starts_with(lines), "{written}");
    assert!(
        written.contains("1e400") && written.ends_with("\"version\": \"1.10\"\n}\n"),
        "{written}"
    );
    assert_eq!(document(Syntax::Json, &[("", "{\"a\":0.10}")]), "{\n  \"a\": 0.10\n}\n");
}

/// JSON whose strings look like anything in YAML.
fn any_json() -> impl Strategy<Value = Json> {
    let text = prop_oneof![
        "[ -~\n\t]{0,12}",
        any::<String>(),
        "(yes|No|~|null|1e3|0x1f|- a|a: b|#|\\||.inf|<<|\n| )*"
    ];
    let leaf = prop_oneof![
        Just(Json::Null),
        any::<bool>().prop_map(Json::from),
        any::<i64>().prop_map(Json::from),
        text.clone().prop_map(Json::from),
    ];
    leaf.prop_recursive(4, 32, 5, move |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..5).prop_map(Json::from),
            proptest::collection::btree_map(text.clone(), inner, 0..5)
                .prop_map(|members| members.into_iter().collect()),
        ]
    })
}

proptest! {
    #[test]
    fn exported_yaml_is_read_back(value in any_json()) {
        let written = document::yaml(&value.to_string());
        let read = import::Syntax::Yaml.convert(&written, 0).unwrap();
        let read: Json = serde_json::from_str(read.get()).unwrap();
        prop_assert_eq!(read, value, "{}", written);
    }
}

#[test]
fn variables_have_valid_names_and_quotes() {
    let mut variables = Variables::default();
    let mut line = |key: &str, value: Json| variables.line(key, &Value::json(&value).unwrap());
    assert_eq!(line("db/host", json!("a.b")).unwrap(), "DB_HOST=a.b\n");
    assert_eq!(line("max.size", json!(1.5)).unwrap(), "MAX_SIZE=1.5\n");
    assert_eq!(line("a", json!("x # $HOME")).unwrap(), "A='x # $HOME'\n");
    assert_eq!(line("b", json!("it's\nso")).unwrap(), "B=\"it's\nso\"\n");
    assert!(line("random", json!("a[$(id)]")).unwrap_err().contains("as a command"));
    assert!(line("ps1", json!(r"\044(id)")).unwrap_err().contains("as a command"));
    assert_eq!(line("prompt", json!("It is $5.")).unwrap(), "PROMPT='It is $5.'\n");
    assert_eq!(line("db-host", json!("")), Err("db/host is DB_HOST already".to_owned()));
    for wrong in ["1st", "ü", ""] {
        assert!(line(wrong, json!(1)).unwrap_err().contains("name of a variable"), "{wrong}");
    }
}

#[test]
fn without_a_dialect_a_value_on_which_readers_disagree_is_written_with_a_warning() {
    for (text, quoted) in [
        ("it's $5", r#""it's \$5""#),
        ("{\"O'Brien\":\n1}", "\"{\\\"O'Brien\\\":\n1}\""),
        ("${HOME} `id`", "'${HOME} `id`'"),
        (r"a\\b", r#""a\\\\b""#),
        ("a\rb", r#""a\rb""#),
    ] {
        let mut variables = Variables::default();
        let line = variables.line("a", &Value::bytes("text/plain", text));
        assert_eq!(line, Ok(format!("A={quoted}\n")));
        assert!(variables.warning().is_some_and(|warning| warning.contains("--dialect")), "{text}");
    }
    let mut variables = Variables::default();
    let refused = variables.line("a", &Value::bytes("text/plain", "it's `id`"));
    assert!(refused.unwrap_err().contains("--dialect"));
    let json = serde_json::value::RawValue::from_string("{\n  \"a\": 1\n}".to_owned()).unwrap();
    assert_eq!(variables.line("b", &Value::Json(json)).unwrap(), "B='{\"a\":1}'\n");
    assert_eq!(variables.warning(), None);
}

#[test]
fn each_dialect_has_its_own_quotes() {
    let line = |dialect, text: &str| {
        Variables::new(Some(dialect)).line("a", &Value::bytes("text/plain", text.to_owned()))
    };
    for (dialect, text, quoted) in [
        (Dialect::Sh, "it's `id`", r"'it'\''s `id`'"),
        (Dialect::Compose, "it's \"$5\"\r\\", r#""it's \"\$5\"\r\\""#),
        (Dialect::Python, "it's $5 ${A}\\", r#""it's $5 ${:-$}{A}\\${:-}""#),
        (Dialect::Node, "it's $5\r", r#""it's $5\r""#),
        (Dialect::Node, "it's \"a\"", "`it's \"a\"`"),
        (Dialect::Node, "\u{c}", "'\u{c}'"),
    ] {
        assert_eq!(line(dialect, text), Ok(format!("A={quoted}\n")));
    }
    assert!(line(Dialect::Node, "'\"`").unwrap_err().contains("node cannot quote"));
}

fn item(name: &str, value: &'static str) -> TreeItem {
    TreeItem {
        key: format!("shop/{name}"),
        uuid: uuid::Uuid::nil(),
        timestamp: 1_700_000_000_000,
        expires: None,
        value: Value::bytes("text/plain", value),
    }
}

#[test]
fn an_archive_has_no_name_that_leads_elsewhere() {
    let mut archive = Archive::default();
    for name in [r"a\..\..\b", "C:x", "a/.. /b", "a/nul.txt", "COM1", &"l".repeat(256)] {
        let reason = archive.add(name, item(name, "1")).unwrap().unwrap_err();
        assert!(reason.starts_with(&format!("shop/{name}: ")), "{reason}");
    }
    for name in [".hidden", "console", "host:80"] {
        archive.add(name, item(name, "1")).unwrap().unwrap();
    }
    let mut zip = zip::ZipArchive::new(io::Cursor::new(archive.finish().unwrap())).unwrap();
    assert_eq!(zip.len(), 4);
    assert_eq!(io::read_to_string(zip.by_name(VERBATIM_LIST).unwrap()).unwrap(), ".hidden\n");
}

#[test]
fn an_archive_has_a_file_for_each_key() {
    let mut archive = Archive::default();
    for (name, value) in [("", "0"), ("a", "1"), ("a-b", "2"), ("c", "3"), ("c/ü/d", "4")] {
        archive.add(name, item(name, value)).unwrap().unwrap();
    }
    let mut zip = zip::ZipArchive::new(io::Cursor::new(archive.finish().unwrap())).unwrap();
    let mut files = Vec::new();
    for at in 0..zip.len() {
        let mut file = zip.by_index(at).unwrap();
        let text = io::read_to_string(&mut file).unwrap();
        assert_eq!(file.last_modified().unwrap().to_string(), "2023-11-14 22:13:20");
        files.push(format!("{} {text}", file.name().unwrap()));
    }
    assert_eq!(files, ["_ 0", "a 1", "a-b 2", "c/_ 3", "c/ü/d 4"]);
}

#[test]
fn aliases_that_multiply_a_value_are_not_expanded_for_an_export() {
    let yaml = |aliases| format!("a: &a {}\nb: [{}]\n", "x".repeat(1_000), "*a,".repeat(aliases));
    assert!(!needs_verbatim("a.yaml", yaml(10).as_bytes()));
    assert!(needs_verbatim("a.yaml", yaml(100).as_bytes()));
}
