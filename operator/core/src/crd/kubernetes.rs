//! Validation rules that Kubernetes applies to the objects rendered from a `KvsCluster`. Checking them here
//! reports an invalid value when the `KvsCluster` is applied, with the field that has it.
//!
//! The schemas of Kubernetes' own types have no such rules, so they are added by path. Fields in long lists
//! use `pattern`, which has no cost budget.

use schemars::Schema;
use serde_json::{Map, Value, json};

use super::site::ADDRESS;

/// Name of a label: an optional DNS prefix, and a name.
macro_rules! label_name {
    () => {
        "([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?\
         [A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?"
    };
}

/// Name of an object: a DNS subdomain.
macro_rules! object_name {
    () => {
        "[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*"
    };
}

const LABEL_NAME: &str = concat!("^(", label_name!(), ")$");
pub(super) const LABEL_VALUE: &str = "^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$";

/// CEL: the value is the name of an object.
pub(super) const OBJECT_NAME: &str = concat!("self.matches('^", object_name!(), "$')");

/// CEL: all keys are names of labels.
pub(super) const LABEL_NAMES: (&str, &str) = (
    concat!("self.all(k, k.matches('^", label_name!(), "$'))"),
    "the name of a label has at most 63 letters, digits, hyphens, underscores and dots, begins and ends with a letter \
     or digit, and may follow a domain and a slash, as example.org/team",
);

/// CEL: all keys are names of annotations, whose prefix may have capital letters.
pub(super) const ANNOTATION_NAMES: (&str, &str) = (
    concat!("self.all(k, k.matches('(?i)^", label_name!(), "$'))"),
    "the name of an annotation has at most 63 letters, digits, hyphens, underscores and dots, begins and ends with a \
     letter or digit, and may follow a domain and a slash, as example.org/team",
);

/// The end of a path, and what is added to the schema there. `[]` stands for list items, `{}` for map values.
type Check = (&'static str, Value);

fn checks() -> Vec<Check> {
    let labels =
        ["podLabels{}", "monitoringLabels{}", "nodeSelector{}", "inheritedMetadata.labels{}"];
    let mut value = json!({ "maxLength": 63 });
    value[RULES] = rules(&[(
        "self.matches('^([A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?)?$')",
        "the value of a label has letters, digits, hyphens, underscores and dots, and begins and ends with a letter or \
         digit",
    )]);
    let labels = labels.map(|of| (of, value.clone()));
    labels
        .into_iter()
        .chain(environment())
        .chain(placement())
        .chain(selectors())
        .chain(clients())
        .collect()
}

/// Field with the validation rules of a schema.
const RULES: &str = "x-kubernetes-validations";

fn ruled(of: &[(&str, &str)]) -> Value {
    json!({ RULES: rules(of) })
}

fn pattern(text: &str) -> Value {
    json!({ "pattern": text })
}

fn most(items: u32) -> Value {
    json!({ "maxItems": items })
}

fn environment() -> Vec<Check> {
    const NAME: &str = concat!("^", object_name!(), "$");
    const KEY: &str = "^[-._a-zA-Z0-9]+$";
    let one_value = ruled(&[(
        "!has(self.valueFrom) || !has(self.value) || self.value == ''",
        "value and valueFrom exclude each other; leave one of them out",
    )]);
    let one_source = ruled(&[(
        "[has(self.configMapKeyRef), has(self.fieldRef), has(self.resourceFieldRef), has(self.secretKeyRef)]\
         .exists_one(is, is)",
        "write one of configMapKeyRef, fieldRef, resourceFieldRef and secretKeyRef",
    )]);
    let mut field = ruled(&[(
        "self.matches(\"^(metadata[.](name|namespace|uid|(labels|annotations)\\\\['[^']+'\\\\])|\
         spec[.](nodeName|host|serviceAccountName)|status[.](hostIPs?|podIPs?))$\")",
        "write metadata.name, metadata.namespace, metadata.uid, metadata.labels['NAME'], \
         metadata.annotations['NAME'], spec.nodeName, spec.serviceAccountName, status.hostIP or status.podIP",
    )]);
    field["maxLength"] = json!(512);
    let resource = pattern("^(limits|requests)[.](cpu|memory|ephemeral-storage|hugepages-.+)$");
    vec![
        ("env[].name", json!({ "pattern": "^[ -<>-~]+$", "maxLength": 1024 })),
        ("env[]", one_value),
        ("env[].valueFrom", one_source),
        ("fieldRef.apiVersion", json!({ "enum": ["v1", ""] })),
        ("fieldRef.fieldPath", field),
        ("resourceFieldRef.resource", resource),
        ("configMapKeyRef.name", json!({ "pattern": NAME, "maxLength": 253 })),
        ("secretKeyRef.name", json!({ "pattern": NAME, "maxLength": 253 })),
        ("configMapKeyRef.key", json!({ "pattern": KEY, "maxLength": 253 })),
        ("secretKeyRef.key", json!({ "pattern": KEY, "maxLength": 253 })),
        ("imagePullSecrets[].name", pattern(concat!("^(", object_name!(), ")?$"))),
    ]
}

fn placement() -> Vec<Check> {
    let toleration = ruled(&[
        (
            "has(self.key) && self.key != '' || has(self.operator) && self.operator == 'Exists'",
            "without a key the operator must be Exists, which tolerates every taint",
        ),
        (
            "!has(self.operator) || self.operator != 'Exists' || !has(self.value) || self.value == ''",
            "the operator Exists takes no value; leave it out, or write operator: Equal",
        ),
        (
            "!has(self.tolerationSeconds) || has(self.effect) && self.effect == 'NoExecute'",
            "tolerationSeconds is for effect: NoExecute alone",
        ),
    ]);
    let constraint = ruled(&[
        (
            "!has(self.minDomains) || self.whenUnsatisfiable == 'DoNotSchedule'",
            "minDomains is for whenUnsatisfiable: DoNotSchedule alone",
        ),
        (
            "!has(self.matchLabelKeys) || self.matchLabelKeys.all(k, has(self.labelSelector) ? \
             !has(self.labelSelector.matchLabels) || !(k in self.labelSelector.matchLabels) : \
             !k.startsWith('app.kubernetes.io/'))",
            "matchLabelKeys names a label that the labelSelector has already; leave it out",
        ),
    ]);
    let (positive, policy) = (json!({ "minimum": 1 }), json!({ "enum": ["Honor", "Ignore"] }));
    let effects = json!({ "enum": ["", "NoSchedule", "PreferNoSchedule", "NoExecute"] });
    vec![
        ("tolerations[]", toleration),
        ("tolerations[].key", pattern(concat!("^(", label_name!(), ")?$"))),
        // `Lt` and `Gt` compare numbers, where a release supports them.
        ("tolerations[].operator", pattern("^(Equal|Exists|Lt|Gt)?$")),
        ("tolerations[].value", pattern("^-?([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$")),
        ("tolerations[].effect", effects),
        ("topologySpread[]", constraint),
        ("topologySpread[].topologyKey", json!({ "minLength": 1, "maxLength": 317 })),
        ("topologySpread[].maxSkew", positive.clone()),
        ("topologySpread[].minDomains", positive),
        (
            "topologySpread[].whenUnsatisfiable",
            json!({ "enum": ["DoNotSchedule", "ScheduleAnyway"] }),
        ),
        ("topologySpread[].nodeAffinityPolicy", policy.clone()),
        ("topologySpread[].nodeTaintsPolicy", policy),
        ("topologySpread[].matchLabelKeys", most(64)),
        ("IgnoredDuringExecution[].weight", json!({ "minimum": 1, "maximum": 100 })),
        ("nodeSelectorTerms", json!({ "minItems": 1, "maxItems": 64 })),
        ("preferredDuringSchedulingIgnoredDuringExecution", most(64)),
        ("podAffinity.requiredDuringSchedulingIgnoredDuringExecution", most(64)),
        ("podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution", most(64)),
        ("namespaces[]", pattern("^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$")),
        ("podAffinityTerm.topologyKey", pattern(LABEL_NAME)),
        ("requiredDuringSchedulingIgnoredDuringExecution[].topologyKey", pattern(LABEL_NAME)),
    ]
}

/// Selectors of pods, namespaces and machines.
fn selectors() -> Vec<Check> {
    let by_label = ruled(&[(
        "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : \
         self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)",
        "write operator: In or NotIn with values, or Exists or DoesNotExist without",
    )]);
    let by_machine = ruled(&[(
        "self.operator in ['In', 'NotIn'] ? has(self.values) && self.values.size() > 0 : \
         self.operator in ['Gt', 'Lt'] ? has(self.values) && self.values.size() == 1 : \
         self.operator in ['Exists', 'DoesNotExist'] && (!has(self.values) || self.values.size() == 0)",
        "write operator: In or NotIn with values, Gt or Lt with one, or Exists or DoesNotExist without",
    )]);
    let by_name = ruled(&[(
        "self.key == 'metadata.name' && self.operator in ['In', 'NotIn'] && has(self.values) && \
         self.values.size() == 1",
        "write key: metadata.name, operator: In or NotIn, and the name of one machine",
    )]);
    let mut labels = ruled(&[LABEL_NAMES]);
    labels["maxProperties"] = json!(64);
    vec![
        ("Selector.matchLabels", labels),
        ("Selector.matchLabels{}", pattern(LABEL_VALUE)),
        ("Selector.matchExpressions", most(64)),
        ("Selector.matchExpressions[]", by_label),
        ("Selector.matchExpressions[].values[]", pattern(LABEL_VALUE)),
        ("nodeSelectorTerms[].matchExpressions[].values[]", pattern(LABEL_VALUE)),
        ("nodeSelectorTerms[].matchExpressions[]", by_machine.clone()),
        ("preference.matchExpressions[]", by_machine),
        ("matchExpressions[].key", pattern(LABEL_NAME)),
        ("matchLabelKeys[]", pattern(LABEL_NAME)),
        ("mismatchLabelKeys[]", pattern(LABEL_NAME)),
        ("matchFields[]", by_name),
    ]
}

fn clients() -> Vec<Check> {
    let client = ruled(&[(
        "has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))",
        "write an ipBlock, or a podSelector, a namespaceSelector or both of these",
    )]);
    let block = ruled(&[(
        "!has(self.except) || !isCIDR(self.cidr) || self.except.all(one, isCIDR(one) && \
         cidr(self.cidr).containsCIDR(one) && cidr(self.cidr).prefixLength() < cidr(one).prefixLength())",
        "except must be networks that are parts of cidr",
    )]);
    let mut network = ruled(&[(
        "isCIDR(self)",
        "write an address and the length of the network's prefix, such as 10.0.0.0/8",
    )]);
    network["maxLength"] = json!(64);
    let mut address = ruled(&[ADDRESS]);
    address["maxLength"] = json!(259);
    vec![
        ("site.address", address.clone()),
        ("site.links[]", address),
        ("site.allowedNetworks[]", network.clone()),
        ("allowedClients[]", client),
        ("ipBlock", block),
        ("ipBlock.cidr", network),
        ("ipBlock.except", most(64)),
        ("ipBlock.except[]", json!({ "maxLength": 64 })),
    ]
}

/// Adds the checks to the schema of a spec.
pub(super) fn add_checks(spec: &mut Value) {
    walk(spec, "", &checks());
}

fn walk(schema: &mut Value, path: &str, checks: &[(&str, Value)]) {
    let Value::Object(fields) = schema else { return };
    for (_, check) in checks.iter().filter(|(end, _)| ends(path, end)) {
        let check = check.as_object().into_iter().flatten();
        fields.extend(check.map(|(name, value)| (name.clone(), value.clone())));
    }
    let below = |fields: &mut Map<String, Value>, name: &str, path: String| {
        if let Some(schema) = fields.get_mut(name).filter(|schema| schema.is_object()) {
            walk(schema, &path, checks);
        }
    };
    below(fields, "items", format!("{path}[]"));
    below(fields, "additionalProperties", format!("{path}{{}}"));
    for (name, of) in
        fields.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten()
    {
        walk(of, &format!("{path}.{name}"), checks);
    }
}

/// Whether a path ends like this. An `end` with a capital letter may begin within a field name.
fn ends(path: &str, end: &str) -> bool {
    path.strip_suffix(end).is_some_and(|before| {
        end.starts_with(|first: char| first.is_ascii_uppercase())
            || before.is_empty()
            || before.ends_with('.')
    })
}

/// Value of `x-kubernetes-validations` from expressions and their error messages.
pub(super) fn rules(of: &[(&str, &str)]) -> Value {
    of.iter().map(|(rule, message)| json!({ "rule": rule, "message": message })).collect()
}

/// CEL: an optional field never changes.
pub(super) fn immutable(field: &str) -> String {
    format!(
        "has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || self.{field} == \
         oldSelf.{field})"
    )
}

/// Merges a list of conditions by type.
pub(super) fn merge_by_type(schema: &mut Schema) {
    schema.insert("x-kubernetes-list-type".to_owned(), json!("map"));
    schema.insert("x-kubernetes-list-map-keys".to_owned(), json!(["type"]));
}
