//! How the nodes of an edge get their invitation, and why those of a copy do not.

use serde_json::{Value, json};

use super::pod::{mount, secret};
use super::{Config, ResourceBuilder, Template};

impl ResourceBuilder<'_> {
    /// Variable, mount and volume for the invitation in `spec.hub`. The file is named after the namespace, so that
    /// pods that were copied to another one do not find it, even before the operator acts.
    pub(super) fn invitation(&self) -> Option<(Value, Value, Value)> {
        let hub = self.cluster.spec.hub.as_ref()?;
        let mut volume = secret("hub", &hub.secret_name);
        let path = format!("{}.edge", self.names.namespace);
        volume["secret"]["items"] = json!([{ "key": hub.key, "path": path }]);
        let variable =
            json!({ "name": "KVS__EDGE_FILE", "value": "/etc/kvs/hub/$(POD_NAMESPACE).edge" });
        Some((variable, mount("hub", "/etc/kvs/hub"), volume))
    }

    /// The template for a copy of an edge, which would otherwise overwrite what the original has pushed.
    pub fn template_without_hub(&self, config: Config) -> Template {
        let mut cluster = self.cluster.clone();
        cluster.spec.hub = None;
        ResourceBuilder::new(&cluster, self.environment).template(config)
    }
}
