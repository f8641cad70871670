//! The same `KvsUser` and `KvsConfigMaps` at both sites.

use k8s_openapi::api::core::v1::{ConfigMap, Secret};

use super::{WITHIN, apply, kubectl};
use crate::failure::{Failure, expect};
use crate::testbed::{Agent, Cluster};

const MANIFEST: &str = "
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsUser
metadata: {name: cart}
spec: {cluster: db, scopes: ['read:shop', 'write:shop'], token: {secretName: cart}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: source}
data: {theme: dark}
---
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata: {name: source}
spec: {cluster: db, prefix: settings, source: configMap}
---
apiVersion: kvs.kalzu.dev/v1alpha1
kind: KvsConfigMap
metadata: {name: copy}
spec: {cluster: db, prefix: settings}
";
const OWNED: [&str; 2] = ["kvsuser/cart", "kvsconfigmap/source"];

/// The site that joined gets the manifest first, and has to wait for the other one.
pub(super) async fn apply_at_both(
    fra: &Cluster,
    iad: &Cluster,
    at_iad: &Agent,
) -> Result<(), Failure> {
    apply(iad, MANIFEST).await?;
    wait(iad, "jsonpath={.status.conditions[0].reason}=AwaitingOwner", &OWNED).await?;
    apply(fra, MANIFEST).await?;
    for (name, site) in [("fra", fra), ("iad", iad)] {
        wait(site, "condition=Ready", &[&OWNED[..], &["kvsconfigmap/copy"]].concat()).await?;
        let copy = site.of::<ConfigMap>().get("copy").await?.data.unwrap_or_default();
        expect(copy.values().eq(["dark"]), || format!("the copy at {name} has {copy:?}"))?;
        let mut secret = site.of::<Secret>().get("cart").await?.data.unwrap_or_default();
        let token = String::from_utf8(secret.remove("token").unwrap_or_default().0)?;
        let url = format!("{}/kv/shop/{name}", iad.url());
        let written = at_iad.ask("PUT", &url, Some("1"), Some(&token)).await?;
        expect(written.status == 201, || format!("with the token of {name}: {written:?}"))?;
    }
    Ok(())
}

/// The user stays if a site that is not its owner deletes the `KvsUser`.
pub(super) async fn delete_at_one(fra: &Cluster, iad: &Cluster) -> Result<(), Failure> {
    let users = async |site: &Cluster| site.kvs(&["user", "list", "--json"]).await;
    let before = users(fra).await?;
    kubectl(iad, &["delete", "kvsuser/cart", "--timeout=1m"]).await?;
    let after = users(iad).await?;
    let names = ["cart", "kvs-operator:config-maps", "kvs-operator:config-maps.iad"];
    let has_all = names.iter().all(|name| after.contains(&format!("\"{name}\"")));
    expect(has_all && after == before, || format!("the users were {before}, and are {after}"))
}

/// Only one site gets a change that makes it the owner. The other one must not revert it, and has to say why.
pub(super) async fn change_owner(fra: &Cluster, iad: &Cluster) -> Result<(), Failure> {
    let change = async |site: &Cluster| {
        kubectl(
            site,
            &["patch", "configmap/source", "--type=merge", "-p", r#"{"data":{"theme":"light"}}"#],
        )
        .await?;
        kubectl(site, &["patch", OWNED[1], "--type=merge", "-p", r#"{"spec":{"ownerSite":"iad"}}"#])
            .await
    };
    change(iad).await?;
    wait(fra, "jsonpath={.status.conditions[0].reason}=OwnersDiffer", &OWNED[1..]).await?;
    for site in [fra, iad] {
        wait(site, "jsonpath={.data.theme}=light", &["configmap/copy"]).await?;
    }
    change(fra).await?;
    for site in [fra, iad] {
        wait(site, "condition=Ready", &OWNED[1..]).await?;
    }
    Ok(())
}

async fn wait(site: &Cluster, state: &str, objects: &[&str]) -> Result<(), Failure> {
    let timeout = format!("--timeout={}s", WITHIN.as_secs());
    kubectl(site, &[&["wait", "--for", state, &timeout], objects].concat()).await.map(drop)
}
