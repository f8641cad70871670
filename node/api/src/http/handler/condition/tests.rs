use kvs_core::VersionId;

use super::*;

const A: &str = "00000000-0000-0000-0000-00000000000a";
const B: &str = "00000000-0000-0000-0000-00000000000b";

fn id(text: &str) -> VersionId {
    text.parse().unwrap()
}

#[test]
fn lists_and_stars_are_conditions() {
    let all = format!("\"{A}\" ,, \"{B}\", W/\"{B}\", \"of, another store\"");
    assert_eq!(parse(None, None).unwrap(), Condition::Always);
    assert_eq!(parse(Some(" * "), None).unwrap(), Condition::Present);
    assert_eq!(parse(None, Some("*")).unwrap(), Condition::Absent);
    assert_eq!(parse(Some(&all), None).unwrap(), Condition::Is(vec![id(A), id(B)]));
    assert_eq!(parse(None, Some(&all)).unwrap(), Condition::IsNot(vec![id(A), id(B), id(B)]));
}

#[test]
fn two_headers_are_two_conditions() {
    let both = Condition::All(vec![Condition::Present, Condition::IsNot(vec![id(A)])]);
    assert_eq!(parse(Some("*"), Some(&format!("\"{A}\""))).unwrap(), both);
}

#[test]
fn what_is_no_tag_is_refused() {
    for text in ["", ",", "**", "x", A] {
        assert!(parse(Some(text), None).is_err(), "{text}");
        assert!(parse(None, Some(text)).is_err(), "{text}");
    }
}

#[test]
fn several_lines_are_one_list() {
    let mut headers = HeaderMap::new();
    headers.append(IF_MATCH, "\"a\"".parse().unwrap());
    headers.append(IF_MATCH, "\"b\"".parse().unwrap());
    assert_eq!(list(&headers, IF_MATCH).as_deref(), Some("\"a\",\"b\""));
}
