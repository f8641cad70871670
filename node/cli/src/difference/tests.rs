use proptest::prelude::*;

use super::*;

fn json(text: &str) -> Value {
    Value::Json(RawValue::from_string(text.to_owned()).unwrap())
}

fn typed(content_type: &str, text: &str) -> Value {
    Value::bytes(content_type, text.to_owned())
}

fn plain(text: &str) -> Value {
    typed("text/plain", text)
}

fn lines(old: &Value, new: &Value) -> Vec<String> {
    between("key", old, new, Reveal::All).lines()
}

#[test]
fn json_differs_by_path_with_exact_numbers() {
    let old =
        json(r#"{"limit":20,"id":9007199254740992,"a b":{"c":1.10},"gone":[1],"s":"\u00e9"}"#);
    let new = json(r#"{"limit":50,"id":9007199254740993,"a b":{"c":1.1},"new":null,"s":"é"}"#);
    let expected = [
        r#"."a b".c: 1.10 -> 1.1"#,
        ".gone: removed [1]",
        ".id: 9007199254740992 -> 9007199254740993",
        ".limit: 20 -> 50",
        ".new: added null",
    ];
    assert_eq!(lines(&old, &new), expected);
    assert_eq!(lines(&json("80"), &json("\"80\"")), ["80 -> \"80\""]);
}

#[test]
fn an_insertion_does_not_change_later_elements() {
    let (old, new) = (json(r#"[1,2,{"a":1,"b":2},4]"#), json(r#"[0,1,2,{"a":1,"b":3},4]"#));
    assert_eq!(lines(&old, &new), [".[0]: added 0", ".[3].b: 2 -> 3"]);
}

#[test]
fn stored_documents_differ_by_path_or_only_in_form() {
    let yaml = |text| typed("application/yaml", text);
    let toml = |text| typed("application/toml; charset=utf-8", text);
    assert_eq!(lines(&yaml("a: {b: 1}"), &yaml("# c\na:\n  b: 2\n")), [".a.b: 1 -> 2"]);
    assert_eq!(lines(&toml("[a]\nb = 1"), &toml("a.b = 2")), [".a.b: 1 -> 2"]);
    assert_eq!(lines(&yaml("a: 1"), &yaml("a: 1 # one")), [Change::Formatting.to_string()]);
    let retyped = "content type: text/plain -> application/yaml";
    assert_eq!(lines(&plain("a: 1"), &yaml("a: 1")), [retyped]);
    assert_eq!(lines(&plain("a: 1"), &yaml("a: 2")), [retyped, ".a: 1 -> 2"]);
    assert_eq!(
        lines(&yaml("a: !Ref b"), &yaml("a: !Sub b")),
        [r#"line 1: "a: !Ref b" -> "a: !Sub b""#]
    );
}

#[test]
fn text_differs_by_line_and_other_bytes_by_size() {
    let expected = [r#"line 1: removed "a""#, r#"line 2: "c" -> "c\t""#];
    assert_eq!(lines(&plain("a\nb\nc\n"), &plain("b\nc\t\n")), expected);
    assert_eq!(lines(&plain("a\nb"), &plain("a\r\nb\r\n")), [Change::LineEndings.to_string()]);
    assert_eq!(lines(&plain("\0a"), &plain("\0b")), ["2 bytes -> 2 other bytes"]);
}

#[test]
fn long_values_are_cut_around_their_difference() {
    let text = |middle| json(&format!("\"{0}{middle}{0}\"", "é".repeat(500)));
    let context = "é".repeat(20);
    assert_eq!(
        lines(&text(1), &text(2)),
        [format!("…{context}1{context}… -> …{context}2{context}…")]
    );
}

#[test]
fn the_data_of_a_split_kubernetes_secret_is_hidden_but_words_are_not() {
    let is_shown = |text: &&str| {
        let value = json(&format!("{text:?}"));
        let changed = between("db/data/admin", &json("1"), &value, Reveal::ExceptSecrets);
        let shown = preview("db/data/admin", &value, Reveal::ExceptSecrets).contains(text);
        assert_eq!(changed.lines().concat().contains(text), shown, "{text}");
        shown
    };
    assert_eq!(["cHc=", "aHVudGVy", "/+8A/w=="].into_iter().find(is_shown), None);
    assert!(["main", "database", "Frankfurt123", "a=b"].iter().all(is_shown));
}

#[test]
fn secrets_are_hidden_wherever_they_are() {
    for name in
        ["db/password", "apiKey", "GITHUB_TOKEN", "secrets/a", "PGPASSWORD", "private-key.pem"]
    {
        assert!(looks_secret(name), "{name}");
    }
    for name in ["bypass", "shop/key", "secretary", "tokenizer", "cache_key"] {
        assert!(!looks_secret(name), "{name}");
    }
    for (key, value) in [
        ("db/password", plain("s3cr3t")),
        ("a", json(r#"{"db":[{"password":"s3cr3t"}]}"#)),
        ("a", json(r#"{"env":[{"name":"API_KEY","value":"s3cr3t"}]}"#)),
        ("a", json(r#"{"url":"postgres://ann:s3cr3t@db/a"}"#)),
        ("a", typed("application/yaml", "token: s3cr3t")),
        ("a", typed("application/yaml", "kind: Secret\ndata: {admin: s3cr3t}")),
        ("a", plain("admin: s3cr3t\nkind: Secret")),
        ("a", plain("A=1\nPASSWORD=s3cr3t")),
        ("a", plain("-----BEGIN PRIVATE KEY-----\ns3cr3t")),
    ] {
        let changed = String::from_utf8_lossy(value.as_bytes()).replace("s3cr3t", "s3cr3t2");
        let others = [typed(value.content_type(), &changed), json("{}"), plain("a b")];
        for reveal in [Reveal::All, Reveal::ExceptSecrets, Reveal::Nothing] {
            let shown =
                others.iter().map(|other| between(key, &value, other, reveal).lines().concat());
            let full = |other| compare(key, [&value, other], reveal, Extent::Full).lines().concat();
            let new = [summary(key, &value, reveal), added(key, &value, reveal, Extent::Full)];
            for shown in shown.chain(others.iter().map(full)).chain(new) {
                assert_eq!(shown.contains("s3cr3t"), reveal == Reveal::All, "{shown}");
            }
        }
    }
    let (old, new) = (json(r#"{"a":1,"token":1}"#), json(r#"{"a":2,"token":2}"#));
    let shown = between("a", &old, &new, Reveal::ExceptSecrets).lines();
    assert_eq!(shown, [".a: 1 -> 2", ".token: (hidden) -> (hidden)"]);
}

/// Without the limits, the first would take many minutes, and the second would overflow the stack.
#[test]
fn large_and_deep_values_have_short_differences() {
    let numbers =
        |from| (from..from + 200_000).map(|number: u32| number.to_string()).collect::<Vec<_>>();
    let (old, new) = (plain(&numbers(0).join("\n")), plain(&numbers(200_000).join("\n")));
    let difference = between("key", &old, &new, Reveal::All);
    assert_eq!(
        (difference.changes.len(), difference.omitted),
        (MAX_CHANGES, 200_000 - MAX_CHANGES)
    );
    let nested = |leaf| json(&format!("{}{leaf}{}", "[".repeat(20_000), "]".repeat(20_000)));
    assert!(lines(&nested(1), &nested(2)).concat().contains("[2]"));
}

fn any_value() -> impl Strategy<Value = Value> {
    let types = prop::sample::select(vec![JSON_CONTENT_TYPE, "application/yaml", "text/plain"]);
    let text = "[1a\"\\[\\],: \r\n\u{1b}\u{202e}é]{0,6}|\"[aé\u{9b}]{70,100}\"";
    (types, text).prop_map(|(content_type, text)| typed(content_type, &text))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn each_difference_is_visible_and_printable(old in any_value(), new in any_value()) {
        let difference = between("key", &old, &new, Reveal::All);
        prop_assert_eq!(difference.changes.is_empty(), is_same(&old, &new));
        for change in &difference.changes {
            if let Change::Field { old, new, .. } | Change::Line { old, new, .. } = change {
                prop_assert_ne!(old, new);
            }
            prop_assert!(!change.to_string().contains(|c: char| c.is_control() || c == '\u{202e}'), "{:?}", change);
        }
    }
}
