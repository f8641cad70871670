//! Prints the logs of all nodes, each line with the name of its pod.

use std::io::Write;

use futures_util::stream::select_all;
use futures_util::{AsyncBufReadExt as _, TryStreamExt as _};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, LogParams};
use kube::{Api, ResourceExt as _};
use kvs_operator_core::names::{CONTAINER, Names};

use super::{Connection, PluginError};

pub(super) async fn logs(
    connection: &Connection,
    name: &str,
    wanted: &LogParams,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let ours = Names::new(name, connection.namespace.as_str()).selector_text();
    let pods: Api<Pod> = Api::namespaced(connection.client.clone(), &connection.namespace);
    let found = pods.list(&ListParams::default().labels(&ours)).await?.items;
    if found.is_empty() {
        return Err(PluginError::Failed(format!("{name} has no pods in {}", connection.namespace)));
    }
    let wanted = LogParams { container: Some(CONTAINER.into()), ..wanted.clone() };
    let mut streams = Vec::new();
    for pod in found {
        let pod = pod.name_any();
        match pods.log_stream(&pod, &wanted).await {
            Ok(lines) => {
                let named = move |line: String| format!("{pod} {line}");
                streams.push(Box::pin(lines.lines().map_ok(named)));
            }
            // Containers that never ran have no log.
            Err(error) => writeln!(out, "{pod} {}", super::describe_error(&error))?,
        }
    }
    if !wanted.follow {
        // Node by node, for reading afterwards.
        for mut lines in streams {
            while let Some(line) = lines.try_next().await? {
                writeln!(out, "{line}")?;
            }
        }
        return Ok(());
    }
    let mut lines = select_all(streams);
    while let Some(line) = lines.try_next().await? {
        writeln!(out, "{line}")?;
    }
    Ok(())
}
