//! The commands that install and remove the operator. They run on a second Kubernetes, since other scenarios need the
//! operator of the first.

use serde_json::json;

use super::WITHIN;
use crate::failure::{Failure, expect};
use crate::manual::{Terminal, blocks};
use crate::scenario::Outcome;
use crate::testbed::{Cluster, Testbed};
use crate::wait::until;
use crate::{kubernetes, say};

/// Stands in for a registry: `skopeo copy` loads the archive into the machines, under the name of its destination.
const SKOPEO: &str = r#"
skopeo() {
  [[ $1 == copy && $2 == docker-archive:* && $3 == docker://* ]]
  rm -rf image && mkdir image
  tar -xf "${2#docker-archive:}" -C image
  jq --arg name "${3#docker://}" '.[0].RepoTags = [$name]' image/manifest.json >manifest.json
  mv -f manifest.json image
  (cd image && tar -cf ../image.tar -- *)
  load image.tar
}"#;
/// Selects the second Kubernetes for `e2e/cluster`.
const SECOND: &str = "SITE=2";
const VERSION: &str = env!("CARGO_PKG_VERSION");

pub(in crate::scenario) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let script = std::fs::canonicalize(testbed.script()?)?;
    let load = format!(r#"load() {{ {SECOND} '{}' load "$@"; }}"#, script.display());
    // The first archive is that of the node, and the operator's is beside it.
    let images = std::fs::canonicalize(&testbed.archives()?[0])?.with_file_name("");
    let scenario = async |second: &Testbed| {
        let cluster = Cluster::new(second, namespace, "db");
        let terminal = Terminal::open(&cluster).await?;
        terminal
            .shell(&format!("{load}{SKOPEO}\nmkdir dist; ln -s '{}' dist/images", images.display()))
            .await?;
        Box::pin(procedures(&cluster, &terminal)).await
    };
    testbed.with_second(SECOND, namespace, scenario).await
}

async fn procedures(cluster: &Cluster, terminal: &Terminal) -> Outcome {
    cluster.testbed.leader(WITHIN).await?;
    create_cluster(cluster, terminal).await?;
    let pods = cluster.uids().await?;
    uninstall(cluster, terminal).await?;

    say("installing the operator without a registry");
    for image in ["kvs", "kvs-operator"] {
        let name = format!("docker.io/library/{image}:{VERSION}");
        terminal
            .shell(&format!("skopeo copy docker-archive:dist/images/{image}.tar docker://{name}"))
            .await?;
    }
    let image = format!("kvs:{VERSION}");
    terminal.run(&blocks::INSTALL_MANIFEST.read()?).await?;
    terminal.run(&blocks::MOVE_TO_HELM.read()?).await?;
    use_and_uninstall(cluster, terminal, &image).await?;
    terminal.run(&blocks::OPERATOR_CHART.read()?).await?;
    use_and_uninstall(cluster, terminal, &image).await?;

    say("installing the operator from a registry");
    terminal.run(&blocks::INSTALL_FROM_REGISTRY.read()?).await?;
    use_and_uninstall(cluster, terminal, &format!("registry.example.org/{image}")).await?;

    let value = cluster.kvs(&["get", "kept"]).await?;
    expect(value.trim() == "1", || format!("the key has the value {value}"))?;
    expect(cluster.uids().await? == pods, || "pods were replaced".to_owned())?;
    Ok("a cluster from its chart kept its pods while the operator was removed, and installed in three ways; each \
        operator started a new cluster with the expected image"
        .to_owned())
}

async fn create_cluster(cluster: &Cluster, terminal: &Terminal) -> Result<(), Failure> {
    say("installing the chart of a cluster");
    terminal.run(&blocks::CLUSTER_CHART.read()?).await?;
    cluster.kvs(&["put", "kept", "1"]).await?;
    let sizes = "kubectl get pvc -o jsonpath='{.items[*].spec.resources.requests.storage}'";
    let sizes = terminal.shell(sizes).await?;
    expect(sizes == "20Gi 20Gi 20Gi", || format!("the claims have the sizes {sizes}"))
}

/// Removes the operator of `install.yaml`, and then a `KvsUser` that has its finalizer.
async fn uninstall(cluster: &Cluster, terminal: &Terminal) -> Result<(), Failure> {
    say("uninstalling the operator");
    let fields = json!({ "scopes": ["read:shop"], "token": { "secretName": "cart" } });
    let user = kubernetes::resource("KvsUser", "cart", &fields);
    kubernetes::apply_object(&cluster.testbed.client, &cluster.namespace, &user).await?;
    terminal.shell("kubectl wait kvsuser/cart --for=condition=Ready --timeout=2m").await?;
    terminal.run(&blocks::UNINSTALL.read()?).await?;
    let left = terminal.shell("kubectl get -f install.yaml --ignore-not-found -o name").await?;
    let is_definition = |name: &str| name.starts_with("customresourcedefinition");
    expect(left.lines().all(is_definition), || format!("these objects are left: {left}"))?;
    terminal.run(&blocks::DELETE_USER.read()?).await?;
    let left = terminal.shell("kubectl get kvsusers -o name").await?;
    expect(left.is_empty(), || format!("{left} is left"))?;
    let users = cluster.kvs(&["user", "list"]).await?;
    expect(users.contains("cart"), || format!("the user was deleted with its KvsUser: {users}"))
}

/// Checks that the operator of the Helm release starts a new cluster with this image, and then removes both.
async fn use_and_uninstall(
    beside: &Cluster,
    terminal: &Terminal,
    image: &str,
) -> Result<(), Failure> {
    let name = format!("new-{:x}", rand::random::<u16>());
    let cluster = Cluster::new(&beside.testbed, &beside.namespace, &name);
    cluster.make(json!({ "replicas": 1 })).await?;
    cluster.wait_until_settled(1, WITHIN).await?;
    let pods = cluster.pods().await?.into_iter().filter_map(|pod| pod.spec);
    let images: Vec<_> = pods.flat_map(|pod| pod.containers).filter_map(|one| one.image).collect();
    expect(images == [image], || format!("the node has the images {images:?}"))?;
    cluster.delete().await?;
    terminal.run(&blocks::UNINSTALL.quoted("helm uninstall kvs-operator -n kvs-system")?).await?;
    until("the operator is gone", WITHIN, async || {
        Ok(terminal.shell("kubectl get pods -n kvs-system -o name").await?.is_empty().then_some(()))
    })
    .await
    .map(drop)
}
