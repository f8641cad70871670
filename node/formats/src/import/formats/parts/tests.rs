use std::io::Cursor;

use proptest::prelude::*;

use super::*;
use crate::import::{Keys, Options, writes};

/// The entries of each selected part.
fn selected(format: Format, text: &str, names: &str) -> Result<Vec<String>, String> {
    let names: Vec<_> = names.split(' ').map(str::to_owned).collect();
    let parts =
        select(format, text, &names, &[], 1 << 20).map_err(|error| error.to_string())?.parts;
    let entries = parts.iter().flat_map(|part| {
        let text = TextReader::new(Cursor::new(part.text(text).into_owned())).unwrap();
        writes("a".to_owned(), format, text, &Options::default(), Keys::default()).filter_map(
            |item| {
                let Ok(Item::Entry(write)) = item else { panic!("{item:?}") };
                let record = part.narrow(write)?.record;
                Some(format!("{}={}", record.key, String::from_utf8_lossy(record.value.as_bytes())))
            },
        )
    });
    Ok(entries.collect())
}

#[test]
fn sections_come_in_the_order_of_their_names() {
    let toml = "title = 1\n[production]\nport = 2\n[default]\nport = 1\n[envs.test]\nport = 3\n";
    let ports = selected(Format::Toml, toml, "default production envs/test").unwrap();
    assert_eq!(ports, [1, 2, 3].map(|port| format!(r#"a={{"port":{port}}}"#)));
    let yaml = "---\ndefault: &all {port: 1}\ntest: {<<: *all}\nempty:\n";
    assert_eq!(selected(Format::Yaml, yaml, "test empty").unwrap(), [r#"a={"port":1}"#]);
    for (name, cause) in [("prod", "it has production, default, envs"), ("title", "not a section")]
    {
        assert!(selected(Format::Toml, toml, name).unwrap_err().contains(cause));
    }
}

#[test]
fn a_map_that_dynaconf_would_replace_gets_a_notice() {
    let lines = |toml: &str| {
        let found = select(Format::Toml, toml, &["a".into(), "b".into()], &[], 1 << 20).unwrap();
        found.notices.iter().map(|notice| notice.place.line).collect::<Vec<_>>()
    };
    let partial = "[a]\ndb = {host = 1, port = 1}\n[b]\ndb = {host = 2}\n";
    assert_eq!(lines(partial), [4]);
    assert!(lines(&partial.replace("host = 2", "host = 2, port = 2")).is_empty());
    assert!(lines(&format!("{partial}dynaconf_merge = true")).is_empty());
}

#[test]
fn documents_come_in_the_order_of_the_file_without_their_conditions() {
    let yaml = "a: 1\nspring.profiles.group: {live: [prod, eu]}\n\
                --- # Production\nspring: {config: {activate: {on-profile: prod}}, b: {}}\n\
                ---\nspring.config.activate.onProfile: ['!prod', other]\nc: 1\n\
                ---\nspring: {profiles: 'prod & (eu | us)'}\nd: 1\n\
                ---\ne: 1\n---\n";
    let middle = |names| {
        let all = selected(Format::Yaml, yaml, names).unwrap();
        assert!(all[0].starts_with(r#"a={"a":1,"#) && all.last().unwrap() == r#"a={"e":1}"#);
        all[1..all.len() - 1].join(" ")
    };
    assert_eq!(middle("default"), r#"a={"c":1}"#);
    assert_eq!(middle("prod"), r#"a={"spring":{"b":{}}}"#);
    assert_eq!(middle("live"), r#"a={"spring":{"b":{}}} a={"d":1}"#);
    assert!(selected(Format::Yaml, yaml, "prd").unwrap_err().contains("no document names"));
}

#[test]
fn a_condition_that_cannot_be_decided_is_refused_with_its_line() {
    for condition in ["on-profile: a & b | c", "on-profile: (a", "on-cloud-platform: kubernetes"] {
        let yaml = format!("a: 1\n---\nspring.config.activate.{condition}\n");
        assert!(selected(Format::Yaml, &yaml, "default").unwrap_err().starts_with("line 2"));
    }
}

#[test]
fn properties_have_documents_too() {
    let text = "x=1\r\n#---\r\nspring.config.activate.on-profile=dev\r\nx=2\r\n!---\r\ny=3";
    assert_eq!(selected(Format::Properties, text, "dev").unwrap(), ["a/x=1", "a/x=2", "a/y=3"]);
    assert_eq!(selected(Format::Properties, text, "default").unwrap(), ["a/x=1", "a/y=3"]);
}

/// An expression, and whether it holds for the profile `a`.
fn expressions() -> impl Strategy<Value = (String, bool)> {
    let name = "[ab]".prop_map(|name| (name.clone(), name == "a"));
    name.prop_recursive(4, 16, 2, |inner| {
        prop_oneof![
            inner.clone().prop_map(|(text, holds)| (format!("!{text}"), !holds)),
            (inner.clone(), inner.clone())
                .prop_map(|(a, b)| (format!("({}&{})", a.0, b.0), a.1 && b.1)),
            (inner.clone(), inner).prop_map(|(a, b)| (format!("({} | {})", a.0, b.0), a.1 || b.1)),
        ]
    })
}

proptest! {
    #[test]
    fn a_document_is_selected_if_its_expression_holds((text, holds) in expressions(), noise in "[ab!&|(), é]{0,80}") {
        let file = |condition| format!("spring.profiles: a\n---\nspring.profiles: '{condition}'\nx: 1");
        prop_assert_eq!(selected(Format::Yaml, &file(text), "a").unwrap().len(), usize::from(holds));
        let result = selected(Format::Yaml, &file(noise), "a");
        prop_assert!(result.err().is_none_or(|cause| cause.contains("malformed")));
    }
}
