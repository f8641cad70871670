//! Templates: text from the values of keys, and which keys were read for it.

mod language;
mod reader;

use std::collections::BTreeSet;
use std::sync::Arc;

use minijinja::{Error, ErrorKind, UndefinedBehavior};
use thiserror::Error;

use self::language::environment;
use self::reader::{Reader, Reads};
use crate::failure::with_cause;
use crate::follow::{Selection, Snapshot};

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
}

#[derive(Debug, Error)]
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
        parsed.map_err(|error| RenderError::Invalid(with_cause(&error)))?;
        Ok(template)
    }

    pub(super) fn render(&self, snapshot: &Arc<Snapshot>) -> Rendering {
        let (text, reads) = self.render_as(snapshot, UndefinedBehavior::Strict);
        if reads.is_complete {
            let text = text.map_err(|error| self.explain(&error, &reads.missing));
            return Rendering { text, reads: reads.selection };
        }
        // Goes on after the first unread key, to find all of them at once.
        let (_, mut all) = self.render_as(snapshot, UndefinedBehavior::Chainable);
        all.selection.merge(reads.selection);
        Rendering { text: Err(RenderError::Unread), reads: all.selection }
    }

    fn render_as(
        &self,
        snapshot: &Arc<Snapshot>,
        undefined: UndefinedBehavior,
    ) -> (Result<String, Error>, Reads) {
        let reader = Reader::new(snapshot.clone());
        let mut environment = environment(undefined);
        reader.add_functions(&mut environment);
        let template = environment.template_from_named_str(&self.name, &self.text);
        let text = template.and_then(|template| template.render(()));
        let reads = std::mem::take(&mut *reader.reads());
        (text, reads)
    }

    fn explain(&self, error: &Error, missing: &BTreeSet<String>) -> RenderError {
        let keys = missing.iter().map(String::as_str).collect::<Vec<_>>().join(" or ");
        if missing.is_empty() {
            return RenderError::Invalid(with_cause(error));
        }
        // Without a detail, the undefined value is not from the template itself.
        RenderError::Missing(match (error.kind(), error.detail(), error.line()) {
            (ErrorKind::UndefinedError, None, Some(line)) => {
                format!("{}:{line} needs a value of {keys}", self.name)
            }
            _ => format!("{}; there is no value of {keys}", with_cause(error)),
        })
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
        let wanted = "<a> & \"b\" 1.5 [\"x\",{\"a\":true,\"b\":null}] plain\n\n";
        assert_eq!(render(template, values).unwrap(), wanted);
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
