//! A node with default settings stays within the memory limit of its container.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::time::Duration;

use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::json;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::load::Uploads;
use crate::testbed::{Agent, Cluster, Testbed};
use crate::{kubernetes, machine};

const WITHIN: Duration = Duration::from_mins(2);
/// Prefix, number of values and bytes of each. Together they fill the default caches.
const IMPORTS: [(&str, usize, usize); 2] = [("small", 100_000, 256), ("large", 6_000, 32_000)];
/// The numbers of the largest batches that arrive at the same time.
const UPLOADS: [usize; 2] = [4, 12];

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
    kubernetes::expect_no_restart(cluster.pods().await?)?;
    uploads_fit(&cluster).await?;

    cluster.change_spec(json!({ "config": { "block_cache": "512MiB" } })).await?;
    cluster.wait_for_condition("Degraded", "True", "it may use 256 MiB", WITHIN).await?;
    Ok(format!(
        "{imported} values imported and exported in the pod, and {UPLOADS:?} batches of 16 MB sent at once, without a \
         restart; a cache above the limit is reported"
    ))
}

/// The node may refuse all but one, and may do so by closing a connection whose body it has not read.
async fn uploads_fit(cluster: &Cluster) -> Result<(), Failure> {
    let agent = Agent::start(&cluster.testbed, &cluster.namespace).await?;
    let (url, token) = (cluster.url(), cluster.root_token().await?);
    for count in UPLOADS {
        let statuses =
            agent.upload(&Uploads { url: url.clone(), token: token.clone(), count }).await?;
        cluster.wait_until_settled(1, WITHIN).await?;
        kubernetes::expect_no_restart(cluster.pods().await?)?;
        let is_expected = |status: &u16| matches!(status, 0 | 200 | 429 | 503);
        expect(statuses.contains(&200) && statuses.iter().all(is_expected), || {
            format!("{count} uploads got {statuses:?}")
        })?;
    }
    cluster.kvs(&["get", "uploaded/0"]).await?;
    kubernetes::expect_no_restart(cluster.pods().await?)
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
