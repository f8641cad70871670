//! Prints settings: the default file, the schema, a listing of the effective ones, and variables.

use std::fmt::{self, Write as _};

use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::{
    field::{self, Field},
    load::Effective,
    settings::{FIELDS, GROUPS, Settings},
    source::Origin,
    value::Raw,
};

const HEADER: &str = "\
# Configuration of a KVS node.
#
# This file has all settings with their defaults. To use a setting that is commented out, remove
# its #. Variables such as KVS__PORT or KVS__LIMITS__VALUE_SIZE override this file, and options of
# the command line override both. `kvs config` prints the effective settings and their sources.
# Durations are written as 100ms, 30s, 5m, 1h or 7d, sizes as 512B, 32KiB, 64MiB or 1GiB.
";

const FIRST_HEADER: &str = "\
# Configuration of a KVS node. `kvs config default` describes all settings. Add only those that you
# change, so that the others follow the defaults of later releases.
";

/// The `config.yaml` that the first start writes.
pub fn first_file() -> String {
    let mut out = FIRST_HEADER.to_owned();
    for field in ["bind_address", "port", "data_dir"].into_iter().filter_map(field::find) {
        entry(&mut out, "", field);
    }
    out
}

/// A file with all defaults, and a description of each setting. Settings without a default value are commented out.
pub fn default_file() -> String {
    let mut out = HEADER.to_owned();
    for field in FIELDS.iter().filter(|field| field.parts().0.is_none()) {
        entry(&mut out, "", field);
    }
    for group in GROUPS {
        let is_unset = field::of_group(group.name).all(has_no_default);
        out.push('\n');
        comment(&mut out, "", group.doc);
        line(&mut out, format_args!("{}{}:", if is_unset { "#" } else { "" }, group.name));
        for field in field::of_group(group.name) {
            entry(&mut out, "  ", field);
        }
    }
    out
}

fn entry(out: &mut String, indent: &str, field: &Field) {
    out.push('\n');
    comment(out, indent, field.doc);
    if let Some(allowed) = (field.allowed)() {
        line(out, format_args!("{indent}# Allowed: {allowed}."));
    }
    let text = format!("{}: {}", field.parts().1, field.default().to_yaml());
    let mark = if has_no_default(field) { "#" } else { "" };
    line(out, format_args!("{mark}{indent}{}", text.trim_end()));
}

fn has_no_default(field: &Field) -> bool {
    field.default() == Raw::Nothing
}

fn comment(out: &mut String, indent: &str, doc: &[&str]) {
    for text in doc {
        line(out, format_args!("{indent}#{text}"));
    }
}

fn line(out: &mut String, text: std::fmt::Arguments<'_>) {
    writeln!(out, "{text}").expect("writing to a String cannot fail");
}

/// The JSON schema of the configuration file, for editors.
pub fn schema() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|to| to.inline_subschemas = true);
    let mut schema = settings.into_generator().into_root_schema_for::<Settings>().to_value();
    for field in FIELDS {
        describe(&mut schema, field);
    }
    schema
}

/// Adds the allowed values to the description.
fn describe(schema: &mut Value, field: &Field) {
    let pointer = format!("/properties/{}", field.path.replace('.', "/properties/"));
    let description = schema.pointer_mut(&pointer).and_then(|of| of.get_mut("description"));
    if let (Some(Value::String(text)), Some(allowed)) = (description, (field.allowed)()) {
        *text = format!("{text} Allowed: {allowed}.");
    }
}

/// The output of `kvs config`: YAML with the source of each value as a comment.
pub fn effective_listing(effective: &Effective) -> Listing<'_> {
    Listing { effective }
}

/// See [`effective_listing`].
#[derive(Clone, Copy, Debug)]
pub struct Listing<'a> {
    effective: &'a Effective,
}

/// The column of the comments, unless a line is longer.
const COMMENT_COLUMN: usize = 40;

impl fmt::Display for Listing<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut group = None;
        for field in FIELDS {
            let (of, name) = field.parts();
            if of != group {
                writeln!(out, "{}:", of.unwrap_or_default())?;
                group = of;
            }
            let indent = if of.is_some() { "  " } else { "" };
            self.line(out, &format!("{indent}{name}:"), field)?;
        }
        Ok(())
    }
}

impl Listing<'_> {
    fn line(self, out: &mut fmt::Formatter<'_>, name: &str, field: &Field) -> fmt::Result {
        let value = (field.get)(&self.effective.settings).to_yaml();
        let text = format!("{name} {value}");
        let origin = self.effective.origin(field.path);
        writeln!(out, "{:COMMENT_COLUMN$} # {origin}", text.trim_end())
    }

    /// A list of `{"name", "value", "origin"}` in the order of the default file.
    pub fn to_json(self) -> Value {
        let settings = serde_json::to_value(&self.effective.settings).unwrap_or_default();
        let row = |field: &Field| {
            let pointer = format!("/{}", field.path.replace('.', "/"));
            json!({
                "name": field.path,
                "value": settings.pointer(&pointer),
                "origin": self.effective.origin(field.path).to_string(),
            })
        };
        FIELDS.iter().map(row).collect()
    }
}

impl Effective {
    /// The settings that are from the environment, as variables with absolute paths.
    pub fn variables(&self) -> Vec<(String, String)> {
        let variable = |(path, origin): (&&str, &Origin)| match origin {
            Origin::Environment(name) => {
                Some((name.clone(), variable_text(&(field::find(path)?.get)(&self.settings))))
            }
            Origin::Default | Origin::File { .. } | Origin::Flag(_) => None,
        };
        self.origins().filter_map(variable).collect()
    }
}

/// The text of a value in a variable.
fn variable_text(raw: &Raw) -> String {
    let object = |row: &Vec<(String, String)>| {
        let members = row.iter().map(|(name, text)| (name.clone(), Value::from(text.as_str())));
        Value::Object(members.collect::<Map<_, _>>())
    };
    match raw {
        Raw::Nothing | Raw::Map => String::new(),
        Raw::Text(text) => text.clone(),
        Raw::List(items) => items.join(","),
        Raw::Rows(rows) => rows.iter().map(object).collect::<Value>().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::layered;

    #[test]
    fn written_variables_give_the_same_settings() {
        let issuer = r#"[{"issuer": "https://a.example", "audience": "kvs", "prefix": "a:"}]"#;
        let given = [
            ("KVS__PORT", "9000"),
            ("KVS__DATA_DIR", "/srv/a b"),
            ("KVS__DEFAULT_TTL", ""),
            ("KVS__SEED_NODES", "a:1, b:2"),
            ("KVS__FENCED", ""),
            ("KVS__LIMITS__VALUE_SIZE", "2MiB"),
            ("KVS__OIDC", issuer),
        ];
        let file = "default_ttl: 7d\nrevisions: 7\nfenced: [c]\n";
        let effective = layered(file, &given, &[]).unwrap();
        let written = effective.variables();
        let written: Vec<_> =
            written.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(written.len(), given.len());
        assert_eq!(layered(file, &written, &[]).unwrap(), effective);
    }
}
