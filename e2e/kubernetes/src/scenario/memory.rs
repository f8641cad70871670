//! A node with default settings stays within the memory limit of its container.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::time::Duration;

use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::json;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::testbed::{Cluster, Testbed};
use crate::{kubernetes, machine};

const WITHIN: Duration = Duration::from_mins(2);
/// Prefix, number of values and bytes of each. Together they fill the default caches.
const IMPORTS: [(&str, usize, usize); 2] = [("small", 100_000, 256), ("large", 6_000, 32_000)];

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let manifest = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster", "metadata": { "name": "db" },
        "spec": { "replicas": 1, "storage": { "size": "2Gi" }, "resources": { "limits": { "memory": "256Mi" } } },
    });
    kubernetes::apply_object(&testbed.client, namespace, &manifest).await?;
    let cluster = Cluster::new(testbed, namespace, "db");
    cluster.wait_until_settled(1, WITHIN).await?;
    let file = testbed.folder("memory")?.join("values.jsonl");
    for (prefix, count, bytes) in IMPORTS {
        write_values(&file, prefix, count, bytes)?;
        shell(&cluster, r#"$kvs import <"$1""#, &file).await?;
    }
    let exported = shell(&cluster, "$kvs export | wc -l", &file).await?;
    std::fs::remove_file(file)?;
    let imported: usize = IMPORTS.iter().map(|(_, count, _)| count).sum();
    expect(exported.trim().parse::<usize>()? >= imported, || {
        format!("{exported} lines are exported")
    })?;
    let pods = cluster.pods().await?.into_iter();
    let mut containers = pods.filter_map(|pod| pod.status?.container_statuses).flatten();
    let ended = containers.find_map(|container| container.last_state?.terminated);
    expect(ended.is_none(), || format!("the node was restarted: {ended:?}"))?;

    cluster.change_spec(json!({ "config": { "block_cache": "512MiB" } })).await?;
    cluster.wait_for_condition("Degraded", "True", "it may use 256 MiB", WITHIN).await?;
    Ok(format!(
        "{imported} values imported and exported in the pod, without a restart; a cache above the limit is reported"
    ))
}

/// Random text, which hardly compresses.
fn write_values(path: &Path, prefix: &str, count: usize, bytes: usize) -> Result<(), Failure> {
    let mut file = BufWriter::new(File::create(path)?);
    for number in 0..count {
        let text = Alphanumeric.sample_string(&mut rand::rng(), bytes);
        writeln!(file, r#"{{"key":"{prefix}/{number}","data":"{text}"}}"#)?;
    }
    Ok(file.flush()?)
}

/// Runs a script in which `$kvs` is the command in the pod, and `$1` the file.
async fn shell(cluster: &Cluster, script: &str, file: &Path) -> Outcome {
    // If the container is killed, kubectl may keep waiting to send its input.
    let kvs = format!("timeout 5m kubectl -n {} exec -i db-0 -- kvs", cluster.namespace);
    let script = format!("set -o pipefail; kvs='{kvs}'; {script}");
    machine::run(Path::new("bash"), &["-c", &script, "bash", &file.to_string_lossy()]).await
}
