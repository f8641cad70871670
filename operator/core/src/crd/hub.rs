//! A `KvsCluster` as an edge, which mirrors prefixes of another store.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kubernetes::{OBJECT_NAME, rules};

/// The hub of an edge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Hub {
    /// Name of a Secret with the invitation that `kvs edge invite` prints at the hub. Changing its content
    /// restarts no pod.
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        OBJECT_NAME,
        "spec.hub.secretName must be a Secret's name: lower-case letters, digits, hyphens and dots",
    )])))]
    pub secret_name: String,

    /// Key of the invitation in the Secret.
    #[serde(default = "invitation")]
    #[schemars(length(min = 1, max = 253), extend("x-kubernetes-validations" = rules(&[(
        "self.matches('^[-._a-zA-Z0-9]+$')",
        "spec.hub.key must be a key of a Secret: letters, digits, hyphens, underscores and dots",
    )])))]
    pub key: String,
}

fn invitation() -> String {
    "invitation".to_owned()
}
