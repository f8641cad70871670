//! The labels and annotations that a `KvsUser` gives its Secret. One that is removed from the spec is removed from the
//! Secret, since it may let a tool copy the token. Those of others stay.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Map, Value, json};

use crate::crd::UserToken;

/// Annotation of a Secret: the names of the labels and of the annotations that are from the spec.
const NAMES: &str = "kvs.kalzu.dev/token-metadata";

impl UserToken {
    /// Adds the labels and annotations to a new Secret.
    pub fn add_metadata(&self, secret: &mut ObjectMeta) {
        let (labels, annotations) = (self.labels.clone(), self.annotations_with_names());
        secret.labels.get_or_insert_default().extend(labels);
        secret.annotations.get_or_insert_default().extend(annotations);
    }

    /// A merge patch for this version of a Secret, unless it has them already.
    pub fn metadata_patch(&self, secret: &ObjectMeta) -> Option<Value> {
        let (labels, annotations) = (self.labels.clone(), self.annotations_with_names());
        let names = secret.annotations.as_ref().and_then(|all| all.get(NAMES));
        let [old_labels, mut old_annotations]: [Vec<String>; 2] =
            names.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
        old_annotations.push(NAMES.to_owned());
        let labels = changes(secret.labels.as_ref(), old_labels, labels);
        let annotations = changes(secret.annotations.as_ref(), old_annotations, annotations);
        (!labels.is_empty() || !annotations.is_empty()).then(|| {
            json!({ "metadata": {
                "uid": secret.uid, "resourceVersion": secret.resource_version, "labels": labels, "annotations": annotations,
            } })
        })
    }

    fn annotations_with_names(&self) -> BTreeMap<String, String> {
        let mut all = self.annotations.clone();
        if !self.labels.is_empty() || !all.is_empty() {
            let names = [&self.labels, &self.annotations].map(|of| of.keys().collect::<Vec<_>>());
            all.insert(NAMES.to_owned(), json!(names).to_string());
        }
        all
    }
}

fn changes(
    live: Option<&BTreeMap<String, String>>,
    old: Vec<String>,
    wanted: BTreeMap<String, String>,
) -> Map<String, Value> {
    let mut changes: Map<_, _> = old.into_iter().map(|name| (name, Value::Null)).collect();
    changes.extend(wanted.into_iter().map(|(name, value)| (name, value.into())));
    changes.retain(|name, value| *value != json!(live.and_then(|live| live.get(name))));
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_spec_has_or_had_is_changed() {
        let wanted = |mut fields: Value| {
            fields["secretName"] = json!("cart");
            serde_json::from_value::<UserToken>(fields).unwrap()
        };
        let first = wanted(json!({ "labels": { "team": "a" }, "annotations": { "copy": "yes" } }));
        let labels = Some([("other".to_owned(), "1".to_owned())].into());
        let mut secret = ObjectMeta { labels, ..ObjectMeta::default() };
        assert_eq!(wanted(json!({})).metadata_patch(&secret), None);
        first.add_metadata(&mut secret);
        assert_eq!(first.metadata_patch(&secret), None);
        for (spec, labels, names) in [
            (
                json!({ "labels": { "team": "b" } }),
                json!({ "team": "b" }),
                Some(r#"[["team"],[]]"#),
            ),
            (json!({}), json!({ "team": null }), None),
        ] {
            let patch = &wanted(spec).metadata_patch(&secret).unwrap()["metadata"];
            assert_eq!(patch["labels"], labels);
            assert_eq!(patch["annotations"], json!({ "copy": null, NAMES: names }));
        }
    }
}
