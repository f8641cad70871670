//! Renders the `StatefulSet` that `plan/replicas.rs` decides on.

use serde_json::{Value, json};

use super::{ResourceBuilder, Template, claim};
use crate::crd::Retain;
use crate::names::TEMPLATE;
use crate::plan::DesiredStatefulSet;

/// Renders the `StatefulSet`; `there` is the existing one. Pods start in parallel, and scaling down never
/// deletes claims.
pub fn stateful_set(
    builder: &ResourceBuilder<'_>,
    wanted: &DesiredStatefulSet,
    template: &Template,
    there: Option<&Value>,
) -> Value {
    let names = &builder.names;
    let mut claim = claim::claim(names, &builder.cluster.spec, wanted.size);
    if let Some(there) = there {
        claim::keep_existing_template(&mut claim, &there["spec"]["volumeClaimTemplates"][0]);
    }
    let deleted = match builder.cluster.spec.storage.retain {
        Retain::Delete => "Delete",
        Retain::Retain | Retain::DeleteOnScaleDown => "Retain",
    };
    let fields = json!({
        "metadata": { "annotations": { TEMPLATE: wanted.template_hash } },
        "spec": {
            "replicas": wanted.replicas,
            "serviceName": names.peers(),
            "podManagementPolicy": "Parallel",
            "revisionHistoryLimit": 5,
            "selector": { "matchLabels": names.selector() },
            "updateStrategy": strategy(wanted.partition),
            "persistentVolumeClaimRetentionPolicy": {
                "whenScaled": "Retain",
                "whenDeleted": deleted,
            },
            "template": template.pod,
            "volumeClaimTemplates": [claim],
        },
    });
    builder.object("apps/v1", "StatefulSet", &names.cluster, fields)
}

fn strategy(partition: Option<u32>) -> Value {
    match partition {
        Some(partition) => {
            json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": partition } })
        }
        None => json!({ "type": "OnDelete" }),
    }
}
