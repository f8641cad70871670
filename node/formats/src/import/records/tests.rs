use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

fn read(text: &[u8]) -> Vec<RawRecord> {
    let mut records = Records::new(TextReader::new(text).unwrap());
    std::iter::from_fn(|| records.next().unwrap()).collect()
}

/// All records with their lines, none of which has an error.
fn texts(text: &str) -> Vec<(u64, String)> {
    read(text.as_bytes()).into_iter().map(|record| (record.line, record.text.unwrap())).collect()
}

fn lines<const N: usize>(expected: [(u64, &str); N]) -> Vec<(u64, String)> {
    expected.map(|(line, text)| (line, text.to_owned())).to_vec()
}

#[test]
fn records_are_found_in_lines_arrays_and_indented() {
    let three = [(1, "{\"a\": 1}"), (2, "{}"), (4, "{\"b\":\"]}{\\\"\"}")];
    assert_eq!(texts("{\"a\": 1}\r\n{}\n\n{\"b\":\"]}{\\\"\"}"), lines(three));
    assert_eq!(texts("[{\"a\": 1}\n,{},\n\n{\"b\":\"]}{\\\"\"}]\n"), lines(three));
    assert_eq!(texts("[{},{}][{}]{}{}"), lines([(1, "{}"); 5]));
    assert_eq!(
        texts("[\n  {\n    \"a\": [\n      {}\n    ]\n  }\n]"),
        lines([(2, "{\n    \"a\": [\n      {}\n    ]\n  }")])
    );
    assert_eq!(texts("{}\n,{},\n"), lines([(1, "{}"), (2, "{}")]));
    assert_eq!(texts("\n \n[]\n"), []);
}

#[test]
fn an_invalid_record_does_not_affect_the_next() {
    let end = (2, "{\"k\":1}");
    for wrong in [
        "nonsense, {",
        "\"text",
        "}",
        "{\"a\":1",
        "{\"a\":\"forgotten}",
        "{\"a\":[1,2}",
        "{\"a\":[1,2",
        "{\"a\":{\"b\":1}",
        "{\"a\":[{},{}",
    ] {
        for (before, after) in [("", ""), ("[", "]")] {
            let found = texts(&format!("{before}{wrong}\n{{\"k\":1}}{after}"));
            assert_eq!(
                found.last().map(|(line, text)| (*line, text.as_str())),
                Some(end),
                "{wrong}"
            );
            assert!(found.len() > 1, "{wrong}");
        }
    }
}

#[test]
fn a_truncated_array_is_an_error() {
    let records = read(b"\n[{},\n{}\n");
    assert_eq!(records.len(), 3);
    assert_eq!(records[2], RawRecord { line: 2, text: Err(ReadError::Unclosed(2)) });
}

#[test]
fn a_record_that_is_too_long_is_not_kept_in_memory() {
    let text = &b"{\"k\":1}\n{\"k\":10}\n{}"[..];
    let mut records = Records { max_length: 7, ..Records::new(TextReader::new(text).unwrap()) };
    let texts = [(); 3].map(|()| records.next().unwrap().unwrap().text);
    assert_eq!(texts, [Ok("{\"k\":1}".into()), Err(ReadError::TooLong(2)), Ok("{}".into())]);
    assert_eq!(records.read_bytes(Place::Line).unwrap().capacity(), 0);
}

/// With a search through all open brackets for each, this would not end.
#[test]
fn a_record_can_have_many_wrong_brackets() {
    // The second text is also an array without an end.
    for (open, wrong, count) in [("{\"a\":", "]", 1), ("[", "}", 2)] {
        let text = format!("{}{}", open.repeat(200_000), wrong.repeat(1_000_000));
        assert_eq!(read(text.as_bytes()).len(), count, "{open}");
    }
}

fn value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i32>().prop_map(Value::from),
        "[a{}\\[\\],:\"\\\\\n ü]{0,6}".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..4).prop_map(Value::from),
            btree_map("[a{\"]{0,2}", inner, 0..4).prop_map(|members| json!(members)),
        ]
    })
}

fn record() -> impl Strategy<Value = Value> {
    value().prop_map(|value| json!({ "data": value }))
}

/// The leaves of an object, down to a depth.
fn leaves(above: &str, value: &Value, depth: usize, found: &mut Vec<(String, Value)>) {
    let members = value.as_object().filter(|members| depth > 0 && !members.is_empty());
    let Some(members) = members else {
        found.push((above.strip_suffix('/').unwrap_or(above).to_owned(), value.clone()));
        return;
    };
    for (name, value) in members {
        leaves(&format!("{above}{name}/"), value, depth - 1, found);
    }
}

fn parsed(text: &str) -> Vec<Value> {
    texts(text).iter().map(|(_, text)| serde_json::from_str(text).unwrap()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(256)
    })]

    #[test]
    fn any_records_are_found_however_they_are_laid_out(records in vec(record(), 0..6)) {
        let array = Value::from(records.clone());
        let texts: Vec<_> = records.iter().map(Value::to_string).collect();
        let indented: Vec<_> = records.iter().map(|record| format!("{record:#}")).collect();
        let array_indented = format!("{array:#}");
        let flat: Vec<_> = array_indented.lines().map(str::trim_start).collect();
        for text in [
            texts.join("\n"),
            texts.concat(),
            indented.join("\n"),
            array.to_string(),
            flat.join("\n"),
            array_indented,
        ] {
            prop_assert_eq!(&parsed(&text), &records, "{}", text);
        }
    }

    #[test]
    fn the_members_of_an_object_are_found_down_to_a_depth(
        members in btree_map("[a{\"/]{0,2}", value(), 0..4),
        depth in 1_usize..4,
    ) {
        let object = json!(members);
        let mut expected = Vec::new();
        leaves("", &object, depth, &mut expected);
        for text in [object.to_string(), format!("{object:#}\n")] {
            let mut members = Members::new(TextReader::new(text.as_bytes()).unwrap(), depth);
            let found = std::iter::from_fn(|| members.next().unwrap());
            let found: Vec<_> = found
                .map(|member| (member.name.unwrap(), serde_json::from_str(member.value.unwrap().get()).unwrap()))
                .collect();
            prop_assert_eq!(&found, &expected, "{}", text);
        }
    }

    #[test]
    fn a_line_that_is_cut_off_anywhere_costs_at_most_itself_and_the_next(
        records in vec(record(), 3..8),
        broken in any::<prop::sample::Index>(),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut lines: Vec<String> = records.iter().map(Value::to_string).collect();
        let at = broken.index(lines.len());
        let ends: Vec<usize> = lines[at].char_indices().map(|(end, _)| end).collect();
        lines[at].truncate(ends[cut.index(ends.len())]);
        let found = texts(&lines.join("\n"));
        let others = records.iter().enumerate().filter(|(other, _)| *other != at && *other != at + 1);
        for (number, record) in others {
            let expected = (number as u64 + 1, record.to_string());
            prop_assert!(found.contains(&expected), "{:?} in {:?}", expected, found);
        }
    }

    #[test]
    fn any_bytes_come_to_an_end(bytes: Vec<u8>) {
        if let Ok(reader) = TextReader::new(&*bytes) {
            let mut records = Records::new(reader);
            let most = bytes.len() + 1;
            let count = std::iter::from_fn(|| records.next().ok().flatten()).take(most + 1).count();
            prop_assert!(count <= most);
        }
    }
}
