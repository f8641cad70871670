//! Templates: text from the values of keys, and which keys were read for it.

mod json;
mod language;
mod reader;

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_types::causes::with_root_cause;
use minijinja::{Error, ErrorKind, UndefinedBehavior};
use thiserror::Error;

use self::json::Digits;
use self::language::environment;
use self::reader::{Reader, Reads};
use crate::difference::has_secret;
use crate::follow::{Selection, Snapshot};

/// The most numbers that are tried one by one, in a template that calculates with some.
const MAX_TRIALS: usize = 32;
const HIDDEN_KEY: &str = "a key whose computed name may have a secret";

/// A template with its name for errors.
#[derive(Clone, Debug)]
pub(super) struct Template {
    name: String,
    text: String,
}

/// The result of a template.
#[derive(Debug)]
pub(super) struct Rendering {
    pub(super) text: Result<String, RenderError>,
    /// What the template read.
    pub(super) reads: Selection,
    /// The keys whose values it used, in that order.
    pub(super) used: Vec<String>,
}

/// The first of these keys that has a secret. This is slow for large values.
pub(super) fn first_secret(keys: &[String], snapshot: &Snapshot) -> Option<String> {
    keys.iter().find(|key| snapshot.get(key).is_some_and(|value| has_secret(key, value))).cloned()
}

#[derive(Debug, PartialEq, Eq, Error)]
pub(super) enum RenderError {
    /// The snapshot lacks keys that the template reads.
    #[error("not all keys were read")]
    Unread,
    /// The template needs a key that has no value.
    #[error("{0}")]
    Missing(String),
    #[error("{0}")]
    Invalid(String),
}

impl Template {
    /// # Errors
    ///
    /// The syntax is wrong.
    pub(super) fn new(name: String, text: String) -> Result<Self, RenderError> {
        let template = Self { name, text };
        let parsed = environment(UndefinedBehavior::Strict)
            .template_from_named_str(&template.name, &template.text)
            .map(drop);
        parsed.map_err(|error| RenderError::Invalid(with_root_cause(&error)))?;
        Ok(template)
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// A number such as `1.10` keeps its digits, unless the template calculates with it.
    ///
    /// The numbers of the template language have no digits of their own, and it cannot calculate with other values. So a
    /// number is replaced by a value with digits only if a trial shows that nothing else in the text depends on that.
    pub(super) fn render(&self, snapshot: &Arc<Snapshot>) -> Rendering {
        let (plain, mut numbers) = self.render_with(snapshot, Digits::default());
        if numbers.is_empty() || plain.text == Err(RenderError::Unread) {
            return plain;
        }
        let are_only_printed = |numbers: &BTreeSet<String>| {
            let trial = Digits { numbers: numbers.clone(), is_trial: true };
            self.render_with(snapshot, trial).0.text == plain.text
        };
        if !are_only_printed(&numbers) {
            let tried = numbers.into_iter().take(MAX_TRIALS);
            numbers = tried
                .filter(|number| are_only_printed(&BTreeSet::from([number.clone()])))
                .collect();
            if !are_only_printed(&numbers) {
                return plain;
            }
        }
        let (mut rendering, _) = self.render_with(snapshot, Digits { numbers, is_trial: false });
        rendering.reads.merge(plain.reads);
        rendering
    }

    /// Also returns the numbers that were read and are not in their shortest form.
    fn render_with(
        &self,
        snapshot: &Arc<Snapshot>,
        digits: Digits,
    ) -> (Rendering, BTreeSet<String>) {
        let digits = Arc::new(digits);
        let (text, reads) = self.render_as(snapshot, &digits, UndefinedBehavior::Strict);
        if reads.is_complete {
            let text = text.map_err(|error| self.explain(&error, &reads, snapshot));
            return (Rendering { text, reads: reads.selection, used: reads.used }, reads.numbers);
        }
        // Goes on after the first unread key, to find all of them at once.
        let (_, mut all) = self.render_as(snapshot, &digits, UndefinedBehavior::Chainable);
        all.selection.merge(reads.selection);
        (
            Rendering { text: Err(RenderError::Unread), reads: all.selection, used: Vec::new() },
            reads.numbers,
        )
    }

    fn render_as(
        &self,
        snapshot: &Arc<Snapshot>,
        digits: &Arc<Digits>,
        undefined: UndefinedBehavior,
    ) -> (Result<String, Error>, Reads) {
        let reader = Reader::new(snapshot.clone(), digits.clone());
        let mut environment = environment(undefined);
        reader.add_functions(&mut environment);
        let template = environment.template_from_named_str(&self.name, &self.text);
        let text = template.and_then(|template| template.render(()));
        let reads = std::mem::take(&mut *reader.reads());
        (text, reads)
    }

    /// A template can transform a secret, so searching a message for it would not suffice. Once one was read, an error
    /// quotes only the template itself.
    fn explain(&self, error: &Error, reads: &Reads, snapshot: &Snapshot) -> RenderError {
        let knows_secret =
            reads.has_secret_variable || first_secret(&reads.used, snapshot).is_some();
        let reason = if knows_secret { self.without_values(error) } else { with_root_cause(error) };
        if reads.missing.is_empty() {
            return RenderError::Invalid(reason);
        }
        let keys = reads
            .missing
            .iter()
            .map(String::as_str)
            .map(|key| if knows_secret && !self.text.contains(key) { HIDDEN_KEY } else { key });
        let keys = keys.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>().join(" or ");
        // Without a detail, the undefined value is not from the template itself.
        RenderError::Missing(match (error.kind(), error.detail(), error.line()) {
            (ErrorKind::UndefinedError, None, Some(line)) => {
                format!("{}:{line} needs a value of {keys}", self.name)
            }
            _ => format!("{reason}; there is no value of {keys}"),
        })
    }

    fn without_values(&self, error: &Error) -> String {
        use ErrorKind::{UndefinedError, UnknownFilter, UnknownFunction, UnknownMethod};
        match error.kind() {
            // These quote only names from the template.
            UndefinedError | UnknownFilter | UnknownFunction | UnknownMethod => error.to_string(),
            kind => format!(
                "{kind} (in {}:{}); the details are hidden, since the template has read a secret",
                self.name,
                error.line().unwrap_or(1)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_client::Value as StoredValue;
    use proptest::prelude::*;
    use serde_json::value::RawValue;

    use super::*;

    fn json(text: &str) -> StoredValue {
        StoredValue::Json(RawValue::from_string(text.to_owned()).unwrap())
    }

    fn render<const N: usize>(
        template: &str,
        values: [(&str, StoredValue); N],
    ) -> Result<String, RenderError> {
        let template = Template::new("t.j2".to_owned(), template.to_owned())?;
        template.render(&Arc::new(Snapshot::of(values))).text
    }

    #[test]
    fn strings_are_written_as_they_are_and_other_values_as_json() {
        let values = [
            ("a/list", json(r#"["x", {"b": null, "a": true}]"#)),
            ("a/size", json("1.5")),
            ("a/text", json(r#""<a> & \"b\"""#)),
            ("a/type", StoredValue::bytes("text/plain", "plain\n")),
        ];
        let template =
            "{{ get('a/text') }} {{ get('/a/size') }} {{ get('a/list') }} {{ get('a/type') }}\n";
        let wanted = "<a> & \"b\" 1.5 [\"x\", {\"b\": null, \"a\": true}] plain\n\n";
        assert_eq!(render(template, values).unwrap(), wanted);
    }

    #[test]
    fn numbers_keep_their_digits_unless_the_template_calculates_with_them() {
        let values = || {
            [
                ("n/new", json("1.10")),
                ("n/old", json("1.1")),
                ("n/price", json("2.50")),
                ("row", json(r#"{"id": 123456789012345678901234567890, "hash": 12e3}"#)),
                ("huge", json("1e400")),
                ("lines", json("{\n\"b\": -0,\n\"a\": 1\n}")),
                ("notes/1.10", json("true")),
            ]
        };
        for (template, wanted) in [
            ("{{ get('n/new') }} {{ get('n/old') }} {{ get('huge') }}", "1.10 1.1 1e400"),
            ("{{ 'v' ~ get('n/new') }} {{ get('n/new') | quote }}", "v1.10 1.10"),
            ("{{ tree('n') | tojson }}", r#"{"new":1.10,"old":1.1,"price":2.50}"#),
            ("{{ get('row').id }} {{ get('row').hash }}", "123456789012345678901234567890 12e3"),
            ("{{ get('lines') }}", r#"{"a":1,"b":-0}"#),
            ("{{ get('notes/' ~ get('n/new')) }}", "true"),
            ("{{ get('n/new') }} {{ get('n/price') * 2 }}", "1.10 5.0"),
            ("{{ get('n/price') > 3 }} {{ get('n/new') == 1.1 }}", "false true"),
        ] {
            assert_eq!(render(template, values()).unwrap(), wanted, "{template}");
        }
    }

    #[test]
    fn a_tree_is_nested_and_a_line_with_only_a_block_leaves_none() {
        let values = || {
            [
                ("web/a/port", json("80")),
                ("web/b", json("\"own\"")),
                ("web/b/port", json("81")),
                ("webs", json("1")),
            ]
        };
        let template = "{% for name, server in tree('web') | items %}\n{{ name }}:{{ server.port }}\n  {% endfor %}\n.";
        assert_eq!(render(template, values()).unwrap(), "a:80\nb:81\n.");
        assert_eq!(render("{{ tree('web').b._value }}", values()).unwrap(), "own");
        let template = "{% for key in keys('web/') %}{{ key }}={{ get(key) }} {% endfor %}";
        assert_eq!(render(template, values()).unwrap(), "web/a/port=80 web/b=own web/b/port=81 ");
        assert_eq!(render("{{ tree('nosuch') }}{{ keys('nosuch') }}", values()).unwrap(), "{}[]");
    }

    #[test]
    fn filters_write_json_base64_and_words_for_a_shell() {
        let values =
            || [("a", json(r#""it's <1> & 2""#)), ("b", StoredValue::bytes("x/y", vec![0xff]))];
        for (template, wanted) in [
            ("{{ get('a') | tojson }}", r#""it's <1> & 2""#),
            ("{{ {'a': [1]} | tojson(indent=1) }}", "{\n \"a\": [\n  1\n ]\n}"),
            ("{{ ('{\"a\": 1}' | fromjson).a }}", "1"),
            ("{{ get('a') | b64encode }}", "aXQncyA8MT4gJiAy"),
            ("{{ get('b') | b64encode }}", "/w=="),
            ("{{ 'aXQ=' | b64decode }}", "it"),
            ("{{ get('a') | quote }}", r"'it'\''s <1> & 2'"),
            ("{{ true }} {{ none }} {{ true | quote }}", "true null true"),
        ] {
            assert_eq!(render(template, values()).unwrap(), wanted, "{template}");
        }
        let error = render("\n{{ get('b') }}", values()).unwrap_err().to_string();
        assert!(error.contains("b64encode") && error.contains("t.j2:2"), "{error}");
    }

    #[test]
    fn yaml_is_parsed_with_its_digits_whether_or_not_it_was_deployed_as_text() {
        let template = "{% set db = (get('a') | fromyaml).db %}{{ db.version }} {{ db.port + 1 }}";
        let yaml = |text: &'static str| StoredValue::bytes("application/yaml", text);
        for value in [
            yaml("\u{feff}db:\r\n  version: 1.10\r\n  port: 1\r\n"),
            json(r#"{"db": {"version": 1.10, "port": 1}}"#),
        ] {
            assert_eq!(render(template, [("a", value)]).unwrap(), "1.10 2");
        }
        assert!(matches!(render(template, []), Err(RenderError::Missing(_))));
        let error = render(template, [("a", yaml("a: 1\nb: c: d"))]).unwrap_err().to_string();
        assert!(error.contains("line 2") && error.contains("t.j2:1"), "{error}");
    }

    #[test]
    fn a_missing_key_has_a_default_or_is_an_error_with_its_line() {
        let optional =
            "{{ get('a', default=1) }}{{ get('a') | default(2) }}{{ get('a') is defined }}";
        assert_eq!(render(optional, []).unwrap(), "12false");
        for template in
            ["{{ get('a/b') }}", "{{ get('a/b') | tojson }}", "{% if get('a/b') %}{% endif %}"]
        {
            let error = render(&format!("\n{template}"), []).unwrap_err();
            assert!(matches!(error, RenderError::Missing(_)), "{error:?}");
            assert_eq!(error.to_string(), "t.j2:2 needs a value of a/b", "{template}");
        }
        let error = render("{{ get('a') + 1 }}", []).unwrap_err();
        assert!(
            matches!(&error, RenderError::Missing(text) if text.ends_with("no value of a")),
            "{error}"
        );
    }

    #[test]
    fn mistakes_are_errors_with_their_line() {
        for (template, wanted) in [
            ("\n{{ nosuch }}", "nosuch"),
            ("\n{% if %}", "t.j2:2"),
            ("\n{{ get('a//b') }}", "segment 2"),
            ("\n{{ get('a', defualt=1) }}", "defualt"),
        ] {
            let error = render(template, []).unwrap_err();
            assert!(matches!(error, RenderError::Invalid(_)), "{error:?}");
            let error = error.to_string();
            assert!(error.contains(wanted) && error.contains("t.j2:2"), "{error}");
        }
    }

    #[test]
    fn no_error_shows_a_secret() {
        let fail = |source: &str, call: &str| {
            let values =
                [("db", json(r#"{"password": "plum7"}"#)), ("secrets/a", json(r#""plum7""#))];
            let template = ["{% set it = ", source, " %}\n{{ ", call, " }}"].concat();
            render(&template, values).unwrap_err().to_string()
        };
        for source in [
            "get('secrets/a')",
            "tree('secrets').a",
            "get('db').password",
            "getenv('NO_SUCH_PASSWORD', default='plum' ~ 7)",
        ] {
            for call in [
                "get(it)",
                "get(it | upper) + 1",
                "tree(it ~ '//a')",
                "getenv(it)",
                "('!' ~ it ~ ' a') | fromyaml",
                "[1] | map(it) | list",
                "{}[it]",
            ] {
                let error = fail(source, call).to_lowercase();
                assert!(error.contains("t.j2:2") && !error.contains("plum7"), "{call}: {error}");
            }
            assert_eq!(fail(source, "get('a/b')"), "t.j2:2 needs a value of a/b");
            assert!(fail(source, "nosuch").contains("nosuch"));
        }
        assert_eq!(fail("'a'", "get(it ~ '/b')"), "t.j2:2 needs a value of a/b");
    }

    #[test]
    fn all_keys_are_found_at_once_unless_they_depend_on_values() {
        let text = "{{ get('a') }}{{ get('b') }}{% for x in tree('c') %}{% endfor %}{% if get('d', default=false) %}{{ get('e') }}{% endif %}";
        let template = Template::new("t".to_owned(), text.to_owned()).unwrap();
        let rendering = template.render(&Arc::default());
        assert!(matches!(rendering.text, Err(RenderError::Unread)));
        let mut wanted = Selection::default();
        for key in ["a", "b", "d"] {
            wanted.add_key(key);
        }
        wanted.add_below("c");
        assert_eq!(rendering.reads, wanted);
    }

    proptest! {
        #[test]
        fn json_of_a_template_is_the_value(text in any::<String>()) {
            let rendered = render("{{ get('a') | tojson }}", [("a", StoredValue::json(&text).unwrap())]);
            let parsed: String = serde_json::from_str(&rendered.unwrap()).unwrap();
            prop_assert_eq!(parsed, text);
        }
    }
}
