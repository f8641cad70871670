//! Checks the invitation of an edge before pods depend on it, because a node does not start without one.

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Error};
use kvs_operator_core::crd::Hub;
use serde_json::Value;

/// What is wrong with the Secret in `spec.hub`. Nodes check the rest of the invitation.
pub(super) async fn problem(secrets: &Api<Secret>, hub: &Hub) -> Result<Option<String>, Error> {
    let Hub { secret_name, key } = hub;
    let Some(secret) = secrets.get_opt(secret_name).await? else {
        return Ok(Some(format!(
            "there is no Secret {secret_name}, which spec.hub.secretName names"
        )));
    };
    let content = secret.data.unwrap_or_default().remove(key).unwrap_or_default();
    let invitation: Value = serde_json::from_slice(&content.0).unwrap_or_default();
    Ok((!invitation["token"].is_string()).then(|| {
        format!(
            "Secret {secret_name} has no invitation with a token under the key `{key}`: store the output of `kvs edge \
             invite` there, or set spec.hub.key"
        )
    }))
}
