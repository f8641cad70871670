//! TokenReview: nodes ask the API server about tokens of pods.

use std::time::Duration;

use kube::api::DeleteParams;
use serde_json::json;

use super::Outcome;
use crate::failure::expect;
use crate::kubernetes;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

/// Audience of the tokens.
const AUDIENCE: &str = "kvs";
/// Permission for nodes to create a TokenReview.
const REVIEWERS: &str = "kvs-e2e-reviewers";
/// Time until the token of a deleted pod is rejected.
const REFUSED: Duration = Duration::from_mins(2);

/// With TokenReview, tokens become invalid with their pod.
pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
        "metadata": { "name": REVIEWERS },
        "roleRef": {
            "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole",
            "name": "system:auth-delegator",
        },
        "subjects": [{ "kind": "ServiceAccount", "name": "reviewed", "namespace": namespace }],
    });
    kubernetes::apply_object(&testbed.client, "", &binding).await?;
    let done = ends_with_its_pod(testbed, namespace).await;
    let (all, name) = kubernetes::place(&testbed.client, "", &binding);
    all.delete(&name, &DeleteParams::default()).await?;
    done
}

async fn ends_with_its_pod(testbed: &Testbed, namespace: &str) -> Outcome {
    let (issuer, cluster) = (testbed.issuer().await?, Cluster::new(testbed, namespace, "reviewed"));
    let kubernetes = json!({ "audience": AUDIENCE, "issuer": issuer, "token_review": true });
    let config = json!({ "auth_enabled": true, "kubernetes": kubernetes });
    cluster.make(json!({ "replicas": 1, "config": config })).await?;
    let agent = Agent::start(testbed, namespace).await?;
    cluster.wait_until_settled(1, Duration::from_secs(90)).await?;
    let user = format!("system:serviceaccount:{namespace}:default");
    let scopes = ["--scope", "read:app", "--scope", "write:app"];
    cluster.kvs(&[&["user", "create", &user][..], &scopes].concat()).await?;
    let pod = Agent::beside(testbed, namespace, "gone").await?;
    let token = pod.bound_token(AUDIENCE).await?;
    let url = format!("{}/kv/app/a", cluster.url());
    let writes = async || agent.ask("PUT", &url, Some("1"), Some(&token)).await;
    until("the pod's token permits writes", Duration::from_secs(10), async || {
        let written = writes().await?;
        expect((200..300).contains(&written.status), || format!("{written:?}"))?;
        Ok(Some(()))
    })
    .await?;
    pod.delete().await?;
    let (body, took) = until("the token of a deleted pod is rejected", REFUSED, async || {
        let answer = writes().await?;
        expect(matches!(answer.status, 200..300 | 401), || format!("{answer:?}"))?;
        Ok((answer.status == 401).then_some(answer.body))
    })
    .await?;
    expect(body.contains("token-disowned"), || body)?;
    Ok(format!("a pod's token permits writes, and is rejected {took:.0?} after the pod is deleted"))
}
