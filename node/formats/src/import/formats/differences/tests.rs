use proptest::prelude::*;

use super::Difference::*;
use super::*;

fn check(format: Format, text: &str, expected: &[(Difference, u64)]) {
    let notice = |(difference, line): &(Difference, u64)| (difference.cause().to_owned(), *line);
    let found = differences(format, text, References::Unstated);
    let found: Vec<_> = found.into_iter().map(|it| (it.cause, it.place.line)).collect();
    assert_eq!(found, expected.iter().map(notice).collect::<Vec<_>>(), "{text}");
}

#[test]
fn a_scalar_on_which_readers_disagree_gets_a_notice_unless_it_is_quoted() {
    for (difference, scalars) in [
        (OldBoolean, "yes No ON off"),
        (Letter, "y N"),
        (
            NumberAsText,
            "0644 089 01.5 1_000 0b11 0X1F 22:22 -1:30:00.5 .inf -.Inf .NaN 52918e73061",
        ),
        (TextAsNumber, "1e3 1.5e3 1e-5 -.5 0o17 -0x1F 0x9f86d081884c7d659a2feaa0c55ad015"),
        (FinalPoint, "9. +12. -0."),
        (Date, "2024-02-09 2024-2-9T10:00:00Z"),
    ] {
        for scalar in scalars.split(' ') {
            check(Format::Yaml, &format!("a: 1\nb: [{scalar}]"), &[(difference, 2)]);
            check(Format::Yaml, &format!("{scalar}: 1"), &[(Name, 1)]);
            check(Format::Yaml, &format!("'{scalar}': \"{scalar}\"\nb: !!str {scalar}"), &[]);
        }
    }
}

#[test]
fn ordinary_yaml_gets_no_notice() {
    let scalars = "0 -1 +1 1.10 .5 1.0e+3 0x1F true ~ yEs 1.2.3 10.0.0.1 8080:80 09:00 512Mi _1 1e e1 - . 2024-02-09-rc1";
    for scalar in scalars.split(' ') {
        check(Format::Yaml, &format!("a: [{scalar}]  # on\n404: |\n  no\ntrue: !!int 1"), &[]);
    }
}

#[test]
fn the_structure_of_yaml_gets_a_notice_only_where_it_changes_a_value() {
    for (text, expected) in [
        ("b:\n  <<: *a\n  p: 2", &[][..]),
        ("b:\n  q: 2\n  <<: *a", &[]),
        ("b:\n  p: 2\n  <<: *a", &[(MergeOrder, 4)]),
        ("b:\n  <<: *a\n  <<:\n    p: 2", &[(MergeOrder, 4)]),
        ("1.10: b", &[(Name, 2)]),
        ("b: &b 1.10\n*b : c", &[(Name, 3)]),
        ("b: !!bool 1", &[(Tag, 2)]),
        ("b: &b 1.\n*b : c", &[(FinalPoint, 2), (Name, 3)]),
        ("-1: b", &[(Name, 2)]),
        ("!!binary true: 1", &[(Name, 2)]),
        ("b: 'c\u{85}d'", &[(LineBreak, 2)]),
        ("b: |\n  c", &[(OpenBlock, 3)]),
        ("b: [é:, d]", &[(Indicator, 2)]),
        ("b: [c, ?d]", &[(Indicator, 2)]),
        ("b: ?c\nd: {e: , f:g}", &[]),
        ("b: 'c \n  d'", &[(TrailingSpace, 2)]),
        ("b: 'c\n  \n  d' \n", &[]),
        ("b: \"c\\\n  \n  d\"", &[(EscapedBreak, 2)]),
        ("b: \"c\\\n  \"", &[]),
        ("b: \"c\\\\\n\n  d\"", &[]),
        ("b: 'c\\\n\n  d'", &[]),
        ("b: |\n  c\n", &[]),
        ("b: >-\n  c", &[]),
        ("b: |\n  c\nd: c", &[]),
        ("b: |\n  c\n# c", &[]),
    ] {
        check(Format::Yaml, &format!("a: &a {{p: 1}}\n{text}"), expected);
    }
}

#[test]
fn one_notice_lists_all_lines_of_a_cause() {
    let text = "a: on\nb: 1\nc: no\nd: no\ne: no\nf: 0644\ng: off\n";
    let notices = differences(Format::Yaml, text, References::Unstated);
    let places: Vec<_> = notices.iter().map(|it| it.place.parts()[1].clone().unwrap()).collect();
    assert_eq!(places, ["lines 1, 3 to 5 and 7", "line 6"]);
}

#[test]
fn variables_get_a_notice_where_their_readers_disagree() {
    for (difference, values) in [
        (Some(Reference), &["${a}", "\"x${B:-1}\"", "'${a}'", "$a/b"][..]),
        (Some(Dollar), &["$HOME/b", "\"$$2y\""]),
        (Some(Backslash), &[r#""\$""#, r#""\'""#, r"'\\'", r"'a'\''b'"]),
        (Some(Space), &["a\u{a0}#b"]),
        (None, &["pa$word", "5$", "${", "'$a$$'", "b # ${a}", r"C:\\a", r#""\\\n""#]),
    ] {
        for value in values {
            let expected = difference.map(|it| (it, 3));
            check(Format::Env, &format!("a='1\r\n2'\rb={value}"), expected.as_slice());
        }
    }
    for references in [References::Kept, References::Expanded] {
        assert_eq!(differences(Format::Env, "a=1\nb=${a}$a\nc='${a}'", references), []);
    }
    let properties = "# é\na=\\u00e9\\\n#é\nb[]=1,2\n#---\n#----\nc[0]=${a}";
    check(Format::Properties, properties, &[(Latin1, 3), (ShortList, 4), (Documents, 5)]);
}

#[test]
fn a_property_that_does_not_stay_text_gets_a_notice() {
    for value in [r#"{"a":1}"#, "[1]", "null"] {
        check(Format::Properties, &format!("a=1.50\nb={value}"), &[(Json, 2)]);
    }
    check(Format::Properties, "a=true\nb={0} items\nc=[a]\nd=none\ne=\"f\"", &[]);
}

#[test]
fn a_value_that_a_config_server_would_decrypt_gets_a_notice() {
    check(Format::Yaml, "# a: '{cipher}35'\nb: '{cipher}35'\nc: 1 # {cipher}", &[(Cipher, 2)]);
    check(Format::Properties, "#a={cipher}35\nb={cipher}35", &[(Cipher, 2)]);
}

proptest! {
    #[test]
    fn a_notice_names_a_line_of_the_file_and_no_value(
        text in r#"(a|b: |\n|\r|=|- |0|1|\.|e|_|:|no|'|"|\\|\$|\{|\}|é|\u{85}|&a |\*a |<<: |!!int |\[\]){0,12}"#,
    ) {
        for format in [Format::Yaml, Format::Env, Format::Properties] {
            for notice in differences(format, &text, References::Unstated) {
                let lines = text.split(['\n', '\r']).count() as u64 + 1;
                prop_assert!((1..=lines).contains(&notice.place.line) && notice.value.is_none());
            }
        }
    }
}
