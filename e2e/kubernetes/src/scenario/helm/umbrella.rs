//! All charts as subcharts of one release, with versions as Flux gives them.

use std::path::Path;

use super::{SMALL, helm, operator_values};
use crate::failure::{Failure, expect};
use crate::testbed::Testbed;

const FIXTURE: &str = "e2e/kubernetes/fixtures/umbrella";
const RELEASE: &str = "shop";

/// The shared operator must not run, since the release has its own.
pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Result<(), Failure> {
    let upgraded = async {
        let before = deploy(testbed, namespace, "0.3.0+4fda46fd8c4e", 20).await?;
        let after = deploy(testbed, namespace, "0.3.0+0bc2504f11aa", 21).await?;
        expect(before.contains("Pod/shop-0 ") && before == after, || {
            format!("a new version of the charts has changed the pods from\n{before}to\n{after}")
        })
    };
    let upgraded = upgraded.await;
    upgraded.and(helm(&["uninstall", RELEASE, "-n", namespace, "--wait"]).await.map(drop))
}

/// Returns the pods and their templates. Other `minutes` change the spec, so that Helm waits for the operator.
async fn deploy(
    testbed: &Testbed,
    namespace: &str,
    version: &str,
    minutes: u32,
) -> Result<String, Failure> {
    let folder = testbed.folder("umbrella")?;
    for file in ["Chart.yaml", "values.yaml"] {
        std::fs::copy(Path::new(FIXTURE).join(file), folder.join(file))?;
    }
    let (chart, below) = (folder.display().to_string(), format!("{}/charts", folder.display()));
    for part in ["charts/kvs-operator", "charts/kvs-cluster", "charts/kvs-edge"] {
        helm(&["package", part, "--version", version, "--destination", &below]).await?;
    }
    let set = |part: &str, values: &str| {
        format!("--set={part}.{}", values.replace(',', &format!(",{part}.")))
    };
    let operator = set("kvs-operator", &operator_values(testbed, namespace));
    let cluster = set("kvs-cluster", &format!("{SMALL},rollout.timeoutMinutes={minutes}"));
    helm(&[
        "upgrade",
        "--install",
        RELEASE,
        &chart,
        "-n",
        namespace,
        "--wait",
        &operator,
        &cluster,
    ])
    .await?;
    let fields = r#"jsonpath={range .items[*]}{.kind}/{.metadata.name} {.metadata.uid} {.spec.template}{"\n"}{end}"#;
    testbed
        .kubectl(&[
            "get",
            "pods,deployments,statefulsets,daemonsets",
            "-n",
            namespace,
            "-o",
            fields,
        ])
        .await
}
