//! Compares OpenAPI documents and JSON Schemas, and finds incompatible changes.

use std::collections::BTreeSet;

use kvs_testing::releases::Break;
use serde_json::{Map, Value};

/// Members with text, which may change.
const TEXTS: [&str; 6] =
    ["description", "summary", "title", "version", "tags", "x-kubernetes-validations"];

/// Members whose own members or items are named by users.
const NAMING: [&str; 4] = ["properties", "parameters", "headers", "additionalPrinterColumns"];

/// Lists the changes from `old` to `new` that break callers. `kind` is the name of a custom resource, and otherwise empty.
pub(crate) fn lost(kind: &str, old: &Value, new: &Value) -> BTreeSet<Break> {
    let mut comparison = Comparison { sent: sent_schemas(old), lost: BTreeSet::new() };
    comparison.compare(&[kind], old, new);
    comparison.lost
}

struct Comparison {
    /// Names of schemas in requests, where a newly required field breaks callers. In responses it does not.
    sent: BTreeSet<String>,
    lost: BTreeSet<Break>,
}

impl Comparison {
    fn compare(&mut self, at: &[&str], old: &Value, new: &Value) {
        match (old, new) {
            (Value::Object(old), Value::Object(new)) => self.objects(at, old, new),
            (Value::Array(old), Value::Array(new)) => self.arrays(at, old, new),
            _ if old == new => {}
            _ => self.note(at, None, &format!("was {old}, is {new}")),
        }
    }

    fn objects(&mut self, at: &[&str], old: &Map<String, Value>, new: &Map<String, Value>) {
        self.required(at, old.get("required"), new.get("required"));
        for (name, old) in old.iter().filter(|(name, old)| !is_free(name, old)) {
            let below = [at, &[name]].concat();
            match new.get(name) {
                new if is_wider(name, old, new) => {}
                Some(new) => self.compare(&below, old, new),
                None => self.note(&below, None, "is gone"),
            }
        }
    }

    fn arrays(&mut self, at: &[&str], old: &[Value], new: &[Value]) {
        for old in old {
            let same_name = |new: &&Value| {
                old["name"].is_string() && (&new["name"], &new["in"]) == (&old["name"], &old["in"])
            };
            let below = [at, &[old["name"].as_str().unwrap_or_default()]].concat();
            if let Some(new) = new.iter().find(same_name) {
                self.compare(&below, old, new);
            } else if !new.iter().any(|new| self.is_covered(old, new)) {
                let names = [old, &old["name"], &old["const"], &old["enum"][0]];
                self.note(at, names.into_iter().find_map(Value::as_str), &format!("has no {old}"));
            }
        }
        let is_new = |new: &&Value| !old.iter().any(|old| old["name"] == new["name"]);
        for new in new.iter().filter(|new| new["required"] == true).filter(is_new) {
            self.note(at, new["name"].as_str(), &format!("{} must be sent now", new["name"]));
        }
    }

    fn is_covered(&self, old: &Value, new: &Value) -> bool {
        let mut within = Self { sent: self.sent.clone(), lost: BTreeSet::new() };
        within.compare(&[""], old, new);
        within.lost.is_empty()
    }

    /// Requests may require fewer fields, and responses may always have more.
    fn required(&mut self, at: &[&str], old: Option<&Value>, new: Option<&Value>) {
        let (old, new) = (names(old), names(new));
        let schema = at.iter().copied().skip_while(|part| *part != "schemas").nth(1);
        let is_answer = schema.is_some_and(|schema| !self.sent.contains(schema));
        let (more, less, what) =
            if is_answer { (&old, &new, "may be absent") } else { (&new, &old, "must be sent") };
        for name in more.difference(less) {
            self.note(at, *name, &format!("{} {what} now", name.unwrap_or("it")));
        }
    }

    /// `item` is the field, parameter or value at this place that the difference concerns.
    fn note(&mut self, at: &[&str], item: Option<&str>, difference: &str) {
        let names = documented_names(at).into_iter().chain(item.map(str::to_owned)).collect();
        let place = at.join(".");
        let difference = format!("{}: {difference}", place.trim_start_matches('.'));
        self.lost.insert(Break { difference, names });
    }
}

/// Returns the names by which users know a place: its route, schema or kind, and the path of its field or setting.
fn documented_names(at: &[&str]) -> Vec<String> {
    let (owner, rest) = match at {
        [_, "paths", route, method, rest @ ..] => {
            (format!("{} {route}", method.to_uppercase()), rest)
        }
        [_, "paths", owner, rest @ ..]
        | [_, "components", _, owner, rest @ ..]
        | [owner, rest @ ..] => ((*owner).to_owned(), rest),
        [] => return Vec::new(),
    };
    let (mut fields, mut parts) = (Vec::new(), rest.iter().copied());
    while let Some(part) = parts.next() {
        if NAMING.contains(&part) {
            fields.extend(parts.next());
        } else if part == "default" {
            fields.extend(parts.by_ref());
        }
    }
    [owner, fields.join(".")].into_iter().filter(|name| !name.is_empty()).collect()
}

/// Returns the required names of a schema, or `None` for a parameter that is required itself.
fn names(required: Option<&Value>) -> BTreeSet<Option<&str>> {
    match required {
        Some(Value::Array(names)) => names.iter().map(Value::as_str).collect(),
        Some(Value::Bool(true)) => BTreeSet::from([None]),
        _ => BTreeSet::new(),
    }
}

/// Returns whether a member may change or be removed: text, error responses, and `required`, which is compared apart.
fn is_free(name: &str, value: &Value) -> bool {
    let is_text = (TEXTS.contains(&name) || name == "required") && !value.is_object();
    let is_failure = name.len() == 3 && name.starts_with(['4', '5']);
    is_text || is_failure
}

/// Returns whether a bound allows at least the same values as before.
fn is_wider(name: &str, old: &Value, new: Option<&Value>) -> bool {
    let Some(old) = old.as_f64().filter(|_| name.starts_with("min") || name.starts_with("max"))
    else {
        return false;
    };
    let within = |new: f64| if name.starts_with("min") { new <= old } else { new >= old };
    new.is_none_or(|new| new.as_f64().is_some_and(within))
}

/// Returns the names of all schemas in requests, including nested ones.
fn sent_schemas(document: &Value) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for path in document["paths"].as_object().into_iter().flat_map(Map::values) {
        for operation in path.as_object().into_iter().flat_map(Map::values) {
            follow(document, &operation["requestBody"], &mut found);
        }
    }
    found
}

fn follow(document: &Value, value: &Value, found: &mut BTreeSet<String>) {
    if let Some(name) = value["$ref"].as_str().and_then(|to| to.rsplit('/').next())
        && found.insert(name.to_owned())
    {
        follow(document, &document["components"]["schemas"][name], found);
    }
    match value {
        Value::Object(members) => members.values().for_each(|value| follow(document, value, found)),
        Value::Array(items) => items.iter().for_each(|value| follow(document, value, found)),
        _ => {}
    }
}

#[test]
fn removals_are_found_and_additions_are_not() {
    let old = serde_json::json!({
        "paths": {"/kv": {"put": {
            "requestBody": {"schema": {"$ref": "#/components/schemas/Sent"}},
            "parameters": [{"name": "ttl", "in": "query", "description": "Life."}],
            "responses": {"200": {"schema": {"$ref": "#/components/schemas/Answer"}}, "400": {}},
        }}},
        "components": {"schemas": {
            "Sent": {"properties": {"a": {"type": "string", "maximum": 5}}, "required": []},
            "Answer": {"properties": {"b": {"enum": ["x", "y"]}}, "required": ["b"]},
        }},
    });
    let after = |change: fn(&mut Value)| {
        let mut new = old.clone();
        change(&mut new);
        lost("", &old, &new).into_iter().collect::<Vec<_>>()
    };
    let none = after(|new| {
        new["paths"]["/more"] = Value::Null;
        new["paths"]["/kv"]["put"]["parameters"][0]["description"] = "Time to live.".into();
        new["paths"]["/kv"]["put"]["responses"].as_object_mut().unwrap().remove("400");
        new["components"]["schemas"]["Sent"]["properties"]["a"]["maximum"] = 6.into();
        new["components"]["schemas"]["Answer"]["required"] = serde_json::json!(["c", "b"]);
        new["components"]["schemas"]["Answer"]["properties"]["b"]["enum"] =
            serde_json::json!(["x", "z", "y"]);
    });
    assert_eq!(none, []);

    let schemas = "components.schemas";
    for (change, missed, names) in [
        (
            (|new| new["paths"]["/kv"]["put"]["parameters"] = serde_json::json!([]))
                as fn(&mut Value),
            "paths./kv.put.parameters: has no".to_owned(),
            "PUT /kv, ttl",
        ),
        (
            |new| new["paths"]["/kv"] = serde_json::json!({}),
            "paths./kv.put: is gone".to_owned(),
            "PUT /kv",
        ),
        (
            |new| new["components"]["schemas"]["Sent"]["required"] = serde_json::json!(["a"]),
            format!("{schemas}.Sent: a must be sent now"),
            "Sent, a",
        ),
        (
            |new| new["components"]["schemas"]["Answer"]["required"] = serde_json::json!([]),
            format!("{schemas}.Answer: b may be absent now"),
            "Answer, b",
        ),
        (
            |new| new["components"]["schemas"]["Sent"]["properties"]["a"]["maximum"] = 4.into(),
            format!("{schemas}.Sent.properties.a.maximum: was 5, is 4"),
            "Sent, a",
        ),
        (
            |new| {
                new["components"]["schemas"]["Answer"]["properties"]["b"]["enum"] =
                    serde_json::json!(["x"]);
            },
            format!("{schemas}.Answer.properties.b.enum: has no \"y\""),
            "Answer, b, y",
        ),
    ] {
        let found = after(change);
        assert!(
            found.len() == 1 && found[0].difference.starts_with(&missed),
            "{missed}: {found:?}"
        );
        assert_eq!(found[0].names.join(", "), names);
    }
}

#[test]
fn a_setting_is_named_by_its_path_and_a_field_of_a_resource_also_by_its_kind() {
    let schema = |size: u8| {
        let limits = serde_json::json!({"default": {"size": size}, "properties": {"size": {"default": size}}});
        serde_json::json!({"properties": {"limits": limits}})
    };
    for (kind, names) in [("", "limits.size"), ("KvsCluster", "KvsCluster, limits.size")] {
        let found = lost(kind, &schema(1), &schema(2));
        let found: Vec<_> = found.iter().map(|found| found.names.join(", ")).collect();
        assert_eq!(found, [names; 2]);
    }
}

#[test]
fn only_an_entry_of_the_present_version_with_all_names_announces_a_break() {
    let names = ["PUT /kv", "ttl"].map(str::to_owned).into();
    let found = Break { difference: "is gone".to_owned(), names };
    for (present, earlier, is_announced) in [
        ("- `PUT /kv` has lost `ttl`.", "", true),
        ("### Breaks\n\n- Drop `ttl` from `PUT\n  /kv`.\n- More.", "", true),
        ("", "", false),
        ("", "- `PUT /kv` has lost `ttl`.", false),
        ("- `PUT /kv` is faster.\n- `ttl` is gone.", "", false),
        ("- `PUT /kv` has lost `default_ttl`.", "", false),
        ("- `PUT /kv` has lost ttl.", "", false),
    ] {
        let changelog =
            format!("# Changelog\n\n## 0.6.0 (unreleased)\n\n{present}\n\n## 0.5.0\n\n{earlier}\n");
        assert_eq!(found.is_announced(&changelog, "0.6.0"), is_announced, "{changelog}");
        assert!(!found.is_announced(&changelog, "0.7.0"), "{changelog}");
    }
}

#[test]
#[should_panic(expected = "`KvsCluster` and `unheardOf`: KvsCluster.properties.unheardOf: is gone")]
fn a_name_that_disappears_without_a_line_in_the_changelog_fails_the_comparison() {
    let old = serde_json::json!({"properties": {"unheardOf": {}}});
    let new = serde_json::json!({"properties": {}});
    kvs_testing::releases::assert_announced(lost("KvsCluster", &old, &new));
}
